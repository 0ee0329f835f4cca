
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
) ENGINE=InnoDB AUTO_INCREMENT=4 DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_general_ci;
/*!40101 SET character_set_client = @saved_cs_client */;

/*!40000 ALTER TABLE `billing_outbox` DISABLE KEYS */;
INSERT INTO `billing_outbox` VALUES (1,0x01A2C3D0604272B6A62C5150604A2D70,'invoice','1','{}','acme','1','2026-12-29 21:59:02.985993',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2026-12-29 21:59:03.024350',NULL,'acme',NULL);
INSERT INTO `billing_outbox` VALUES (2,0x01A2C3D0604E7233A60BB9EAF1D7D0B6,'invoice','1','{}','Acme','1','2026-12-29 21:59:02.992251',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL,'Acme','yes');
INSERT INTO `billing_outbox` VALUES (3,0x01A2C3D0607377B8B0A4287C0E8CED95,'invoice','2','{}','acme','2','2026-12-29 21:59:03.028391',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL,'acme',NULL);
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
INSERT INTO `fines_outbox` VALUES (1,0x01A2C3D0668076DC894DB02BB0DBCDBB,'notice','1','{}','a',NULL,'2026-12-29 21:59:04.578303',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,1,'2026-12-29 21:59:04.614553',NULL);
INSERT INTO `fines_outbox` VALUES (3,0x01A2C3D066EA75F39DB8FF5C174B96BE,'receipt','3','{}','b',NULL,'2026-12-29 21:59:04.683583',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2026-12-29 21:59:04.697259',NULL);
INSERT INTO `fines_outbox` VALUES (4,0x01A2C3D066ED76A2A4F84F5BF45A5752,'reminder','4','{}','c',NULL,'2026-12-29 21:59:04.686684',0,NULL,NULL,'2100-01-01 00:00:00.000000',NULL,'hare:dispatched',NULL,0,0,'2026-12-29 21:59:04.697259',NULL);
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
INSERT INTO `hare_attempt` VALUES (0x01A2C3D05FE87323A5DB832D8A83631C,0x01A2C3D05FC4737BA0FA811FFB44598F,1,'2026-12-29 21:59:02.888956','vm:14440:1f7cdd3a','the receiver\'s answer: 422');
INSERT INTO `hare_attempt` VALUES (0x01A2C3D05FE87323A5DB832E581CDAFB,0x01A2C3D05FC77136BAEF229A742164FE,1,'2026-12-29 21:59:02.888956','vm:14440:1f7cdd3a','the receiver\'s answer: 422');
INSERT INTO `hare_attempt` VALUES (0x01A2C3D0603A720FAE94A47D3DFC854D,0x01A2C3D05FCA76F6BB53D374240C5877,1,'2026-12-29 21:59:02.971225','vm:14440:35cc4559','the receiver\'s answer: 422');
INSERT INTO `hare_attempt` VALUES (0x01A2C3D065F176238422948F3B59E479,0x01A2C3D0659074F7987002CD083EB473,1,'2026-12-29 21:59:04.433721','hare:subscription:1841747501269865402:vm:14440:4e4aa955','no such address');
INSERT INTO `hare_attempt` VALUES (0x01A2C3D065F1762384229490D6D0939B,0x01A2C3D065A1770786CD92DECB5E5708,1,'2026-12-29 21:59:04.433721','hare:subscription:1841747501269865402:vm:14440:4e4aa955','no such address');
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
INSERT INTO `hare_delivery` VALUES (1,1841747501635590223,0x01A2C3D0668076DC894DB02BB0DBCDBB,'notice','a','2026-12-29 21:59:04.578303',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_delivery` VALUES (1,1841747501644591025,0x01A2C3D0668076DC894DB02BB0DBCDBB,'notice','a','2026-12-29 21:59:04.578303',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2026-12-29 21:59:04.640392',NULL);
INSERT INTO `hare_delivery` VALUES (2,1841747501269865404,0x01A2C3D0658D74C5BE0D53FEE05AC148,'library.parcel.updated','library.Parcel:1','2026-12-29 21:59:04.334729',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2026-12-29 21:59:04.407742',NULL);
INSERT INTO `hare_delivery` VALUES (3,1841747501269865402,0x01A2C3D0659074F7987002CD083EB473,'label','a','2026-12-29 21:59:04.337608',1,1,'no such address',NULL,NULL,NULL,NULL,0,0,NULL,'2026-12-29 21:59:04.426012');
INSERT INTO `hare_delivery` VALUES (3,1841747501269865404,0x01A2C3D0659074F7987002CD083EB473,'label','a','2026-12-29 21:59:04.337608',0,1,NULL,NULL,NULL,NULL,NULL,0,0,'2026-12-29 21:59:04.407742',NULL);
INSERT INTO `hare_delivery` VALUES (3,1841747501644591025,0x01A2C3D066EA75F39DB8FF5C174B96BE,'receipt','b','2026-12-29 21:59:04.683583',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2026-12-29 21:59:04.712533',NULL);
INSERT INTO `hare_delivery` VALUES (4,1841747501269865402,0x01A2C3D065997151BEAA30664BE31DEE,'label','a','2026-12-29 21:59:04.350183',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_delivery` VALUES (4,1841747501269865404,0x01A2C3D065997151BEAA30664BE31DEE,'label','a','2026-12-29 21:59:04.350183',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2026-12-29 21:59:04.407742',NULL);
INSERT INTO `hare_delivery` VALUES (4,1841747501635590223,0x01A2C3D066ED76A2A4F84F5BF45A5752,'reminder','c','2026-12-29 21:59:04.686684',0,NULL,NULL,'2100-01-01 00:00:00.000000',NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_delivery` VALUES (5,1841747501269865402,0x01A2C3D065A1770786CD92DECB5E5708,'label','b','2026-12-29 21:59:04.354405',1,NULL,'no such address','2026-12-29 22:00:10.128809',NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_delivery` VALUES (5,1841747501269865404,0x01A2C3D065A1770786CD92DECB5E5708,'label','b','2026-12-29 21:59:04.354405',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2026-12-29 21:59:04.407742',NULL);
INSERT INTO `hare_delivery` VALUES (6,1841747501269865403,0x01A2C3D065A977AB8E975B139D493962,'sms','c','2026-12-29 21:59:04.362514',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2026-12-29 21:59:04.424712',NULL);
INSERT INTO `hare_delivery` VALUES (7,1841747501269865403,0x01A2C3D065AE74A09AC55D523AAE3DA7,'sms','c','2026-12-29 21:59:04.366935',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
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
) ENGINE=InnoDB AUTO_INCREMENT=7 DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_general_ci;
/*!40101 SET character_set_client = @saved_cs_client */;

/*!40000 ALTER TABLE `hare_history` DISABLE KEYS */;
INSERT INTO `hare_history` VALUES (1,0x01A2C3D0609C700A85878DDA573040B2,'library.reader.snapshot','{\"model\":\"library.Reader\",\"operation\":\"snapshot\",\"pk\":1,\"changed\":null,\"before\":null,\"after\":{\"id\":1,\"name\":\"Zoe\"},\"occurred_at\":\"2026-12-29T21:59:03.068093+00:00\"}','{}','library.Reader:1',NULL,'2026-12-29 21:59:03.069464',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_history` VALUES (2,0x01A2C3D060A572D788C96DDBBDB76D8B,'library.reader.updated','{\"model\":\"library.Reader\",\"operation\":\"update\",\"pk\":1,\"changed\":[\"name\"],\"before\":{\"id\":1,\"name\":\"Zoe\"},\"after\":{\"id\":1,\"name\":\"Zoë\"},\"occurred_at\":\"2026-12-29T21:59:03.077258+00:00\"}','{\"user\":\"ada\"}','library.Reader:1',NULL,'2026-12-29 21:59:03.078305',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_history` VALUES (3,0x01A2C3D060B271368B4FD678448117AD,'library.reader.inserted','{\"model\":\"library.Reader\",\"operation\":\"insert\",\"pk\":2,\"changed\":null,\"before\":null,\"after\":{\"id\":2,\"name\":\"Max\"},\"occurred_at\":\"2026-12-29T21:59:03.090081+00:00\"}','{}','library.Reader:2',NULL,'2026-12-29 21:59:03.090569',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_history` VALUES (4,0x01A2C3D060B876FF81AE3569C2717F72,'library.reader.deleted','{\"model\":\"library.Reader\",\"operation\":\"delete\",\"pk\":2,\"changed\":null,\"before\":{\"id\":2,\"name\":\"Max\"},\"after\":null,\"occurred_at\":\"2026-12-29T21:59:03.096642+00:00\"}','{}','library.Reader:2',NULL,'2026-12-29 21:59:03.096865',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_history` VALUES (5,0x01A2C3D060BD7787A369C3D3A2E8DA90,'library.reader.inserted','{\"changed\":null,\"model\":\"library.Reader\",\"occurred_at\":\"2026-12-29T21:59:03.101164+00:00\",\"operation\":\"insert\",\"pk\":3}','{}','library.Reader:3',NULL,'2026-12-29 21:59:03.101482',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_history` VALUES (6,0x01A2C3D060C170E083F5C06F47F28691,'library.reader.deleted','{\"changed\":null,\"model\":\"library.Reader\",\"occurred_at\":\"2026-12-29T21:59:03.105870+00:00\",\"operation\":\"delete\",\"pk\":3}','{}','library.Reader:3',NULL,'2026-12-29 21:59:03.106116',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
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
INSERT INTO `hare_horizon` VALUES ('fines_outbox','receipt','2026-12-29 21:59:04.586008');
INSERT INTO `hare_horizon` VALUES ('shipping_outbox','library.parcel.inserted','2026-12-29 21:59:04.215043');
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
INSERT INTO `hare_inbox` VALUES ('billing','0190163d-8694-739b-aea5-966c26f8ad91','2026-12-29 21:59:03.031969');
INSERT INTO `hare_inbox` VALUES ('mail','0190163d-8694-739b-aea5-966c26f8ad91','2026-12-29 21:59:03.037737');
/*!40000 ALTER TABLE `hare_inbox` ENABLE KEYS */;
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
INSERT INTO `hare_operation` VALUES (0x01A2C3D060D17617AD2C8559C3618741,'hare_test_released.hare_outbox','replay','paid','vm:14440:8439c673',NULL,NULL,'2026-12-29 21:59:03.122209','2026-12-29 22:00:04.131774','2026-12-29 21:59:04.134425',NULL);
INSERT INTO `hare_operation` VALUES (0x01A2C3D064CB7305B41129631227DEE7,'hare_test_released.hare_outbox','pause','later','ada',NULL,NULL,'2026-12-29 21:59:04.139577',NULL,'2026-12-29 21:59:04.148222','ada');
INSERT INTO `hare_operation` VALUES (0x01A2C3D064DE7170B8BDC220E7915B3D,'hare_test_released.hare_outbox','pause','mail.*','ada','the provider is down',NULL,'2026-12-29 21:59:04.158751',NULL,NULL,NULL);
INSERT INTO `hare_operation` VALUES (0x01A2C3D064E276C9A81C6D56422C07C2,'hare_test_released.hare_outbox','pause','sms','ada',NULL,NULL,'2026-12-29 21:59:04.162759','2076-12-16 21:59:04.162759',NULL,NULL);
INSERT INTO `hare_operation` VALUES (0x01A2C3D066297714A650F7681BD676F9,'hare_test_released.shipping_outbox#1841747501269865404','pause','label','ada','moving',NULL,'2026-12-29 21:59:04.490312',NULL,NULL,NULL);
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
INSERT INTO `hare_outbox` VALUES (1,0x01A2C3D05FA077AD9EF0E09ED7900D5A,'library.loan.inserted','{\"model\":\"library.Loan\",\"operation\":\"insert\",\"pk\":1,\"changed\":null,\"before\":null,\"after\":{\"id\":1,\"status\":\"open\"},\"occurred_at\":\"2026-12-29T21:59:02.816649+00:00\"}','{}','library.Loan:1',NULL,'2026-12-29 21:59:02.817439',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2026-12-29 21:59:02.841634',NULL);
INSERT INTO `hare_outbox` VALUES (2,0x01A2C3D05FA27566B7CFEE31E4AEC165,'paid','{\"number\":1,\"text\":\"Zoë\'s \\\"tea\\\" \\\\ 茶\"}','{}',NULL,'invoice:1','2026-12-29 21:59:02.820496',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2026-12-29 21:59:02.841634',NULL);
INSERT INTO `hare_outbox` VALUES (3,0x01A2C3D05FC376868B18274D559284AD,'library.loan.updated','{\"model\":\"library.Loan\",\"operation\":\"update\",\"pk\":1,\"changed\":[\"status\"],\"before\":{\"id\":1,\"status\":\"open\"},\"after\":{\"id\":1,\"status\":\"returned\"},\"occurred_at\":\"2026-12-29T21:59:02.851121+00:00\"}','{}','library.Loan:1',NULL,'2026-12-29 21:59:02.851580',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_outbox` VALUES (4,0x01A2C3D05FC4737BA0FA811FFB44598F,'blocking','{\"number\":1,\"text\":\"Zoë\'s \\\"tea\\\" \\\\ 茶\"}','{}','blocking',NULL,'2026-12-29 21:59:02.853565',1,1,'the receiver\'s answer: 422',NULL,NULL,NULL,NULL,0,0,NULL,'2026-12-29 21:59:02.884354');
INSERT INTO `hare_outbox` VALUES (5,0x01A2C3D05FC77136BAEF229A742164FE,'skipped','{\"number\":1,\"text\":\"Zoë\'s \\\"tea\\\" \\\\ 茶\"}','{}','skipped',NULL,'2026-12-29 21:59:02.856724',1,1,'the receiver\'s answer: 422',NULL,NULL,NULL,NULL,0,1,NULL,'2026-12-29 21:59:02.884354');
INSERT INTO `hare_outbox` VALUES (6,0x01A2C3D05FCA76F6BB53D374240C5877,'retried','{\"number\":1,\"text\":\"Zoë\'s \\\"tea\\\" \\\\ 茶\"}','{}','retried',NULL,'2026-12-29 21:59:02.859473',1,NULL,'the receiver\'s answer: 422','2026-12-29 22:00:02.968467',NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_outbox` VALUES (7,0x01A2C3D05FCD776F91402811F09BD8A5,'blocking','{\"number\":2,\"text\":\"Zoë\'s \\\"tea\\\" \\\\ 茶\"}','{}','blocking',NULL,'2026-12-29 21:59:02.861566',0,1,NULL,'9999-01-01 00:00:00.000001',NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_outbox` VALUES (8,0x01A2C3D05FCE7539AC525B04D5A4B56D,'skipped','{\"number\":2,\"text\":\"Zoë\'s \\\"tea\\\" \\\\ 茶\"}','{}','skipped',NULL,'2026-12-29 21:59:02.863215',0,2,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_outbox` VALUES (9,0x01A2C3D05FD076C9A933DE82DD15585A,'retried','{\"number\":2,\"text\":\"Zoë\'s \\\"tea\\\" \\\\ 茶\"}','{}','retried',NULL,'2026-12-29 21:59:02.865069',0,NULL,NULL,'9999-01-01 00:00:00.000001',NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_outbox` VALUES (307,0x01A2C3D0608172C898AAC4F3F14FC928,'later','{\"number\":1,\"text\":\"Zoë\'s \\\"tea\\\" \\\\ 茶\"}','{}',NULL,NULL,'2026-12-29 21:59:03.042798',0,NULL,NULL,'2200-01-01 00:00:00.000000',NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_outbox` VALUES (308,0x01A2C3D06086730FB92B5C34E82E4123,'paid','{\"number\":2,\"text\":\"Zoë\'s \\\"tea\\\" \\\\ 茶\"}','{\"tenant\":\"acme\"}',NULL,'invoice:2','2026-12-29 21:59:03.047967',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_outbox` VALUES (309,0x01A2C3D06727700F9B908F97711F1BDB,'leased','{\"number\":1,\"text\":\"Zoë\'s \\\"tea\\\" \\\\ 茶\"}','{}','leased',NULL,'2026-12-29 21:59:04.743656',0,NULL,NULL,NULL,'2026-12-29 21:59:14.758302','released',0x01A2C3D0673171CAADE47805EE35E582,1,0,NULL,NULL);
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
INSERT INTO `hare_rate_limit` VALUES ('sms',1798581544423045);
/*!40000 ALTER TABLE `hare_rate_limit` ENABLE KEYS */;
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
) ENGINE=InnoDB AUTO_INCREMENT=1841747501807426279 DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_general_ci;
/*!40101 SET character_set_client = @saved_cs_client */;

/*!40000 ALTER TABLE `hare_subscription` DISABLE KEYS */;
INSERT INTO `hare_subscription` VALUES (1841747501269865402,'shipping_outbox','courier','[\"label\"]',429132746253,'2026-12-29 21:59:04.209484','2026-12-29 21:59:04.471096','now',1,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1841747501269865403,'shipping_outbox','sms','[\"sms\"]',327027349280,'2026-12-29 21:59:04.209484','2026-12-29 21:59:04.471096','now',1,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1841747501269865404,'shipping_outbox','tracking','[\"library.parcel.*\",\"label\"]',43710860527,'2026-12-29 21:59:04.209484','2026-12-29 21:59:04.471096','now',1,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1841747501575714286,'shipping_outbox','archive','[\"sms\"]',834586355440,'2026-12-29 21:59:04.508138',NULL,'retained',0,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1841747501635590223,'fines_outbox','email','[\"notice\",\"reminder\"]',935973457761,'2026-12-29 21:59:04.566676',NULL,'now',1,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1841747501803006031,'fines_outbox#names','mail','[]',1841747501635590223,'2026-12-29 21:59:04.730563',NULL,'former_name',1,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1841747501807426278,'fines_outbox#changes','1841747501644591025','[]',1798581544733789,'2026-12-29 21:59:04.736358',NULL,'change',1,NULL,NULL,NULL);
/*!40000 ALTER TABLE `hare_subscription` ENABLE KEYS */;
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
CREATE TABLE `seaql_migrations` (
  `version` varchar(255) NOT NULL,
  `applied_at` bigint(20) NOT NULL,
  PRIMARY KEY (`version`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_general_ci;
/*!40101 SET character_set_client = @saved_cs_client */;

/*!40000 ALTER TABLE `seaql_migrations` DISABLE KEYS */;
INSERT INTO `seaql_migrations` VALUES ('fines',1798581544);
INSERT INTO `seaql_migrations` VALUES ('m20261201_000001_hare_create_outbox',1798581542);
INSERT INTO `seaql_migrations` VALUES ('m20261201_000002_hare_create_inbox',1798581542);
INSERT INTO `seaql_migrations` VALUES ('m20261221_000001_hare_leave_room',1798581542);
INSERT INTO `seaql_migrations` VALUES ('m20261222_000001_hare_index_previous',1798581542);
INSERT INTO `seaql_migrations` VALUES ('m20261222_000002_hare_create_operation',1798581542);
INSERT INTO `seaql_migrations` VALUES ('m20261222_000003_hare_create_history',1798581542);
INSERT INTO `seaql_migrations` VALUES ('m20261222_000004_hare_create_attempt',1798581542);
INSERT INTO `seaql_migrations` VALUES ('m20261222_000005_hare_drop_topic_index',1798581542);
INSERT INTO `seaql_migrations` VALUES ('m20261226_000001_hare_create_horizon',1798581542);
INSERT INTO `seaql_migrations` VALUES ('m20261226_000002_hare_create_history_horizon',1798581542);
INSERT INTO `seaql_migrations` VALUES ('m20261227_000001_hare_create_rate_limit',1798581544);
INSERT INTO `seaql_migrations` VALUES ('m20261227_000002_hare_create_subscription',1798581544);
INSERT INTO `seaql_migrations` VALUES ('shipping',1798581544);
INSERT INTO `seaql_migrations` VALUES ('tables',1798581542);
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
INSERT INTO `shipping_outbox` VALUES (2,0x01A2C3D0658D74C5BE0D53FEE05AC148,'library.parcel.updated','{\"model\":\"library.Parcel\",\"operation\":\"update\",\"pk\":1,\"changed\":[\"status\"],\"before\":{\"id\":1,\"status\":\"packed\"},\"after\":{\"id\":1,\"status\":\"sent\"},\"occurred_at\":\"2026-12-29T21:59:04.333341+00:00\"}','{}','library.Parcel:1',NULL,'2026-12-29 21:59:04.334729',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2026-12-29 21:59:04.381388',NULL);
INSERT INTO `shipping_outbox` VALUES (3,0x01A2C3D0659074F7987002CD083EB473,'label','1','{}','a',NULL,'2026-12-29 21:59:04.337608',0,1,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2026-12-29 21:59:04.381388',NULL);
INSERT INTO `shipping_outbox` VALUES (4,0x01A2C3D065997151BEAA30664BE31DEE,'label','2','{}','a',NULL,'2026-12-29 21:59:04.350183',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2026-12-29 21:59:04.381388',NULL);
INSERT INTO `shipping_outbox` VALUES (5,0x01A2C3D065A1770786CD92DECB5E5708,'label','3','{}','b',NULL,'2026-12-29 21:59:04.354405',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2026-12-29 21:59:04.381388',NULL);
INSERT INTO `shipping_outbox` VALUES (6,0x01A2C3D065A977AB8E975B139D493962,'sms','1','{}','c',NULL,'2026-12-29 21:59:04.362514',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2026-12-29 21:59:04.381388',NULL);
INSERT INTO `shipping_outbox` VALUES (7,0x01A2C3D065AE74A09AC55D523AAE3DA7,'sms','2','{}','c',NULL,'2026-12-29 21:59:04.366935',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2026-12-29 21:59:04.381388',NULL);
INSERT INTO `shipping_outbox` VALUES (8,0x01A2C3D06646761095DC5D336B289510,'label','4','{}','d',NULL,'2026-12-29 21:59:04.519405',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
/*!40000 ALTER TABLE `shipping_outbox` ENABLE KEYS */;
/*!40103 SET TIME_ZONE=@OLD_TIME_ZONE */;

/*!40101 SET SQL_MODE=@OLD_SQL_MODE */;
/*!40014 SET FOREIGN_KEY_CHECKS=@OLD_FOREIGN_KEY_CHECKS */;
/*!40014 SET UNIQUE_CHECKS=@OLD_UNIQUE_CHECKS */;
/*!40101 SET CHARACTER_SET_CLIENT=@OLD_CHARACTER_SET_CLIENT */;
/*!40101 SET CHARACTER_SET_RESULTS=@OLD_CHARACTER_SET_RESULTS */;
/*!40101 SET COLLATION_CONNECTION=@OLD_COLLATION_CONNECTION */;
/*!40111 SET SQL_NOTES=@OLD_SQL_NOTES */;

