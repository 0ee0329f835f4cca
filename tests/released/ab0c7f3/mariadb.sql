
/*!40101 SET @OLD_CHARACTER_SET_CLIENT=@@CHARACTER_SET_CLIENT */;
/*!40101 SET @OLD_CHARACTER_SET_RESULTS=@@CHARACTER_SET_RESULTS */;
/*!40101 SET @OLD_COLLATION_CONNECTION=@@COLLATION_CONNECTION */;
/*!40101 SET NAMES utf8mb4 */;
/*!40103 SET @OLD_TIME_ZONE=@@TIME_ZONE */;
/*!40103 SET TIME_ZONE='+00:00' */;
/*!40014 SET @OLD_UNIQUE_CHECKS=@@UNIQUE_CHECKS, UNIQUE_CHECKS=0 */;
/*!40014 SET @OLD_FOREIGN_KEY_CHECKS=@@FOREIGN_KEY_CHECKS, FOREIGN_KEY_CHECKS=0 */;
/*!40101 SET @OLD_SQL_MODE=@@SQL_MODE, SQL_MODE='NO_AUTO_VALUE_ON_ZERO' */;
/*!40111 SET @OLD_SQL_NOTES=@@SQL_NOTES, SQL_NOTES=0 */;
/*!40101 SET @saved_cs_client     = @@character_set_client */;
/*!40101 SET character_set_client = utf8mb4 */;
CREATE TABLE `billing_outbox` (
  `sequence` bigint(20) NOT NULL AUTO_INCREMENT,
  `id` binary(16) NOT NULL,
  `topic` varchar(255) CHARACTER SET utf8mb4 COLLATE utf8mb4_nopad_bin NOT NULL,
  `payload` longtext NOT NULL,
  `headers` longtext NOT NULL,
  `ordering_key` varchar(255) CHARACTER SET utf8mb4 COLLATE utf8mb4_nopad_bin DEFAULT NULL,
  `idempotency_key` varchar(255) CHARACTER SET utf8mb4 COLLATE utf8mb4_nopad_bin DEFAULT NULL,
  `created_at` datetime(6) NOT NULL DEFAULT utc_timestamp(6),
  `attempts` int(11) NOT NULL DEFAULT 0,
  `max_attempts` int(11) DEFAULT NULL,
  `last_error` text DEFAULT NULL,
  `next_attempt_at` datetime(6) DEFAULT NULL,
  `lease_until` datetime(6) DEFAULT NULL,
  `leased_by` varchar(255) DEFAULT NULL,
  `lease_token` binary(16) DEFAULT NULL,
  `claims` int(11) NOT NULL DEFAULT 0,
  `releases_key` tinyint(1) NOT NULL DEFAULT 0,
  `published_at` datetime(6) DEFAULT NULL,
  `dead_lettered_at` datetime(6) DEFAULT NULL,
  `tenant` varchar(40) CHARACTER SET utf8mb4 COLLATE utf8mb4_nopad_bin NOT NULL,
  `answer` text DEFAULT NULL,
  PRIMARY KEY (`sequence`),
  UNIQUE KEY `billing_outbox_id` (`id`),
  UNIQUE KEY `billing_outbox_idempotency_key` (`tenant`,`idempotency_key`),
  KEY `billing_outbox_topic` (`topic`,`sequence`),
  KEY `billing_outbox_pending` (`published_at`,`dead_lettered_at`,`next_attempt_at`,`sequence`),
  KEY `billing_outbox_lane` (`ordering_key`,`published_at`,`sequence`)
) ENGINE=InnoDB AUTO_INCREMENT=5 DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_general_ci;
/*!40101 SET character_set_client = @saved_cs_client */;

/*!40000 ALTER TABLE `billing_outbox` DISABLE KEYS */;
INSERT INTO `billing_outbox` VALUES (1,0x01A2D828DF1577F88B7C9B1CF4C9EF01,'invoice','1','{}','acme','1','2027-01-02 20:48:06.957325',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-02 20:48:07.100853',NULL,'acme',NULL);
INSERT INTO `billing_outbox` VALUES (2,0x01A2D828DF36709C94181A3EC3853F68,'invoice','1','{}','Acme','1','2027-01-02 20:48:06.982726',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL,'Acme','yes');
INSERT INTO `billing_outbox` VALUES (3,0x01A2D828DFCD74F9A74F3DF5A85BF49A,'invoice','2','{}','acme','2','2027-01-02 20:48:07.125952',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL,'acme',NULL);
INSERT INTO `billing_outbox` VALUES (4,0x01A2D828F86273468FF034BA53675EAC,'overdue','1','{\"hare-not-before-ms\":\"4102444800000\"}',NULL,NULL,'2027-01-02 20:48:13.420048',0,NULL,NULL,'2100-01-01 00:00:00.000000',NULL,NULL,NULL,0,0,NULL,NULL,'acme',NULL);
/*!40000 ALTER TABLE `billing_outbox` ENABLE KEYS */;
/*!40101 SET @saved_cs_client     = @@character_set_client */;
/*!40101 SET character_set_client = utf8mb4 */;
CREATE TABLE `fine` (
  `id` int(11) NOT NULL,
  `cents` int(11) NOT NULL,
  PRIMARY KEY (`id`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_general_ci;
/*!40101 SET character_set_client = @saved_cs_client */;

/*!40000 ALTER TABLE `fine` DISABLE KEYS */;
INSERT INTO `fine` VALUES (1,50);
/*!40000 ALTER TABLE `fine` ENABLE KEYS */;
/*!40101 SET @saved_cs_client     = @@character_set_client */;
/*!40101 SET character_set_client = utf8mb4 */;
CREATE TABLE `fines_outbox` (
  `sequence` bigint(20) NOT NULL AUTO_INCREMENT,
  `id` binary(16) NOT NULL,
  `topic` varchar(255) CHARACTER SET utf8mb4 COLLATE utf8mb4_nopad_bin NOT NULL,
  `payload` longtext NOT NULL,
  `headers` longtext NOT NULL,
  `ordering_key` varchar(255) CHARACTER SET utf8mb4 COLLATE utf8mb4_nopad_bin DEFAULT NULL,
  `idempotency_key` varchar(255) CHARACTER SET utf8mb4 COLLATE utf8mb4_nopad_bin DEFAULT NULL,
  `created_at` datetime(6) NOT NULL DEFAULT utc_timestamp(6),
  `attempts` int(11) NOT NULL DEFAULT 0,
  `max_attempts` int(11) DEFAULT NULL,
  `last_error` text DEFAULT NULL,
  `next_attempt_at` datetime(6) DEFAULT NULL,
  `lease_until` datetime(6) DEFAULT NULL,
  `leased_by` varchar(255) DEFAULT NULL,
  `lease_token` binary(16) DEFAULT NULL,
  `claims` int(11) NOT NULL DEFAULT 0,
  `releases_key` tinyint(1) NOT NULL DEFAULT 0,
  `published_at` datetime(6) DEFAULT NULL,
  `dead_lettered_at` datetime(6) DEFAULT NULL,
  PRIMARY KEY (`sequence`),
  UNIQUE KEY `fines_outbox_id` (`id`),
  UNIQUE KEY `fines_outbox_idempotency_key` (`idempotency_key`),
  KEY `fines_outbox_topic` (`topic`,`sequence`),
  KEY `fines_outbox_pending` (`published_at`,`dead_lettered_at`,`next_attempt_at`,`sequence`),
  KEY `fines_outbox_lane` (`ordering_key`,`published_at`,`sequence`)
) ENGINE=InnoDB AUTO_INCREMENT=5 DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_general_ci;
/*!40101 SET character_set_client = @saved_cs_client */;

/*!40000 ALTER TABLE `fines_outbox` DISABLE KEYS */;
INSERT INTO `fines_outbox` VALUES (1,0x01A2D828F0D0725FBB56C9BD10597792,'notice','1','{}','a',NULL,'2027-01-02 20:48:11.477408',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,1,'2027-01-02 20:48:11.567800',NULL);
INSERT INTO `fines_outbox` VALUES (3,0x01A2D828F20E754A82ED1988FFE04F86,'receipt','3','{}','b',NULL,'2027-01-02 20:48:11.794183',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-02 20:48:11.870062',NULL);
INSERT INTO `fines_outbox` VALUES (4,0x01A2D828F21C7414BA2BFA41B0F4FC7F,'reminder','4','{\"hare-not-before-ms\":\"4102444800000\"}','c',NULL,'2027-01-02 20:48:11.810275',0,NULL,NULL,'2100-01-01 00:00:00.000000',NULL,'hare:dispatched',NULL,0,0,'2027-01-02 20:48:11.870062',NULL);
/*!40000 ALTER TABLE `fines_outbox` ENABLE KEYS */;
/*!40101 SET @saved_cs_client     = @@character_set_client */;
/*!40101 SET character_set_client = utf8mb4 */;
CREATE TABLE `hare_attempt` (
  `id` binary(16) NOT NULL,
  `event_id` binary(16) NOT NULL,
  `attempt` int(11) NOT NULL,
  `failed_at` datetime(6) NOT NULL,
  `relay` varchar(255) NOT NULL,
  `error` text NOT NULL,
  PRIMARY KEY (`id`),
  KEY `hare_attempt_event_id` (`event_id`),
  KEY `hare_attempt_failed_at` (`failed_at`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_general_ci;
/*!40101 SET character_set_client = @saved_cs_client */;

/*!40000 ALTER TABLE `hare_attempt` DISABLE KEYS */;
INSERT INTO `hare_attempt` VALUES (0x01A2D828DD8D779F93DEAF297F0B401E,0x01A2D828DC597612AF9536F76C159557,1,'2027-01-02 20:48:06.542676','vm:4017:ed8cebab','the receiver\'s answer: 422');
INSERT INTO `hare_attempt` VALUES (0x01A2D828DD8D779F93DEAF2AEE0C286E,0x01A2D828DC6977989DD0F24DEB548250,1,'2027-01-02 20:48:06.542676','vm:4017:ed8cebab','the receiver\'s answer: 422');
INSERT INTO `hare_attempt` VALUES (0x01A2D828DECE72F2A98D0B1C3023CB5C,0x01A2D828DC7F748296FB1EA8F34FC715,1,'2027-01-02 20:48:06.869263','vm:4017:137197b4','the receiver\'s answer: 422');
INSERT INTO `hare_attempt` VALUES (0x01A2D828ED8B7375B34C5507476ADB3B,0x01A2D828EC22768783816D038768B6B8,1,'2027-01-02 20:48:10.636376','hare:subscription:1842097038955743012:vm:4017:3e237cd7','no such address');
INSERT INTO `hare_attempt` VALUES (0x01A2D828ED8B7375B34C5508263D4DD4,0x01A2D828EC4D7315BAD92FBEE59DCD7D,1,'2027-01-02 20:48:10.636376','hare:subscription:1842097038955743012:vm:4017:3e237cd7','no such address');
/*!40000 ALTER TABLE `hare_attempt` ENABLE KEYS */;
/*!40101 SET @saved_cs_client     = @@character_set_client */;
/*!40101 SET character_set_client = utf8mb4 */;
CREATE TABLE `hare_delivery` (
  `sequence` bigint(20) NOT NULL,
  `subscription_id` bigint(20) NOT NULL,
  `id` binary(16) NOT NULL,
  `topic` varchar(255) CHARACTER SET utf8mb4 COLLATE utf8mb4_nopad_bin NOT NULL,
  `ordering_key` varchar(255) CHARACTER SET utf8mb4 COLLATE utf8mb4_nopad_bin DEFAULT NULL,
  `created_at` datetime(6) NOT NULL,
  `attempts` int(11) NOT NULL DEFAULT 0,
  `max_attempts` int(11) DEFAULT NULL,
  `last_error` text DEFAULT NULL,
  `next_attempt_at` datetime(6) DEFAULT NULL,
  `lease_until` datetime(6) DEFAULT NULL,
  `leased_by` varchar(255) DEFAULT NULL,
  `lease_token` binary(16) DEFAULT NULL,
  `claims` int(11) NOT NULL DEFAULT 0,
  `releases_key` tinyint(1) NOT NULL DEFAULT 0,
  `published_at` datetime(6) DEFAULT NULL,
  `dead_lettered_at` datetime(6) DEFAULT NULL,
  PRIMARY KEY (`sequence`,`subscription_id`),
  KEY `hare_delivery_pending` (`subscription_id`,`published_at`,`dead_lettered_at`,`next_attempt_at`,`sequence`),
  KEY `hare_delivery_lane` (`subscription_id`,`ordering_key`,`published_at`,`sequence`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_general_ci;
/*!40101 SET character_set_client = @saved_cs_client */;

/*!40000 ALTER TABLE `hare_delivery` DISABLE KEYS */;
INSERT INTO `hare_delivery` VALUES (1,1842097040667604091,0x01A2D828F0D0725FBB56C9BD10597792,'notice','a','2027-01-02 20:48:11.477408',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_delivery` VALUES (1,1842097040776518756,0x01A2D828F0D0725FBB56C9BD10597792,'notice','a','2027-01-02 20:48:11.477408',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-02 20:48:11.677409',NULL);
INSERT INTO `hare_delivery` VALUES (1,1842097041899347561,0x01A2D828F50576E7B759A573749C1D48,'library.hold.inserted','library.Hold:1','2027-01-02 20:48:12.550155',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-02 20:48:12.767181',NULL);
INSERT INTO `hare_delivery` VALUES (2,1842097038955743014,0x01A2D828EC0771C7A4D356666FCF9156,'library.parcel.updated','library.Parcel:1','2027-01-02 20:48:10.258716',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-02 20:48:10.508842',NULL);
INSERT INTO `hare_delivery` VALUES (2,1842097041899347561,0x01A2D828F5CC75259B45AECB2A6C0ECA,'library.hold.updated','library.Hold:1','2027-01-02 20:48:12.753934',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-02 20:48:12.844991',NULL);
INSERT INTO `hare_delivery` VALUES (3,1842097038955743012,0x01A2D828EC22768783816D038768B6B8,'label','a','2027-01-02 20:48:10.276272',1,1,'no such address',NULL,NULL,NULL,NULL,0,0,NULL,'2027-01-02 20:48:10.584846');
INSERT INTO `hare_delivery` VALUES (3,1842097038955743014,0x01A2D828EC22768783816D038768B6B8,'label','a','2027-01-02 20:48:10.276272',0,1,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-02 20:48:10.508842',NULL);
INSERT INTO `hare_delivery` VALUES (3,1842097040776518756,0x01A2D828F20E754A82ED1988FFE04F86,'receipt','b','2027-01-02 20:48:11.794183',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-02 20:48:11.924972',NULL);
INSERT INTO `hare_delivery` VALUES (3,1842097041899347559,0x01A2D828F5D4737CBEC8B274259A31DD,'notice',NULL,'2027-01-02 20:48:12.756604',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-02 20:48:12.887152',NULL);
INSERT INTO `hare_delivery` VALUES (4,1842097038955743012,0x01A2D828EC2F7666A9FFF97A77FD76C9,'label','a','2027-01-02 20:48:10.297981',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_delivery` VALUES (4,1842097038955743014,0x01A2D828EC2F7666A9FFF97A77FD76C9,'label','a','2027-01-02 20:48:10.297981',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-02 20:48:10.508842',NULL);
INSERT INTO `hare_delivery` VALUES (4,1842097040667604091,0x01A2D828F21C7414BA2BFA41B0F4FC7F,'reminder','c','2027-01-02 20:48:11.810275',0,NULL,NULL,'2100-01-01 00:00:00.000000',NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_delivery` VALUES (5,1842097038955743012,0x01A2D828EC4D7315BAD92FBEE59DCD7D,'label','b','2027-01-02 20:48:10.319172',1,NULL,'no such address','2027-01-02 20:49:12.143045',NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_delivery` VALUES (5,1842097038955743014,0x01A2D828EC4D7315BAD92FBEE59DCD7D,'label','b','2027-01-02 20:48:10.319172',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-02 20:48:10.508842',NULL);
INSERT INTO `hare_delivery` VALUES (6,1842097038955743013,0x01A2D828EC6176C3929C4F72F9B7C875,'sms','c','2027-01-02 20:48:10.338152',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-02 20:48:10.590759',NULL);
INSERT INTO `hare_delivery` VALUES (7,1842097038955743013,0x01A2D828EC6571BD91115F564EF889EC,'sms','c','2027-01-02 20:48:10.347623',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_delivery` VALUES (11,1842097041899347560,0x01A2D828F72673DAB43B0A8D9B8F4AC7,'reminder',NULL,'2027-01-02 20:48:13.114631',0,NULL,NULL,'2020-01-01 00:00:00.000000',NULL,NULL,NULL,0,0,'2027-01-02 20:48:13.278010',NULL);
INSERT INTO `hare_delivery` VALUES (12,1842097041899347560,0x01A2D828F7437052AD62163EE4F24A4B,'reminder',NULL,'2027-01-02 20:48:13.132482',0,NULL,NULL,'2100-01-01 00:00:00.000000',NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_delivery` VALUES (15,1842097041899347560,0x01A2D828F80E745A9AB2B3D4D26A8B6A,'reminder',NULL,'2027-01-02 20:48:13.344317',0,NULL,NULL,'2100-01-01 00:00:00.000000',NULL,NULL,NULL,0,0,NULL,NULL);
/*!40000 ALTER TABLE `hare_delivery` ENABLE KEYS */;
/*!40101 SET @saved_cs_client     = @@character_set_client */;
/*!40101 SET character_set_client = utf8mb4 */;
CREATE TABLE `hare_history` (
  `sequence` bigint(20) NOT NULL AUTO_INCREMENT,
  `id` binary(16) NOT NULL,
  `topic` varchar(255) CHARACTER SET utf8mb4 COLLATE utf8mb4_nopad_bin NOT NULL,
  `payload` longtext NOT NULL,
  `headers` longtext NOT NULL,
  `ordering_key` varchar(255) CHARACTER SET utf8mb4 COLLATE utf8mb4_nopad_bin DEFAULT NULL,
  `idempotency_key` varchar(255) CHARACTER SET utf8mb4 COLLATE utf8mb4_nopad_bin DEFAULT NULL,
  `created_at` datetime(6) NOT NULL DEFAULT utc_timestamp(6),
  `attempts` int(11) NOT NULL DEFAULT 0,
  `max_attempts` int(11) DEFAULT NULL,
  `last_error` text DEFAULT NULL,
  `next_attempt_at` datetime(6) DEFAULT NULL,
  `lease_until` datetime(6) DEFAULT NULL,
  `leased_by` varchar(255) DEFAULT NULL,
  `lease_token` binary(16) DEFAULT NULL,
  `claims` int(11) NOT NULL DEFAULT 0,
  `releases_key` tinyint(1) NOT NULL DEFAULT 0,
  `published_at` datetime(6) DEFAULT NULL,
  `dead_lettered_at` datetime(6) DEFAULT NULL,
  PRIMARY KEY (`sequence`),
  UNIQUE KEY `hare_history_id` (`id`),
  UNIQUE KEY `hare_history_idempotency_key` (`idempotency_key`),
  KEY `hare_history_topic` (`topic`,`sequence`),
  KEY `hare_history_pending` (`published_at`,`dead_lettered_at`,`next_attempt_at`,`sequence`),
  KEY `hare_history_lane` (`ordering_key`,`published_at`,`sequence`)
) ENGINE=InnoDB AUTO_INCREMENT=15 DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_general_ci;
/*!40101 SET character_set_client = @saved_cs_client */;

/*!40000 ALTER TABLE `hare_history` DISABLE KEYS */;
INSERT INTO `hare_history` VALUES (1,0x01A2D828E047703DA881BEBB56F817C5,'library.reader.snapshot','{\"model\":\"library.Reader\",\"operation\":\"snapshot\",\"pk\":1,\"changed\":null,\"before\":null,\"after\":{\"id\":1,\"name\":\"Zoe\"},\"occurred_at\":\"2027-01-02T20:48:07.239002+00:00\"}','{}','library.Reader:1',NULL,'2027-01-02 20:48:07.245980',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_history` VALUES (2,0x01A2D828E06E700B93A56103ABEA9129,'library.reader.updated','{\"model\":\"library.Reader\",\"operation\":\"update\",\"pk\":1,\"changed\":[\"name\"],\"before\":{\"id\":1,\"name\":\"Zoe\"},\"after\":{\"id\":1,\"name\":\"Zoë\"},\"occurred_at\":\"2027-01-02T20:48:07.278483+00:00\"}','{\"user\":\"ada\"}','library.Reader:1',NULL,'2027-01-02 20:48:07.279122',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_history` VALUES (3,0x01A2D828E08273198915E21BED19437E,'library.reader.inserted','{\"model\":\"library.Reader\",\"operation\":\"insert\",\"pk\":2,\"changed\":null,\"before\":null,\"after\":{\"id\":2,\"name\":\"Max\"},\"occurred_at\":\"2027-01-02T20:48:07.298096+00:00\"}','{}','library.Reader:2',NULL,'2027-01-02 20:48:07.301798',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_history` VALUES (4,0x01A2D828E0C17170999B389817276AF5,'library.reader.deleted','{\"model\":\"library.Reader\",\"operation\":\"delete\",\"pk\":2,\"changed\":null,\"before\":{\"id\":2,\"name\":\"Max\"},\"after\":null,\"occurred_at\":\"2027-01-02T20:48:07.361702+00:00\"}','{}','library.Reader:2',NULL,'2027-01-02 20:48:07.362107',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_history` VALUES (5,0x01A2D828E0CE72FFA771376235C1C8C1,'library.reader.inserted','{\"changed\":null,\"model\":\"library.Reader\",\"occurred_at\":\"2027-01-02T20:48:07.373994+00:00\",\"operation\":\"insert\",\"pk\":3}','{}','library.Reader:3',NULL,'2027-01-02 20:48:07.374309',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_history` VALUES (6,0x01A2D828E0F2717EBA7B2F7610423FE2,'library.reader.deleted','{\"changed\":null,\"model\":\"library.Reader\",\"occurred_at\":\"2027-01-02T20:48:07.410531+00:00\",\"operation\":\"delete\",\"pk\":3}','{}','library.Reader:3',NULL,'2027-01-02 20:48:07.411165',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_history` VALUES (7,0x01A2D828F50576E7B759A573749C1D48,'library.hold.inserted','{\"model\":\"library.Hold\",\"operation\":\"insert\",\"pk\":1,\"changed\":null,\"before\":null,\"after\":{\"id\":1,\"status\":\"placed\"},\"occurred_at\":\"2027-01-02T20:48:12.549547+00:00\"}','{\"user\":\"ada\"}','library.Hold:1',NULL,'2027-01-02 20:48:12.550539',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_history` VALUES (8,0x01A2D828F5CC75259B45AECB2A6C0ECA,'library.hold.updated','{\"model\":\"library.Hold\",\"operation\":\"update\",\"pk\":1,\"changed\":[\"status\"],\"before\":{\"id\":1,\"status\":\"placed\"},\"after\":{\"id\":1,\"status\":\"ready\"},\"occurred_at\":\"2027-01-02T20:48:12.747986+00:00\"}','{\"user\":\"ada\",\"hare-cause-id\":\"01a2d828-f505-76e7-b759-a573749c1d48\",\"hare-cause-depth\":1}','library.Hold:1',NULL,'2027-01-02 20:48:12.755087',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_history` VALUES (9,0x01A2D828F67A70CD8FF51F41CDE74D6B,'library.patron.inserted','{\"model\":\"library.Patron\",\"operation\":\"insert\",\"pk\":1,\"changed\":null,\"before\":null,\"after\":{\"id\":1,\"name\":\"Max\"},\"occurred_at\":\"2027-01-02T20:48:12.922331+00:00\",\"hare_erased\":[\"email\"]}','{}','library.Patron:1',NULL,'2027-01-02 20:48:12.923008',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_history` VALUES (10,0x01A2D828F6897483B6D673C7FA325328,'library.patron.updated','{\"model\":\"library.Patron\",\"operation\":\"update\",\"pk\":1,\"changed\":[\"name\"],\"before\":{\"id\":1,\"name\":\"Max\"},\"after\":{\"id\":1,\"name\":\"Maxine\"},\"occurred_at\":\"2027-01-02T20:48:12.937815+00:00\",\"hare_erased\":[\"email\"]}','{}','library.Patron:1',NULL,'2027-01-02 20:48:12.938690',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_history` VALUES (11,0x01A2D828F69670F5990035FAC98003BA,'library.patron.inserted','{\"model\":\"library.Patron\",\"operation\":\"insert\",\"pk\":2,\"changed\":null,\"before\":null,\"after\":{\"id\":2,\"name\":\"Max\"},\"occurred_at\":\"2027-01-02T20:48:12.950567+00:00\",\"hare_erased\":[\"email\"]}','{}','library.Patron:2',NULL,'2027-01-02 20:48:12.951766',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_history` VALUES (12,0x01A2D828F6A2774BAE42163204E3C141,'library.patron.updated','{\"model\":\"library.Patron\",\"operation\":\"update\",\"pk\":2,\"changed\":[\"email\"],\"before\":{\"id\":2,\"name\":\"Max\"},\"after\":{\"id\":2,\"name\":\"Max\"},\"occurred_at\":\"2027-01-02T20:48:12.962022+00:00\",\"hare_erased\":[\"email\"]}','{}','library.Patron:2',NULL,'2027-01-02 20:48:12.963082',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_history` VALUES (13,0x01A2D828F6AC71F6B77B122D4777550A,'library.patron.inserted','{\"model\":\"library.Patron\",\"operation\":\"insert\",\"pk\":3,\"changed\":null,\"before\":null,\"after\":{\"id\":3,\"name\":\"Max\"},\"occurred_at\":\"2027-01-02T20:48:12.972646+00:00\",\"hare_erased\":[\"email\"]}','{}','library.Patron:3',NULL,'2027-01-02 20:48:12.973885',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_history` VALUES (14,0x01A2D828F6B971B996EF6170329CDC3C,'library.patron.deleted','{\"model\":\"library.Patron\",\"operation\":\"delete\",\"pk\":3,\"changed\":null,\"before\":{\"id\":3,\"name\":\"Max\"},\"after\":null,\"occurred_at\":\"2027-01-02T20:48:12.985409+00:00\",\"hare_erased\":[\"email\"]}','{}','library.Patron:3',NULL,'2027-01-02 20:48:12.986702',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
/*!40000 ALTER TABLE `hare_history` ENABLE KEYS */;
/*!40101 SET @saved_cs_client     = @@character_set_client */;
/*!40101 SET character_set_client = utf8mb4 */;
CREATE TABLE `hare_horizon` (
  `outbox` varchar(255) CHARACTER SET utf8mb4 COLLATE utf8mb4_nopad_bin NOT NULL,
  `topic` varchar(255) CHARACTER SET utf8mb4 COLLATE utf8mb4_nopad_bin NOT NULL,
  `deleted_until` datetime(6) NOT NULL,
  PRIMARY KEY (`outbox`,`topic`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_general_ci;
/*!40101 SET character_set_client = @saved_cs_client */;

/*!40000 ALTER TABLE `hare_horizon` DISABLE KEYS */;
INSERT INTO `hare_horizon` VALUES ('fines_outbox','receipt','2027-01-02 20:48:11.494349');
INSERT INTO `hare_horizon` VALUES ('shipping_outbox','library.parcel.inserted','2027-01-02 20:48:09.808807');
/*!40000 ALTER TABLE `hare_horizon` ENABLE KEYS */;
/*!40101 SET @saved_cs_client     = @@character_set_client */;
/*!40101 SET character_set_client = utf8mb4 */;
CREATE TABLE `hare_inbox` (
  `consumer` varchar(255) CHARACTER SET utf8mb4 COLLATE utf8mb4_nopad_bin NOT NULL,
  `event_id` varchar(255) CHARACTER SET utf8mb4 COLLATE utf8mb4_nopad_bin NOT NULL,
  `processed_at` datetime(6) NOT NULL DEFAULT utc_timestamp(6),
  PRIMARY KEY (`consumer`,`event_id`),
  KEY `hare_inbox_processed` (`consumer`,`processed_at`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_general_ci;
/*!40101 SET character_set_client = @saved_cs_client */;

/*!40000 ALTER TABLE `hare_inbox` DISABLE KEYS */;
INSERT INTO `hare_inbox` VALUES ('billing','0190163d-8694-739b-aea5-966c26f8ad91','2027-01-02 20:48:07.142883');
INSERT INTO `hare_inbox` VALUES ('mail','0190163d-8694-739b-aea5-966c26f8ad91','2027-01-02 20:48:07.155586');
INSERT INTO `hare_inbox` VALUES ('prepare','01a2d828-f505-76e7-b759-a573749c1d48','2027-01-02 20:48:12.730827');
/*!40000 ALTER TABLE `hare_inbox` ENABLE KEYS */;
/*!40101 SET @saved_cs_client     = @@character_set_client */;
/*!40101 SET character_set_client = utf8mb4 */;
CREATE TABLE `hare_migration` (
  `version` varchar(255) NOT NULL,
  `applied_at` bigint(20) NOT NULL,
  PRIMARY KEY (`version`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_general_ci;
/*!40101 SET character_set_client = @saved_cs_client */;

/*!40000 ALTER TABLE `hare_migration` DISABLE KEYS */;
INSERT INTO `hare_migration` VALUES ('m20261201_000001_hare_create_outbox',1798922893);
INSERT INTO `hare_migration` VALUES ('m20261201_000002_hare_create_inbox',1798922893);
INSERT INTO `hare_migration` VALUES ('m20261221_000001_hare_leave_room',1798922893);
INSERT INTO `hare_migration` VALUES ('m20261222_000001_hare_index_previous',1798922893);
INSERT INTO `hare_migration` VALUES ('m20261222_000002_hare_create_operation',1798922893);
INSERT INTO `hare_migration` VALUES ('m20261222_000003_hare_create_history',1798922893);
INSERT INTO `hare_migration` VALUES ('m20261222_000004_hare_create_attempt',1798922893);
INSERT INTO `hare_migration` VALUES ('m20261222_000005_hare_drop_topic_index',1798922893);
INSERT INTO `hare_migration` VALUES ('m20261226_000001_hare_create_horizon',1798922893);
INSERT INTO `hare_migration` VALUES ('m20261226_000002_hare_create_history_horizon',1798922893);
INSERT INTO `hare_migration` VALUES ('m20261227_000001_hare_create_rate_limit',1798922893);
INSERT INTO `hare_migration` VALUES ('m20261227_000002_hare_create_subscription',1798922893);
INSERT INTO `hare_migration` VALUES ('m20261230_000001_hare_create_schedule',1798922893);
INSERT INTO `hare_migration` VALUES ('m20270101_000001_hare_extend_schedule',1798922893);
INSERT INTO `hare_migration` VALUES ('m20270101_000002_hare_drop_history_lane',1798922893);
INSERT INTO `hare_migration` VALUES ('m20270101_000003_hare_vacuum_outbox',1798922893);
INSERT INTO `hare_migration` VALUES ('m20270101_000004_hare_vacuum_delivery',1798922893);
/*!40000 ALTER TABLE `hare_migration` ENABLE KEYS */;
/*!40101 SET @saved_cs_client     = @@character_set_client */;
/*!40101 SET character_set_client = utf8mb4 */;
CREATE TABLE `hare_operation` (
  `id` binary(16) NOT NULL,
  `outbox` varchar(255) CHARACTER SET utf8mb4 COLLATE utf8mb4_nopad_bin NOT NULL,
  `action` varchar(255) CHARACTER SET utf8mb4 COLLATE utf8mb4_nopad_bin NOT NULL,
  `topic` varchar(255) CHARACTER SET utf8mb4 COLLATE utf8mb4_nopad_bin DEFAULT NULL,
  `operator` varchar(255) DEFAULT NULL,
  `reason` text DEFAULT NULL,
  `events` bigint(20) DEFAULT NULL,
  `began_at` datetime(6) NOT NULL DEFAULT utc_timestamp(6),
  `holds_until` datetime(6) DEFAULT NULL,
  `ended_at` datetime(6) DEFAULT NULL,
  `ended_by` varchar(255) DEFAULT NULL,
  PRIMARY KEY (`id`),
  KEY `hare_operation_ended` (`outbox`,`ended_at`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_general_ci;
/*!40101 SET character_set_client = @saved_cs_client */;

/*!40000 ALTER TABLE `hare_operation` DISABLE KEYS */;
INSERT INTO `hare_operation` VALUES (0x01A2D828E1F974EDAB3C7369D36127C2,'hare_test_released.hare_outbox','replay','paid','vm:4017:873776e3',NULL,NULL,'2027-01-02 20:48:07.674000','2027-01-02 20:49:08.764765','2027-01-02 20:48:08.799111',NULL);
INSERT INTO `hare_operation` VALUES (0x01A2D828E6AB71EB8FE0B88390132046,'hare_test_released.hare_outbox','pause','later','ada',NULL,NULL,'2027-01-02 20:48:08.896177',NULL,'2027-01-02 20:48:08.990647','ada');
INSERT INTO `hare_operation` VALUES (0x01A2D828E75476DDBF3AE007E0635927,'hare_test_released.hare_outbox','pause','mail.*','ada','the provider is down',NULL,'2027-01-02 20:48:09.056837',NULL,NULL,NULL);
INSERT INTO `hare_operation` VALUES (0x01A2D828E79B77309C6F3883E3E323C3,'hare_test_released.hare_outbox','pause','sms','ada',NULL,NULL,'2027-01-02 20:48:09.122616','2076-12-20 20:48:09.122616',NULL,NULL);
INSERT INTO `hare_operation` VALUES (0x01A2D828EE9B769E960C5802162632A0,'hare_test_released.shipping_outbox#1842097038955743014','pause','label','ada','moving',NULL,'2027-01-02 20:48:10.909053',NULL,NULL,NULL);
INSERT INTO `hare_operation` VALUES (0x01A2D828EF047532B7E3DD22B7C3D2AF,'hare_test_released.shipping_outbox','subscription',NULL,'ada','Created the subscription archive with the topics `sms`',0,'2027-01-02 20:48:11.022355',NULL,'2027-01-02 20:48:11.022355',NULL);
/*!40000 ALTER TABLE `hare_operation` ENABLE KEYS */;
/*!40101 SET @saved_cs_client     = @@character_set_client */;
/*!40101 SET character_set_client = utf8mb4 */;
CREATE TABLE `hare_outbox` (
  `sequence` bigint(20) NOT NULL AUTO_INCREMENT,
  `id` binary(16) NOT NULL,
  `topic` varchar(255) CHARACTER SET utf8mb4 COLLATE utf8mb4_nopad_bin NOT NULL,
  `payload` longtext NOT NULL,
  `headers` longtext NOT NULL,
  `ordering_key` varchar(255) CHARACTER SET utf8mb4 COLLATE utf8mb4_nopad_bin DEFAULT NULL,
  `idempotency_key` varchar(255) CHARACTER SET utf8mb4 COLLATE utf8mb4_nopad_bin DEFAULT NULL,
  `created_at` datetime(6) NOT NULL DEFAULT utc_timestamp(6),
  `attempts` int(11) NOT NULL DEFAULT 0,
  `max_attempts` int(11) DEFAULT NULL,
  `last_error` text DEFAULT NULL,
  `next_attempt_at` datetime(6) DEFAULT NULL,
  `lease_until` datetime(6) DEFAULT NULL,
  `leased_by` varchar(255) DEFAULT NULL,
  `lease_token` binary(16) DEFAULT NULL,
  `claims` int(11) NOT NULL DEFAULT 0,
  `releases_key` tinyint(1) NOT NULL DEFAULT 0,
  `published_at` datetime(6) DEFAULT NULL,
  `dead_lettered_at` datetime(6) DEFAULT NULL,
  PRIMARY KEY (`sequence`),
  UNIQUE KEY `hare_outbox_id` (`id`),
  UNIQUE KEY `hare_outbox_idempotency_key` (`idempotency_key`),
  KEY `hare_outbox_pending` (`published_at`,`dead_lettered_at`,`next_attempt_at`,`sequence`),
  KEY `hare_outbox_lane` (`ordering_key`,`published_at`,`sequence`),
  KEY `hare_outbox_previous` (`ordering_key`,`topic`,`sequence`)
) ENGINE=InnoDB AUTO_INCREMENT=310 DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_general_ci;
/*!40101 SET character_set_client = @saved_cs_client */;

/*!40000 ALTER TABLE `hare_outbox` DISABLE KEYS */;
INSERT INTO `hare_outbox` VALUES (1,0x01A2D828DB0270818E488EAD325BAA3B,'library.loan.inserted','{\"model\":\"library.Loan\",\"operation\":\"insert\",\"pk\":1,\"changed\":null,\"before\":null,\"after\":{\"id\":1,\"status\":\"open\"},\"occurred_at\":\"2027-01-02T20:48:05.890425+00:00\"}','{}','library.Loan:1',NULL,'2027-01-02 20:48:05.892041',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-02 20:48:06.129331',NULL);
INSERT INTO `hare_outbox` VALUES (2,0x01A2D828DB2F718FA4E0030E8F288F0B,'paid','{\"number\":1,\"text\":\"Zoë\'s \\\"tea\\\" \\\\ 茶\"}','{}',NULL,'invoice:1','2027-01-02 20:48:05.945955',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-02 20:48:06.129331',NULL);
INSERT INTO `hare_outbox` VALUES (3,0x01A2D828DC457304AF1218C5DBD911E1,'library.loan.updated','{\"model\":\"library.Loan\",\"operation\":\"update\",\"pk\":1,\"changed\":[\"status\"],\"before\":{\"id\":1,\"status\":\"open\"},\"after\":{\"id\":1,\"status\":\"returned\"},\"occurred_at\":\"2027-01-02T20:48:06.213866+00:00\"}','{}','library.Loan:1',NULL,'2027-01-02 20:48:06.214287',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_outbox` VALUES (4,0x01A2D828DC597612AF9536F76C159557,'blocking','{\"number\":1,\"text\":\"Zoë\'s \\\"tea\\\" \\\\ 茶\"}','{}','blocking',NULL,'2027-01-02 20:48:06.235651',1,1,'the receiver\'s answer: 422',NULL,NULL,NULL,NULL,0,0,NULL,'2027-01-02 20:48:06.521588');
INSERT INTO `hare_outbox` VALUES (5,0x01A2D828DC6977989DD0F24DEB548250,'skipped','{\"number\":1,\"text\":\"Zoë\'s \\\"tea\\\" \\\\ 茶\"}','{}','skipped',NULL,'2027-01-02 20:48:06.257286',1,1,'the receiver\'s answer: 422',NULL,NULL,NULL,NULL,0,1,NULL,'2027-01-02 20:48:06.521588');
INSERT INTO `hare_outbox` VALUES (6,0x01A2D828DC7F748296FB1EA8F34FC715,'retried','{\"number\":1,\"text\":\"Zoë\'s \\\"tea\\\" \\\\ 茶\"}','{}','retried',NULL,'2027-01-02 20:48:06.272150',1,NULL,'the receiver\'s answer: 422','2027-01-02 20:49:06.854631',NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_outbox` VALUES (7,0x01A2D828DC9274A492A721586BD53170,'blocking','{\"number\":2,\"text\":\"Zoë\'s \\\"tea\\\" \\\\ 茶\"}','{}','blocking',NULL,'2027-01-02 20:48:06.291287',0,1,NULL,'9999-01-01 00:00:00.000001',NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_outbox` VALUES (8,0x01A2D828DCA5754689E52BE92D00F3FF,'skipped','{\"number\":2,\"text\":\"Zoë\'s \\\"tea\\\" \\\\ 茶\"}','{}','skipped',NULL,'2027-01-02 20:48:06.324845',0,2,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_outbox` VALUES (9,0x01A2D828DCC176BD94A2E31D12B8CB2D,'retried','{\"number\":2,\"text\":\"Zoë\'s \\\"tea\\\" \\\\ 茶\"}','{}','retried',NULL,'2027-01-02 20:48:06.348850',0,NULL,NULL,'9999-01-01 00:00:00.000001',NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_outbox` VALUES (307,0x01A2D828DFFC729BAB8FCE14A7954383,'later','{\"number\":1,\"text\":\"Zoë\'s \\\"tea\\\" \\\\ 茶\"}','{\"hare-not-before-ms\":\"7258118400000\"}',NULL,NULL,'2027-01-02 20:48:07.169418',0,NULL,NULL,'2200-01-01 00:00:00.000000',NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_outbox` VALUES (308,0x01A2D828E00D76D3A5B8E91DAD0644A7,'paid','{\"number\":2,\"text\":\"Zoë\'s \\\"tea\\\" \\\\ 茶\"}','{\"tenant\":\"acme\"}',NULL,'invoice:2','2027-01-02 20:48:07.190082',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_outbox` VALUES (309,0x01A2D828FB3074649E8375CF442236B7,'leased','{\"number\":1,\"text\":\"Zoë\'s \\\"tea\\\" \\\\ 茶\"}','{\"hare-outbox-transaction-id\":\"01a2d828-fb31-7157-bc7f-4fb788b032a5\"}','leased',NULL,'2027-01-02 20:48:14.133167',0,NULL,NULL,NULL,'2027-01-02 20:48:24.193965','released',0x01A2D828FB5F71D69B99C57C4A319C27,1,0,NULL,NULL);
/*!40000 ALTER TABLE `hare_outbox` ENABLE KEYS */;
/*!40101 SET @saved_cs_client     = @@character_set_client */;
/*!40101 SET character_set_client = utf8mb4 */;
CREATE TABLE `hare_rate_limit` (
  `receiver` varchar(255) CHARACTER SET utf8mb4 COLLATE utf8mb4_nopad_bin NOT NULL,
  `empty_at_us` bigint(20) NOT NULL,
  PRIMARY KEY (`receiver`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_general_ci;
/*!40101 SET character_set_client = @saved_cs_client */;

/*!40000 ALTER TABLE `hare_rate_limit` DISABLE KEYS */;
INSERT INTO `hare_rate_limit` VALUES ('sms',1798922890581703);
/*!40000 ALTER TABLE `hare_rate_limit` ENABLE KEYS */;
/*!40101 SET @saved_cs_client     = @@character_set_client */;
/*!40101 SET character_set_client = utf8mb4 */;
CREATE TABLE `hare_schedule` (
  `outbox` varchar(255) CHARACTER SET utf8mb4 COLLATE utf8mb4_nopad_bin NOT NULL,
  `schedule_key` varchar(255) CHARACTER SET utf8mb4 COLLATE utf8mb4_nopad_bin NOT NULL,
  `sequence` bigint(20) DEFAULT NULL,
  `event_id` binary(16) DEFAULT NULL,
  `late_events` longtext DEFAULT NULL,
  `cause_id` binary(16) DEFAULT NULL,
  `due_by` datetime(6) DEFAULT NULL,
  PRIMARY KEY (`outbox`,`schedule_key`),
  KEY `hare_schedule_event` (`outbox`,`sequence`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_general_ci;
/*!40101 SET character_set_client = @saved_cs_client */;

/*!40000 ALTER TABLE `hare_schedule` DISABLE KEYS */;
INSERT INTO `hare_schedule` VALUES ('billing_outbox','pending',4,0x01A2D828F86273468FF034BA53675EAC,NULL,NULL,NULL);
INSERT INTO `hare_schedule` VALUES ('holds_outbox','pending',12,0x01A2D828F7437052AD62163EE4F24A4B,NULL,NULL,NULL);
INSERT INTO `hare_schedule` VALUES ('holds_outbox','replaced',15,0x01A2D828F80E745A9AB2B3D4D26A8B6A,NULL,NULL,NULL);
INSERT INTO `hare_schedule` VALUES ('holds_outbox','sent',11,0x01A2D828F72673DAB43B0A8D9B8F4AC7,NULL,NULL,NULL);
INSERT INTO `hare_schedule` VALUES ('holds_outbox','undispatched',16,0x01A2D828F858743FBA5AFBEBB076F19F,NULL,NULL,NULL);
INSERT INTO `hare_schedule` VALUES ('renewals_outbox','reindex',6,0x01A2D828FB157472BD1223F7C881C67B,NULL,NULL,'2096-12-15 20:48:14.093701');
/*!40000 ALTER TABLE `hare_schedule` ENABLE KEYS */;
/*!40101 SET @saved_cs_client     = @@character_set_client */;
/*!40101 SET character_set_client = utf8mb4 */;
CREATE TABLE `hare_subscription` (
  `id` bigint(20) NOT NULL AUTO_INCREMENT,
  `outbox` varchar(255) CHARACTER SET utf8mb4 COLLATE utf8mb4_nopad_bin NOT NULL,
  `name` varchar(255) CHARACTER SET utf8mb4 COLLATE utf8mb4_nopad_bin NOT NULL,
  `topics` longtext NOT NULL,
  `revision` bigint(20) NOT NULL,
  `created_at` datetime(6) NOT NULL,
  `served_at` datetime(6) DEFAULT NULL,
  `start_mode` varchar(255) CHARACTER SET utf8mb4 COLLATE utf8mb4_nopad_bin NOT NULL,
  `is_started` tinyint(1) NOT NULL,
  `start_position` longtext DEFAULT NULL,
  `lease_token` binary(16) DEFAULT NULL,
  `lease_until` datetime(6) DEFAULT NULL,
  PRIMARY KEY (`id`),
  UNIQUE KEY `hare_subscription_name` (`outbox`,`name`)
) ENGINE=InnoDB AUTO_INCREMENT=1842097041899347562 DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_general_ci;
/*!40101 SET character_set_client = @saved_cs_client */;

/*!40000 ALTER TABLE `hare_subscription` DISABLE KEYS */;
INSERT INTO `hare_subscription` VALUES (1842097038955743012,'shipping_outbox','courier','[\"label\"]',826857270150,'2027-01-02 20:48:09.663212','2027-01-02 20:48:10.830254','now',1,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842097038955743013,'shipping_outbox','sms','[\"sms\"]',16864665777,'2027-01-02 20:48:09.663212','2027-01-02 20:48:10.830254','now',1,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842097038955743014,'shipping_outbox','tracking','[\"library.parcel.*\",\"label\"]',202102429377,'2027-01-02 20:48:09.663212','2027-01-02 20:48:10.830254','now',1,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842097040356813768,'shipping_outbox','archive','[\"sms\"]',971856948914,'2027-01-02 20:48:10.978277',NULL,'retained',0,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842097040667604091,'fines_outbox','email','[\"notice\",\"reminder\"]',307042688658,'2027-01-02 20:48:11.312935',NULL,'now',1,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842097041410870555,'fines_outbox#names','mail','[]',1842097040667604091,'2027-01-02 20:48:12.014389',NULL,'former_name',1,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842097041452349855,'fines_outbox#changes','1842097040776518756','[]',1798922892043276,'2027-01-02 20:48:12.050407',NULL,'change',1,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842097041899347559,'holds_outbox','announce','[\"notice\"]',593971191011,'2027-01-02 20:48:12.510091','2027-01-02 20:48:13.393618','now',1,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842097041899347560,'holds_outbox','mail','[\"reminder\"]',512292104671,'2027-01-02 20:48:12.510091','2027-01-02 20:48:13.393618','now',1,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842097041899347561,'holds_outbox','prepare','[\"library.hold.inserted\",\"library.hold.updated\",\"library.hold.deleted\",\"library.hold.snapshot\"]',928799212090,'2027-01-02 20:48:12.510091','2027-01-02 20:48:13.393618','now',1,NULL,NULL,NULL);
/*!40000 ALTER TABLE `hare_subscription` ENABLE KEYS */;
/*!40101 SET @saved_cs_client     = @@character_set_client */;
/*!40101 SET character_set_client = utf8mb4 */;
CREATE TABLE `hold` (
  `id` int(11) NOT NULL,
  `status` varchar(255) NOT NULL,
  PRIMARY KEY (`id`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_general_ci;
/*!40101 SET character_set_client = @saved_cs_client */;

/*!40000 ALTER TABLE `hold` DISABLE KEYS */;
INSERT INTO `hold` VALUES (1,'ready');
/*!40000 ALTER TABLE `hold` ENABLE KEYS */;
/*!40101 SET @saved_cs_client     = @@character_set_client */;
/*!40101 SET character_set_client = utf8mb4 */;
CREATE TABLE `holds_outbox` (
  `sequence` bigint(20) NOT NULL AUTO_INCREMENT,
  `id` binary(16) NOT NULL,
  `topic` varchar(255) CHARACTER SET utf8mb4 COLLATE utf8mb4_nopad_bin NOT NULL,
  `payload` longtext NOT NULL,
  `headers` longtext NOT NULL,
  `ordering_key` varchar(255) CHARACTER SET utf8mb4 COLLATE utf8mb4_nopad_bin DEFAULT NULL,
  `idempotency_key` varchar(255) CHARACTER SET utf8mb4 COLLATE utf8mb4_nopad_bin DEFAULT NULL,
  `created_at` datetime(6) NOT NULL DEFAULT utc_timestamp(6),
  `attempts` int(11) NOT NULL DEFAULT 0,
  `max_attempts` int(11) DEFAULT NULL,
  `last_error` text DEFAULT NULL,
  `next_attempt_at` datetime(6) DEFAULT NULL,
  `lease_until` datetime(6) DEFAULT NULL,
  `leased_by` varchar(255) DEFAULT NULL,
  `lease_token` binary(16) DEFAULT NULL,
  `claims` int(11) NOT NULL DEFAULT 0,
  `releases_key` tinyint(1) NOT NULL DEFAULT 0,
  `published_at` datetime(6) DEFAULT NULL,
  `dead_lettered_at` datetime(6) DEFAULT NULL,
  PRIMARY KEY (`sequence`),
  UNIQUE KEY `holds_outbox_id` (`id`),
  UNIQUE KEY `holds_outbox_idempotency_key` (`idempotency_key`),
  KEY `holds_outbox_topic` (`topic`,`sequence`),
  KEY `holds_outbox_pending` (`published_at`,`dead_lettered_at`,`next_attempt_at`,`sequence`),
  KEY `holds_outbox_lane` (`ordering_key`,`published_at`,`sequence`)
) ENGINE=InnoDB AUTO_INCREMENT=17 DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_general_ci;
/*!40101 SET character_set_client = @saved_cs_client */;

/*!40000 ALTER TABLE `holds_outbox` DISABLE KEYS */;
INSERT INTO `holds_outbox` VALUES (1,0x01A2D828F50576E7B759A573749C1D48,'library.hold.inserted','{\"model\":\"library.Hold\",\"operation\":\"insert\",\"pk\":1,\"changed\":null,\"before\":null,\"after\":{\"id\":1,\"status\":\"placed\"},\"occurred_at\":\"2027-01-02T20:48:12.549547+00:00\"}','{\"user\":\"ada\"}','library.Hold:1',NULL,'2027-01-02 20:48:12.550155',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-02 20:48:12.623190',NULL);
INSERT INTO `holds_outbox` VALUES (2,0x01A2D828F5CC75259B45AECB2A6C0ECA,'library.hold.updated','{\"model\":\"library.Hold\",\"operation\":\"update\",\"pk\":1,\"changed\":[\"status\"],\"before\":{\"id\":1,\"status\":\"placed\"},\"after\":{\"id\":1,\"status\":\"ready\"},\"occurred_at\":\"2027-01-02T20:48:12.747986+00:00\"}','{\"user\":\"ada\",\"hare-cause-id\":\"01a2d828-f505-76e7-b759-a573749c1d48\",\"hare-cause-depth\":1}','library.Hold:1',NULL,'2027-01-02 20:48:12.753934',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-02 20:48:12.800963',NULL);
INSERT INTO `holds_outbox` VALUES (3,0x01A2D828F5D4737CBEC8B274259A31DD,'notice','{\"hold\":1}','{\"user\":\"ada\",\"hare-cause-id\":\"01a2d828-f505-76e7-b759-a573749c1d48\",\"hare-cause-depth\":1}',NULL,NULL,'2027-01-02 20:48:12.756604',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-02 20:48:12.800963',NULL);
INSERT INTO `holds_outbox` VALUES (4,0x01A2D828F64673AB9A5F4F66452563C8,'receipt','1','{\"hare-cause-id\":\"01a2d828-f5d4-737c-bec8-b274259a31dd\",\"hare-cause-depth\":2}',NULL,NULL,'2027-01-02 20:48:12.876844',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-02 20:48:12.907552',NULL);
INSERT INTO `holds_outbox` VALUES (5,0x01A2D828F67A70CD8FF51F41CDE74D6B,'library.patron.inserted','{\"model\":\"library.Patron\",\"operation\":\"insert\",\"pk\":1,\"changed\":null,\"before\":null,\"after\":{\"id\":1,\"name\":\"Max\"},\"occurred_at\":\"2027-01-02T20:48:12.922331+00:00\",\"hare_erased\":[\"email\"]}','{}','library.Patron:1',NULL,'2027-01-02 20:48:12.922640',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-02 20:48:13.010400',NULL);
INSERT INTO `holds_outbox` VALUES (6,0x01A2D828F6897483B6D673C7FA325328,'library.patron.updated','{\"model\":\"library.Patron\",\"operation\":\"update\",\"pk\":1,\"changed\":[\"name\"],\"before\":{\"id\":1,\"name\":\"Max\"},\"after\":{\"id\":1,\"name\":\"Maxine\"},\"occurred_at\":\"2027-01-02T20:48:12.937815+00:00\",\"hare_erased\":[\"email\"]}','{}','library.Patron:1',NULL,'2027-01-02 20:48:12.938304',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-02 20:48:13.010400',NULL);
INSERT INTO `holds_outbox` VALUES (7,0x01A2D828F69670F5990035FAC98003BA,'library.patron.inserted','{\"model\":\"library.Patron\",\"operation\":\"insert\",\"pk\":2,\"changed\":null,\"before\":null,\"after\":{\"id\":2,\"name\":\"Max\"},\"occurred_at\":\"2027-01-02T20:48:12.950567+00:00\",\"hare_erased\":[\"email\"]}','{}','library.Patron:2',NULL,'2027-01-02 20:48:12.951206',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-02 20:48:13.010400',NULL);
INSERT INTO `holds_outbox` VALUES (8,0x01A2D828F6A2774BAE42163204E3C141,'library.patron.updated','{\"model\":\"library.Patron\",\"operation\":\"update\",\"pk\":2,\"changed\":[\"email\"],\"before\":{\"id\":2,\"name\":\"Max\"},\"after\":{\"id\":2,\"name\":\"Max\"},\"occurred_at\":\"2027-01-02T20:48:12.962022+00:00\",\"hare_erased\":[\"email\"]}','{}','library.Patron:2',NULL,'2027-01-02 20:48:12.962697',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-02 20:48:13.010400',NULL);
INSERT INTO `holds_outbox` VALUES (9,0x01A2D828F6AC71F6B77B122D4777550A,'library.patron.inserted','{\"model\":\"library.Patron\",\"operation\":\"insert\",\"pk\":3,\"changed\":null,\"before\":null,\"after\":{\"id\":3,\"name\":\"Max\"},\"occurred_at\":\"2027-01-02T20:48:12.972646+00:00\",\"hare_erased\":[\"email\"]}','{}','library.Patron:3',NULL,'2027-01-02 20:48:12.973273',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-02 20:48:13.010400',NULL);
INSERT INTO `holds_outbox` VALUES (10,0x01A2D828F6B971B996EF6170329CDC3C,'library.patron.deleted','{\"model\":\"library.Patron\",\"operation\":\"delete\",\"pk\":3,\"changed\":null,\"before\":{\"id\":3,\"name\":\"Max\"},\"after\":null,\"occurred_at\":\"2027-01-02T20:48:12.985409+00:00\",\"hare_erased\":[\"email\"]}','{}','library.Patron:3',NULL,'2027-01-02 20:48:12.985846',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-02 20:48:13.010400',NULL);
INSERT INTO `holds_outbox` VALUES (11,0x01A2D828F72673DAB43B0A8D9B8F4AC7,'reminder','{\"text\":\"sent\"}','{\"hare-not-before-ms\":\"1577836800000\"}',NULL,NULL,'2027-01-02 20:48:13.114631',0,NULL,NULL,'2020-01-01 00:00:00.000000',NULL,'hare:dispatched',NULL,0,0,'2027-01-02 20:48:13.190539',NULL);
INSERT INTO `holds_outbox` VALUES (12,0x01A2D828F7437052AD62163EE4F24A4B,'reminder','{\"text\":\"pending\"}','{\"hare-not-before-ms\":\"4102444800000\"}',NULL,NULL,'2027-01-02 20:48:13.132482',0,NULL,NULL,'2100-01-01 00:00:00.000000',NULL,'hare:dispatched',NULL,0,0,'2027-01-02 20:48:13.190539',NULL);
INSERT INTO `holds_outbox` VALUES (15,0x01A2D828F80E745A9AB2B3D4D26A8B6A,'reminder','{\"text\":\"replacement\"}','{\"hare-not-before-ms\":\"4102444800000\"}',NULL,NULL,'2027-01-02 20:48:13.344317',0,NULL,NULL,'2100-01-01 00:00:00.000000',NULL,'hare:dispatched',NULL,0,0,'2027-01-02 20:48:13.386767',NULL);
INSERT INTO `holds_outbox` VALUES (16,0x01A2D828F858743FBA5AFBEBB076F19F,'reminder','{\"text\":\"undispatched\"}','{\"hare-not-before-ms\":\"4102444800000\"}',NULL,NULL,'2027-01-02 20:48:13.402398',0,NULL,NULL,'2100-01-01 00:00:00.000000',NULL,NULL,NULL,0,0,NULL,NULL);
/*!40000 ALTER TABLE `holds_outbox` ENABLE KEYS */;
/*!40101 SET @saved_cs_client     = @@character_set_client */;
/*!40101 SET character_set_client = utf8mb4 */;
CREATE TABLE `loan` (
  `id` int(11) NOT NULL AUTO_INCREMENT,
  `status` varchar(255) NOT NULL,
  PRIMARY KEY (`id`)
) ENGINE=InnoDB AUTO_INCREMENT=2 DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_general_ci;
/*!40101 SET character_set_client = @saved_cs_client */;

/*!40000 ALTER TABLE `loan` DISABLE KEYS */;
INSERT INTO `loan` VALUES (1,'returned');
/*!40000 ALTER TABLE `loan` ENABLE KEYS */;
/*!40101 SET @saved_cs_client     = @@character_set_client */;
/*!40101 SET character_set_client = utf8mb4 */;
CREATE TABLE `parcel` (
  `id` int(11) NOT NULL,
  `status` varchar(255) NOT NULL,
  PRIMARY KEY (`id`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_general_ci;
/*!40101 SET character_set_client = @saved_cs_client */;

/*!40000 ALTER TABLE `parcel` DISABLE KEYS */;
INSERT INTO `parcel` VALUES (1,'sent');
/*!40000 ALTER TABLE `parcel` ENABLE KEYS */;
/*!40101 SET @saved_cs_client     = @@character_set_client */;
/*!40101 SET character_set_client = utf8mb4 */;
CREATE TABLE `patron` (
  `id` int(11) NOT NULL,
  `name` varchar(255) NOT NULL,
  `email` varchar(255) DEFAULT NULL,
  PRIMARY KEY (`id`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_general_ci;
/*!40101 SET character_set_client = @saved_cs_client */;

/*!40000 ALTER TABLE `patron` DISABLE KEYS */;
INSERT INTO `patron` VALUES (1,'Maxine','max@example.com');
INSERT INTO `patron` VALUES (2,'Max','other@example.com');
/*!40000 ALTER TABLE `patron` ENABLE KEYS */;
/*!40101 SET @saved_cs_client     = @@character_set_client */;
/*!40101 SET character_set_client = utf8mb4 */;
CREATE TABLE `reader` (
  `id` int(11) NOT NULL,
  `name` varchar(255) NOT NULL,
  PRIMARY KEY (`id`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_general_ci;
/*!40101 SET character_set_client = @saved_cs_client */;

/*!40000 ALTER TABLE `reader` DISABLE KEYS */;
INSERT INTO `reader` VALUES (1,'Zoë');
/*!40000 ALTER TABLE `reader` ENABLE KEYS */;
/*!40101 SET @saved_cs_client     = @@character_set_client */;
/*!40101 SET character_set_client = utf8mb4 */;
CREATE TABLE `renewal` (
  `id` int(11) NOT NULL,
  `days` int(11) NOT NULL,
  PRIMARY KEY (`id`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_general_ci;
/*!40101 SET character_set_client = @saved_cs_client */;

/*!40000 ALTER TABLE `renewal` DISABLE KEYS */;
INSERT INTO `renewal` VALUES (1,14);
INSERT INTO `renewal` VALUES (2,14);
INSERT INTO `renewal` VALUES (3,14);
/*!40000 ALTER TABLE `renewal` ENABLE KEYS */;
/*!40101 SET @saved_cs_client     = @@character_set_client */;
/*!40101 SET character_set_client = utf8mb4 */;
CREATE TABLE `renewals_outbox` (
  `sequence` bigint(20) NOT NULL AUTO_INCREMENT,
  `id` binary(16) NOT NULL,
  `topic` varchar(255) CHARACTER SET utf8mb4 COLLATE utf8mb4_nopad_bin NOT NULL,
  `payload` longtext NOT NULL,
  `headers` longtext NOT NULL,
  `ordering_key` varchar(255) CHARACTER SET utf8mb4 COLLATE utf8mb4_nopad_bin DEFAULT NULL,
  `idempotency_key` varchar(255) CHARACTER SET utf8mb4 COLLATE utf8mb4_nopad_bin DEFAULT NULL,
  `created_at` datetime(6) NOT NULL DEFAULT utc_timestamp(6),
  `attempts` int(11) NOT NULL DEFAULT 0,
  `max_attempts` int(11) DEFAULT NULL,
  `last_error` text DEFAULT NULL,
  `next_attempt_at` datetime(6) DEFAULT NULL,
  `lease_until` datetime(6) DEFAULT NULL,
  `leased_by` varchar(255) DEFAULT NULL,
  `lease_token` binary(16) DEFAULT NULL,
  `claims` int(11) NOT NULL DEFAULT 0,
  `releases_key` tinyint(1) NOT NULL DEFAULT 0,
  `published_at` datetime(6) DEFAULT NULL,
  `dead_lettered_at` datetime(6) DEFAULT NULL,
  PRIMARY KEY (`sequence`),
  UNIQUE KEY `renewals_outbox_id` (`id`),
  UNIQUE KEY `renewals_outbox_idempotency_key` (`idempotency_key`),
  KEY `renewals_outbox_topic` (`topic`,`sequence`),
  KEY `renewals_outbox_pending` (`published_at`,`dead_lettered_at`,`next_attempt_at`,`sequence`),
  KEY `renewals_outbox_lane` (`ordering_key`,`published_at`,`sequence`)
) ENGINE=InnoDB AUTO_INCREMENT=7 DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_general_ci;
/*!40101 SET character_set_client = @saved_cs_client */;

/*!40000 ALTER TABLE `renewals_outbox` DISABLE KEYS */;
INSERT INTO `renewals_outbox` VALUES (1,0x01A2D828FAE17480BB3B6DC3CC510DED,'library.renewal.inserted','{\"model\":\"library.Renewal\",\"operation\":\"insert\",\"pk\":1,\"changed\":null,\"before\":null,\"after\":{\"id\":1,\"days\":14},\"occurred_at\":\"2027-01-02T20:48:14.049707+00:00\"}','{\"hare-outbox-transaction-id\":\"01a2d828-fade-74c4-b596-1aefde4fb6ec\"}','library.Renewal:1',NULL,'2027-01-02 20:48:14.050747',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `renewals_outbox` VALUES (2,0x01A2D828FAEA720CA23D3B77AB4905AA,'library.renewal.inserted','{\"model\":\"library.Renewal\",\"operation\":\"insert\",\"pk\":2,\"changed\":null,\"before\":null,\"after\":{\"id\":2,\"days\":14},\"occurred_at\":\"2027-01-02T20:48:14.057997+00:00\"}','{\"hare-outbox-transaction-id\":\"01a2d828-fade-74c4-b596-1aefde4fb6ec\"}','library.Renewal:2',NULL,'2027-01-02 20:48:14.059009',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `renewals_outbox` VALUES (3,0x01A2D828FAF277C19BF1FB2ACA79F1B9,'receipt','2','{\"hare-outbox-transaction-id\":\"01a2d828-fade-74c4-b596-1aefde4fb6ec\"}',NULL,NULL,'2027-01-02 20:48:14.067495',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `renewals_outbox` VALUES (4,0x01A2D828FB0576BAAD21F965584C99F5,'library.renewal.inserted','{\"model\":\"library.Renewal\",\"operation\":\"insert\",\"pk\":3,\"changed\":null,\"before\":null,\"after\":{\"id\":3,\"days\":14},\"occurred_at\":\"2027-01-02T20:48:14.085729+00:00\"}','{\"hare-outbox-transaction-id\":\"01a2d828-faff-7012-91c8-c5d02221b2cd\"}','library.Renewal:3',NULL,'2027-01-02 20:48:14.086704',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `renewals_outbox` VALUES (6,0x01A2D828FB157472BD1223F7C881C67B,'reindex','2','{\"hare-not-before-ms\":\"3375722894107\",\"hare-outbox-transaction-id\":\"01a2d828-fb1a-7175-88eb-e1a7c479499a\"}','reindex',NULL,'2027-01-02 20:48:14.113696',0,NULL,NULL,'2076-12-20 20:48:14.107223',NULL,NULL,NULL,0,0,NULL,NULL);
/*!40000 ALTER TABLE `renewals_outbox` ENABLE KEYS */;
/*!40101 SET @saved_cs_client     = @@character_set_client */;
/*!40101 SET character_set_client = utf8mb4 */;
CREATE TABLE `seaql_migrations` (
  `version` varchar(255) NOT NULL,
  `applied_at` bigint(20) NOT NULL,
  PRIMARY KEY (`version`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_general_ci;
/*!40101 SET character_set_client = @saved_cs_client */;

/*!40000 ALTER TABLE `seaql_migrations` DISABLE KEYS */;
INSERT INTO `seaql_migrations` VALUES ('fines',1798922891);
INSERT INTO `seaql_migrations` VALUES ('holds',1798922892);
INSERT INTO `seaql_migrations` VALUES ('renewals',1798922894);
INSERT INTO `seaql_migrations` VALUES ('shipping',1798922889);
INSERT INTO `seaql_migrations` VALUES ('tables',1798922885);
/*!40000 ALTER TABLE `seaql_migrations` ENABLE KEYS */;
/*!40101 SET @saved_cs_client     = @@character_set_client */;
/*!40101 SET character_set_client = utf8mb4 */;
CREATE TABLE `shipping_outbox` (
  `sequence` bigint(20) NOT NULL AUTO_INCREMENT,
  `id` binary(16) NOT NULL,
  `topic` varchar(255) CHARACTER SET utf8mb4 COLLATE utf8mb4_nopad_bin NOT NULL,
  `payload` longtext NOT NULL,
  `headers` longtext NOT NULL,
  `ordering_key` varchar(255) CHARACTER SET utf8mb4 COLLATE utf8mb4_nopad_bin DEFAULT NULL,
  `idempotency_key` varchar(255) CHARACTER SET utf8mb4 COLLATE utf8mb4_nopad_bin DEFAULT NULL,
  `created_at` datetime(6) NOT NULL DEFAULT utc_timestamp(6),
  `attempts` int(11) NOT NULL DEFAULT 0,
  `max_attempts` int(11) DEFAULT NULL,
  `last_error` text DEFAULT NULL,
  `next_attempt_at` datetime(6) DEFAULT NULL,
  `lease_until` datetime(6) DEFAULT NULL,
  `leased_by` varchar(255) DEFAULT NULL,
  `lease_token` binary(16) DEFAULT NULL,
  `claims` int(11) NOT NULL DEFAULT 0,
  `releases_key` tinyint(1) NOT NULL DEFAULT 0,
  `published_at` datetime(6) DEFAULT NULL,
  `dead_lettered_at` datetime(6) DEFAULT NULL,
  PRIMARY KEY (`sequence`),
  UNIQUE KEY `shipping_outbox_id` (`id`),
  UNIQUE KEY `shipping_outbox_idempotency_key` (`idempotency_key`),
  KEY `shipping_outbox_topic` (`topic`,`sequence`),
  KEY `shipping_outbox_pending` (`published_at`,`dead_lettered_at`,`next_attempt_at`,`sequence`),
  KEY `shipping_outbox_lane` (`ordering_key`,`published_at`,`sequence`)
) ENGINE=InnoDB AUTO_INCREMENT=9 DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_general_ci;
/*!40101 SET character_set_client = @saved_cs_client */;

/*!40000 ALTER TABLE `shipping_outbox` DISABLE KEYS */;
INSERT INTO `shipping_outbox` VALUES (2,0x01A2D828EC0771C7A4D356666FCF9156,'library.parcel.updated','{\"model\":\"library.Parcel\",\"operation\":\"update\",\"pk\":1,\"changed\":[\"status\"],\"before\":{\"id\":1,\"status\":\"packed\"},\"after\":{\"id\":1,\"status\":\"sent\"},\"occurred_at\":\"2027-01-02T20:48:10.247951+00:00\"}','{}','library.Parcel:1',NULL,'2027-01-02 20:48:10.258716',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-02 20:48:10.393844',NULL);
INSERT INTO `shipping_outbox` VALUES (3,0x01A2D828EC22768783816D038768B6B8,'label','1','{}','a',NULL,'2027-01-02 20:48:10.276272',0,1,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-02 20:48:10.393844',NULL);
INSERT INTO `shipping_outbox` VALUES (4,0x01A2D828EC2F7666A9FFF97A77FD76C9,'label','2','{}','a',NULL,'2027-01-02 20:48:10.297981',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-02 20:48:10.393844',NULL);
INSERT INTO `shipping_outbox` VALUES (5,0x01A2D828EC4D7315BAD92FBEE59DCD7D,'label','3','{}','b',NULL,'2027-01-02 20:48:10.319172',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-02 20:48:10.393844',NULL);
INSERT INTO `shipping_outbox` VALUES (6,0x01A2D828EC6176C3929C4F72F9B7C875,'sms','1','{}','c',NULL,'2027-01-02 20:48:10.338152',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-02 20:48:10.393844',NULL);
INSERT INTO `shipping_outbox` VALUES (7,0x01A2D828EC6571BD91115F564EF889EC,'sms','2','{}','c',NULL,'2027-01-02 20:48:10.347623',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-02 20:48:10.393844',NULL);
INSERT INTO `shipping_outbox` VALUES (8,0x01A2D828EF1D727DAF670D4D0966C814,'label','4','{}','d',NULL,'2027-01-02 20:48:11.040752',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
/*!40000 ALTER TABLE `shipping_outbox` ENABLE KEYS */;
/*!40103 SET TIME_ZONE=@OLD_TIME_ZONE */;

/*!40101 SET SQL_MODE=@OLD_SQL_MODE */;
/*!40014 SET FOREIGN_KEY_CHECKS=@OLD_FOREIGN_KEY_CHECKS */;
/*!40014 SET UNIQUE_CHECKS=@OLD_UNIQUE_CHECKS */;
/*!40101 SET CHARACTER_SET_CLIENT=@OLD_CHARACTER_SET_CLIENT */;
/*!40101 SET CHARACTER_SET_RESULTS=@OLD_CHARACTER_SET_RESULTS */;
/*!40101 SET COLLATION_CONNECTION=@OLD_COLLATION_CONNECTION */;
/*!40111 SET SQL_NOTES=@OLD_SQL_NOTES */;

