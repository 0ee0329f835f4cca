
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
INSERT INTO `billing_outbox` VALUES (1,0x01A2E1790EB0706DB13CBE99C1B5D374,'invoice','1','{}','acme','1','2027-01-04 16:12:16.945402',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-04 16:12:16.960434',NULL,'acme',NULL);
INSERT INTO `billing_outbox` VALUES (2,0x01A2E1790EB27671B9758BFB96FFB91A,'invoice','1','{}','Acme','1','2027-01-04 16:12:16.947585',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL,'Acme','yes');
INSERT INTO `billing_outbox` VALUES (3,0x01A2E1790EC170CC8CB9040DF5F401C4,'invoice','2','{}','acme','2','2027-01-04 16:12:16.962499',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL,'acme',NULL);
INSERT INTO `billing_outbox` VALUES (4,0x01A2E179147570E1A3E977C2853EA1FA,'overdue','1','{\"hare-not-before-ms\":\"4102444800000\"}',NULL,NULL,'2027-01-04 16:12:18.422803',0,NULL,NULL,'2100-01-01 00:00:00.000000',NULL,NULL,NULL,0,0,NULL,NULL,'acme',NULL);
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
INSERT INTO `fines_outbox` VALUES (1,0x01A2E179138970A38DB3A2A15D725E97,'notice','1','{}','a',NULL,'2027-01-04 16:12:18.186225',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,1,'2027-01-04 16:12:18.197440',NULL);
INSERT INTO `fines_outbox` VALUES (3,0x01A2E17913AC7697B1E417BBAE3BBE27,'receipt','3','{}','b',NULL,'2027-01-04 16:12:18.221218',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-04 16:12:18.228503',NULL);
INSERT INTO `fines_outbox` VALUES (4,0x01A2E17913AE708B9EBD0CC63DB7908B,'reminder','4','{\"hare-not-before-ms\":\"4102444800000\"}','c',NULL,'2027-01-04 16:12:18.222953',0,NULL,NULL,'2100-01-01 00:00:00.000000',NULL,'hare:dispatched',NULL,0,0,'2027-01-04 16:12:18.228503',NULL);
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
INSERT INTO `hare_attempt` VALUES (0x01A2E1790E7476149E600B0245023C4F,0x01A2E1790E5D75E2B7AB54157E1D987D,1,'2027-01-04 16:12:16.884641','vm:10668:05345af6','the receiver\'s answer: 422');
INSERT INTO `hare_attempt` VALUES (0x01A2E1790E7476149E600B0387B5EDC4,0x01A2E1790E5F74E8A9EC9118749956CC,1,'2027-01-04 16:12:16.884641','vm:10668:05345af6','the receiver\'s answer: 422');
INSERT INTO `hare_attempt` VALUES (0x01A2E1790EAB70ADA01BED1D5B5999A7,0x01A2E1790E6075D28FDD91118AC39172,1,'2027-01-04 16:12:16.939473','vm:10668:60da8bb3','the receiver\'s answer: 422');
INSERT INTO `hare_attempt` VALUES (0x01A2E1791346707E9D9AF98202139516,0x01A2E17913237014AA0BFA091EAF3997,1,'2027-01-04 16:12:18.118648','hare:subscription:1842257037350073940:vm:10668:92fbd4bf','no such address');
INSERT INTO `hare_attempt` VALUES (0x01A2E1791346707E9D9AF9830C0BE635,0x01A2E17913267790988C3AE915586209,1,'2027-01-04 16:12:18.118648','hare:subscription:1842257037350073940:vm:10668:92fbd4bf','no such address');
INSERT INTO `hare_attempt` VALUES (0x01A2E179154F750CAA93F74F973410B0,0x01A2E179153B750C954E6D7E41435FDA,1,'2027-01-04 16:12:18.639955','hare:subscription:1842257037939361450:vm:10668:5095cfe3','out of paper');
INSERT INTO `hare_attempt` VALUES (0x01A2E179157871A3929AE6BE264C201A,0x01A2E17915637764A7D21F7A96080B68,1,'2027-01-04 16:12:18.681280','hare:subscription:1842257037978438823:vm:10668:d42cd028','the mailbox is full');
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
INSERT INTO `hare_delivery` VALUES (1,1842257037485706856,0x01A2E179138970A38DB3A2A15D725E97,'notice','a','2027-01-04 16:12:18.186225',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_delivery` VALUES (1,1842257037494981858,0x01A2E179138970A38DB3A2A15D725E97,'notice','a','2027-01-04 16:12:18.186225',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-04 16:12:18.209710',NULL);
INSERT INTO `hare_delivery` VALUES (1,1842257037595237167,0x01A2E17913EF72DAAF9426C792D4756F,'library.hold.inserted','library.Hold:1','2027-01-04 16:12:18.287871',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-04 16:12:18.314345',NULL);
INSERT INTO `hare_delivery` VALUES (1,1842257037939361450,0x01A2E179153B750C954E6D7E41435FDA,'letter',NULL,'2027-01-04 16:12:18.619856',1,1,'out of paper',NULL,NULL,NULL,NULL,0,0,NULL,'2027-01-04 16:12:18.637890');
INSERT INTO `hare_delivery` VALUES (2,1842257037350073942,0x01A2E1791322776A9169EA40ECD8206E,'library.parcel.updated','library.Parcel:1','2027-01-04 16:12:18.082626',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-04 16:12:18.107728',NULL);
INSERT INTO `hare_delivery` VALUES (2,1842257037595237167,0x01A2E1791407706F8CFB18A1AB4FF91F,'library.hold.updated','library.Hold:1','2027-01-04 16:12:18.311650',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-04 16:12:18.327654',NULL);
INSERT INTO `hare_delivery` VALUES (2,1842257037930648344,0x01A2E179154C75B3B6756E3478584921,'hare.failed.print',NULL,'2027-01-04 16:12:18.638277',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_delivery` VALUES (3,1842257037350073940,0x01A2E17913237014AA0BFA091EAF3997,'label','a','2027-01-04 16:12:18.083752',1,1,'no such address',NULL,NULL,NULL,NULL,0,0,NULL,'2027-01-04 16:12:18.116469');
INSERT INTO `hare_delivery` VALUES (3,1842257037350073942,0x01A2E17913237014AA0BFA091EAF3997,'label','a','2027-01-04 16:12:18.083752',0,1,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-04 16:12:18.107728',NULL);
INSERT INTO `hare_delivery` VALUES (3,1842257037494981858,0x01A2E17913AC7697B1E417BBAE3BBE27,'receipt','b','2027-01-04 16:12:18.221218',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-04 16:12:18.235667',NULL);
INSERT INTO `hare_delivery` VALUES (3,1842257037595237165,0x01A2E1791408759883AC5D0D562FCB82,'notice',NULL,'2027-01-04 16:12:18.312357',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-04 16:12:18.332568',NULL);
INSERT INTO `hare_delivery` VALUES (3,1842257037978438823,0x01A2E17915637764A7D21F7A96080B68,'reminder',NULL,'2027-01-04 16:12:18.660461',1,NULL,'the mailbox is full','2027-01-04 17:09:35.584022',NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_delivery` VALUES (4,1842257037350073940,0x01A2E1791325757EAA0DF8001A773532,'label','a','2027-01-04 16:12:18.085583',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_delivery` VALUES (4,1842257037350073942,0x01A2E1791325757EAA0DF8001A773532,'label','a','2027-01-04 16:12:18.085583',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-04 16:12:18.107728',NULL);
INSERT INTO `hare_delivery` VALUES (4,1842257037485706856,0x01A2E17913AE708B9EBD0CC63DB7908B,'reminder','c','2027-01-04 16:12:18.222953',0,NULL,NULL,'2100-01-01 00:00:00.000000',NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_delivery` VALUES (4,1842257037978438823,0x01A2E1791573742EADC287739DE3A107,'reminder',NULL,'2027-01-04 16:12:18.677283',0,NULL,NULL,'2020-01-01 00:00:00.000000',NULL,NULL,NULL,0,0,'2027-01-04 16:12:18.695209',NULL);
INSERT INTO `hare_delivery` VALUES (5,1842257037350073940,0x01A2E17913267790988C3AE915586209,'label','b','2027-01-04 16:12:18.087210',1,NULL,'no such address','2027-01-04 16:13:14.125105',NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_delivery` VALUES (5,1842257037350073942,0x01A2E17913267790988C3AE915586209,'label','b','2027-01-04 16:12:18.087210',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-04 16:12:18.107728',NULL);
INSERT INTO `hare_delivery` VALUES (5,1842257037978438823,0x01A2E179158277C1925BCA23AF3BB912,'reminder',NULL,'2027-01-04 16:12:18.693326',0,NULL,NULL,'2100-01-01 00:00:00.000000',NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_delivery` VALUES (6,1842257037350073941,0x01A2E179132871BFB2AD639DBB3EB616,'sms','c','2027-01-04 16:12:18.088360',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-04 16:12:18.121208',NULL);
INSERT INTO `hare_delivery` VALUES (7,1842257037350073941,0x01A2E179132972D1A644B680C8873FAC,'sms','c','2027-01-04 16:12:18.089590',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_delivery` VALUES (11,1842257037595237166,0x01A2E1791445747CAA328558489AD2BC,'reminder',NULL,'2027-01-04 16:12:18.375471',0,NULL,NULL,'2020-01-01 00:00:00.000000',NULL,NULL,NULL,0,0,'2027-01-04 16:12:18.399134',NULL);
INSERT INTO `hare_delivery` VALUES (12,1842257037595237166,0x01A2E179144872F88988B03E8E0B36CF,'reminder',NULL,'2027-01-04 16:12:18.378418',0,NULL,NULL,'2100-01-01 00:00:00.000000',NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_delivery` VALUES (15,1842257037595237166,0x01A2E1791468700286916B28142B9C6C,'reminder',NULL,'2027-01-04 16:12:18.411027',0,NULL,NULL,'2100-01-01 00:00:00.000000',NULL,NULL,NULL,0,0,NULL,NULL);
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
INSERT INTO `hare_history` VALUES (1,0x01A2E1790ECD7076A65736265ED3EF85,'library.reader.snapshot','{\"model\":\"library.Reader\",\"operation\":\"snapshot\",\"pk\":1,\"changed\":null,\"before\":null,\"after\":{\"id\":1,\"name\":\"Zoe\"},\"occurred_at\":\"2027-01-04T16:12:16.973437+00:00\"}','{}','library.Reader:1',NULL,'2027-01-04 16:12:16.973776',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_history` VALUES (2,0x01A2E1790ED0748BABB7F9B6C4D7AF64,'library.reader.updated','{\"model\":\"library.Reader\",\"operation\":\"update\",\"pk\":1,\"changed\":[\"name\"],\"before\":{\"id\":1,\"name\":\"Zoe\"},\"after\":{\"id\":1,\"name\":\"Zoë\"},\"occurred_at\":\"2027-01-04T16:12:16.976260+00:00\"}','{\"user\":\"ada\"}','library.Reader:1',NULL,'2027-01-04 16:12:16.976569',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_history` VALUES (3,0x01A2E1790ED2760792F77C4AACADCE34,'library.reader.inserted','{\"model\":\"library.Reader\",\"operation\":\"insert\",\"pk\":2,\"changed\":null,\"before\":null,\"after\":{\"id\":2,\"name\":\"Max\"},\"occurred_at\":\"2027-01-04T16:12:16.978465+00:00\"}','{}','library.Reader:2',NULL,'2027-01-04 16:12:16.978584',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_history` VALUES (4,0x01A2E1790ED5743FBA70BBC165E4E7D2,'library.reader.deleted','{\"model\":\"library.Reader\",\"operation\":\"delete\",\"pk\":2,\"changed\":null,\"before\":{\"id\":2,\"name\":\"Max\"},\"after\":null,\"occurred_at\":\"2027-01-04T16:12:16.981554+00:00\"}','{}','library.Reader:2',NULL,'2027-01-04 16:12:16.981669',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_history` VALUES (5,0x01A2E1790ED6721A9F1BECEC70784F65,'library.reader.inserted','{\"changed\":null,\"model\":\"library.Reader\",\"occurred_at\":\"2027-01-04T16:12:16.982924+00:00\",\"operation\":\"insert\",\"pk\":3}','{}','library.Reader:3',NULL,'2027-01-04 16:12:16.983062',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_history` VALUES (6,0x01A2E1790ED876B599A33A65C6172CA1,'library.reader.deleted','{\"changed\":null,\"model\":\"library.Reader\",\"occurred_at\":\"2027-01-04T16:12:16.984558+00:00\",\"operation\":\"delete\",\"pk\":3}','{}','library.Reader:3',NULL,'2027-01-04 16:12:16.984671',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_history` VALUES (7,0x01A2E17913EF72DAAF9426C792D4756F,'library.hold.inserted','{\"model\":\"library.Hold\",\"operation\":\"insert\",\"pk\":1,\"changed\":null,\"before\":null,\"after\":{\"id\":1,\"status\":\"placed\"},\"occurred_at\":\"2027-01-04T16:12:18.287553+00:00\"}','{\"user\":\"ada\"}','library.Hold:1',NULL,'2027-01-04 16:12:18.288239',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_history` VALUES (8,0x01A2E1791407706F8CFB18A1AB4FF91F,'library.hold.updated','{\"model\":\"library.Hold\",\"operation\":\"update\",\"pk\":1,\"changed\":[\"status\"],\"before\":{\"id\":1,\"status\":\"placed\"},\"after\":{\"id\":1,\"status\":\"ready\"},\"occurred_at\":\"2027-01-04T16:12:18.311277+00:00\"}','{\"user\":\"ada\",\"hare-cause-id\":\"01a2e179-13ef-72da-af94-26c792d4756f\",\"hare-cause-depth\":1}','library.Hold:1',NULL,'2027-01-04 16:12:18.311909',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_history` VALUES (9,0x01A2E179142275B488B6C2104FAA766A,'library.patron.inserted','{\"model\":\"library.Patron\",\"operation\":\"insert\",\"pk\":1,\"changed\":null,\"before\":null,\"after\":{\"id\":1,\"name\":\"Max\"},\"occurred_at\":\"2027-01-04T16:12:18.338697+00:00\",\"hare_erased\":[\"email\"]}','{}','library.Patron:1',NULL,'2027-01-04 16:12:18.339159',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_history` VALUES (10,0x01A2E179142576F8879AF9B2A7619EBD,'library.patron.updated','{\"model\":\"library.Patron\",\"operation\":\"update\",\"pk\":1,\"changed\":[\"name\"],\"before\":{\"id\":1,\"name\":\"Max\"},\"after\":{\"id\":1,\"name\":\"Maxine\"},\"occurred_at\":\"2027-01-04T16:12:18.341780+00:00\",\"hare_erased\":[\"email\"]}','{}','library.Patron:1',NULL,'2027-01-04 16:12:18.342313',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_history` VALUES (11,0x01A2E179142877EA9AFC3E293456E1D0,'library.patron.inserted','{\"model\":\"library.Patron\",\"operation\":\"insert\",\"pk\":2,\"changed\":null,\"before\":null,\"after\":{\"id\":2,\"name\":\"Max\"},\"occurred_at\":\"2027-01-04T16:12:18.344373+00:00\",\"hare_erased\":[\"email\"]}','{}','library.Patron:2',NULL,'2027-01-04 16:12:18.344682',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_history` VALUES (12,0x01A2E179142B713B92C0D36701F3820D,'library.patron.updated','{\"model\":\"library.Patron\",\"operation\":\"update\",\"pk\":2,\"changed\":[\"email\"],\"before\":{\"id\":2,\"name\":\"Max\"},\"after\":{\"id\":2,\"name\":\"Max\"},\"occurred_at\":\"2027-01-04T16:12:18.347001+00:00\",\"hare_erased\":[\"email\"]}','{}','library.Patron:2',NULL,'2027-01-04 16:12:18.347348',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_history` VALUES (13,0x01A2E179142C71C5A4347A4F40DB5C18,'library.patron.inserted','{\"model\":\"library.Patron\",\"operation\":\"insert\",\"pk\":3,\"changed\":null,\"before\":null,\"after\":{\"id\":3,\"name\":\"Max\"},\"occurred_at\":\"2027-01-04T16:12:18.348677+00:00\",\"hare_erased\":[\"email\"]}','{}','library.Patron:3',NULL,'2027-01-04 16:12:18.348989',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_history` VALUES (14,0x01A2E179142E720389CC8EF3CA6B8273,'library.patron.deleted','{\"model\":\"library.Patron\",\"operation\":\"delete\",\"pk\":3,\"changed\":null,\"before\":{\"id\":3,\"name\":\"Max\"},\"after\":null,\"occurred_at\":\"2027-01-04T16:12:18.350879+00:00\",\"hare_erased\":[\"email\"]}','{}','library.Patron:3',NULL,'2027-01-04 16:12:18.351183',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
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
INSERT INTO `hare_horizon` VALUES ('fines_outbox','receipt','2027-01-04 16:12:18.187903');
INSERT INTO `hare_horizon` VALUES ('shipping_outbox','library.parcel.inserted','2027-01-04 16:12:18.048832');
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
INSERT INTO `hare_inbox` VALUES ('billing','0190163d-8694-739b-aea5-966c26f8ad91','2027-01-04 16:12:16.964059');
INSERT INTO `hare_inbox` VALUES ('mail','0190163d-8694-739b-aea5-966c26f8ad91','2027-01-04 16:12:16.965236');
INSERT INTO `hare_inbox` VALUES ('prepare','01a2e179-13ef-72da-af94-26c792d4756f','2027-01-04 16:12:18.308401');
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
INSERT INTO `hare_migration` VALUES ('m20261201_000001_hare_create_outbox',1799079138);
INSERT INTO `hare_migration` VALUES ('m20261201_000002_hare_create_inbox',1799079138);
INSERT INTO `hare_migration` VALUES ('m20261221_000001_hare_leave_room',1799079138);
INSERT INTO `hare_migration` VALUES ('m20261222_000001_hare_index_previous',1799079138);
INSERT INTO `hare_migration` VALUES ('m20261222_000002_hare_create_operation',1799079138);
INSERT INTO `hare_migration` VALUES ('m20261222_000003_hare_create_history',1799079138);
INSERT INTO `hare_migration` VALUES ('m20261222_000004_hare_create_attempt',1799079138);
INSERT INTO `hare_migration` VALUES ('m20261222_000005_hare_drop_topic_index',1799079138);
INSERT INTO `hare_migration` VALUES ('m20261226_000001_hare_create_horizon',1799079138);
INSERT INTO `hare_migration` VALUES ('m20261226_000002_hare_create_history_horizon',1799079138);
INSERT INTO `hare_migration` VALUES ('m20261227_000001_hare_create_rate_limit',1799079138);
INSERT INTO `hare_migration` VALUES ('m20261227_000002_hare_create_subscription',1799079138);
INSERT INTO `hare_migration` VALUES ('m20261230_000001_hare_create_schedule',1799079138);
INSERT INTO `hare_migration` VALUES ('m20270101_000001_hare_extend_schedule',1799079138);
INSERT INTO `hare_migration` VALUES ('m20270101_000002_hare_drop_history_lane',1799079138);
INSERT INTO `hare_migration` VALUES ('m20270101_000003_hare_vacuum_outbox',1799079138);
INSERT INTO `hare_migration` VALUES ('m20270101_000004_hare_vacuum_delivery',1799079138);
INSERT INTO `hare_migration` VALUES ('m20270103_000001_hare_add_earlier_causes',1799079138);
INSERT INTO `hare_migration` VALUES ('m20270103_000002_hare_add_pending_copy',1799079138);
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
INSERT INTO `hare_operation` VALUES (0x01A2E1790EE1769EA01F9C93670644FA,'hare_test_released.hare_outbox','replay','paid','vm:10668:d1c1456b',NULL,NULL,'2027-01-04 16:12:16.993800','2027-01-04 16:13:18.000311','2027-01-04 16:12:18.001875',NULL);
INSERT INTO `hare_operation` VALUES (0x01A2E17912D473F8885877349CA4479E,'hare_test_released.hare_outbox','pause','later','ada',NULL,NULL,'2027-01-04 16:12:18.005193',NULL,'2027-01-04 16:12:18.008887','ada');
INSERT INTO `hare_operation` VALUES (0x01A2E17912DB76DD9C2FF83414731C51,'hare_test_released.hare_outbox','pause','mail.*','ada','the provider is down',NULL,'2027-01-04 16:12:18.011495',NULL,NULL,NULL);
INSERT INTO `hare_operation` VALUES (0x01A2E17912DD74038E21B63B2810E380,'hare_test_released.hare_outbox','pause','sms','ada',NULL,NULL,'2027-01-04 16:12:18.014016','2076-12-22 16:12:18.014016',NULL,NULL);
INSERT INTO `hare_operation` VALUES (0x01A2E179135E74CFB11250CD733DA931,'hare_test_released.shipping_outbox#1842257037350073942','pause','label','ada','moving',NULL,'2027-01-04 16:12:18.142970',NULL,NULL,NULL);
INSERT INTO `hare_operation` VALUES (0x01A2E179136876A7B2A80E63B5B53616,'hare_test_released.shipping_outbox','subscription',NULL,'ada','Created the subscription archive with the topics `sms`',0,'2027-01-04 16:12:18.152658',NULL,'2027-01-04 16:12:18.152658',NULL);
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
INSERT INTO `hare_outbox` VALUES (1,0x01A2E1790E4677D7B8D815409518BFC6,'library.loan.inserted','{\"model\":\"library.Loan\",\"operation\":\"insert\",\"pk\":1,\"changed\":null,\"before\":null,\"after\":{\"id\":1,\"status\":\"open\"},\"occurred_at\":\"2027-01-04T16:12:16.838595+00:00\"}','{}','library.Loan:1',NULL,'2027-01-04 16:12:16.839039',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-04 16:12:16.854908',NULL);
INSERT INTO `hare_outbox` VALUES (2,0x01A2E1790E47747F98DBC1DB5386D95F,'paid','{\"number\":1,\"text\":\"Zoë\'s \\\"tea\\\" \\\\ 茶\"}','{}',NULL,'invoice:1','2027-01-04 16:12:16.840818',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-04 16:12:16.854908',NULL);
INSERT INTO `hare_outbox` VALUES (3,0x01A2E1790E5C757790E4B3EC88515136,'library.loan.updated','{\"model\":\"library.Loan\",\"operation\":\"update\",\"pk\":1,\"changed\":[\"status\"],\"before\":{\"id\":1,\"status\":\"open\"},\"after\":{\"id\":1,\"status\":\"returned\"},\"occurred_at\":\"2027-01-04T16:12:16.860606+00:00\"}','{}','library.Loan:1',NULL,'2027-01-04 16:12:16.860866',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_outbox` VALUES (4,0x01A2E1790E5D75E2B7AB54157E1D987D,'blocking','{\"number\":1,\"text\":\"Zoë\'s \\\"tea\\\" \\\\ 茶\"}','{}','blocking',NULL,'2027-01-04 16:12:16.861979',1,1,'the receiver\'s answer: 422',NULL,NULL,NULL,NULL,0,0,NULL,'2027-01-04 16:12:16.882996');
INSERT INTO `hare_outbox` VALUES (5,0x01A2E1790E5F74E8A9EC9118749956CC,'skipped','{\"number\":1,\"text\":\"Zoë\'s \\\"tea\\\" \\\\ 茶\"}','{}','skipped',NULL,'2027-01-04 16:12:16.863557',1,1,'the receiver\'s answer: 422',NULL,NULL,NULL,NULL,0,1,NULL,'2027-01-04 16:12:16.882996');
INSERT INTO `hare_outbox` VALUES (6,0x01A2E1790E6075D28FDD91118AC39172,'retried','{\"number\":1,\"text\":\"Zoë\'s \\\"tea\\\" \\\\ 茶\"}','{}','retried',NULL,'2027-01-04 16:12:16.864830',1,NULL,'the receiver\'s answer: 422','2027-01-04 16:13:16.937912',NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_outbox` VALUES (7,0x01A2E1790E617571836E9C0464813567,'blocking','{\"number\":2,\"text\":\"Zoë\'s \\\"tea\\\" \\\\ 茶\"}','{}','blocking',NULL,'2027-01-04 16:12:16.866243',0,1,NULL,'9999-01-01 00:00:00.000001',NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_outbox` VALUES (8,0x01A2E1790E6372B7B02F3C27825A49C5,'skipped','{\"number\":2,\"text\":\"Zoë\'s \\\"tea\\\" \\\\ 茶\"}','{}','skipped',NULL,'2027-01-04 16:12:16.867549',0,2,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_outbox` VALUES (9,0x01A2E1790E64712DA00D2A7F20B90CEF,'retried','{\"number\":2,\"text\":\"Zoë\'s \\\"tea\\\" \\\\ 茶\"}','{}','retried',NULL,'2027-01-04 16:12:16.868763',0,NULL,NULL,'9999-01-01 00:00:00.000001',NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_outbox` VALUES (307,0x01A2E1790EC677C6A602E2919C28103A,'later','{\"number\":1,\"text\":\"Zoë\'s \\\"tea\\\" \\\\ 茶\"}','{\"hare-not-before-ms\":\"7258118400000\"}',NULL,NULL,'2027-01-04 16:12:16.966656',0,NULL,NULL,'2200-01-01 00:00:00.000000',NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_outbox` VALUES (308,0x01A2E1790EC7738DB17D3E38F7D06AC5,'paid','{\"number\":2,\"text\":\"Zoë\'s \\\"tea\\\" \\\\ 茶\"}','{\"tenant\":\"acme\"}',NULL,'invoice:2','2027-01-04 16:12:16.968269',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_outbox` VALUES (309,0x01A2E17915A572C682F66E84F7E1CB16,'leased','{\"number\":1,\"text\":\"Zoë\'s \\\"tea\\\" \\\\ 茶\"}','{\"hare-outbox-transaction-id\":\"01a2e179-15a6-75d3-a35e-8c1e1ecec9b1\"}','leased',NULL,'2027-01-04 16:12:18.726471',0,NULL,NULL,NULL,'2027-01-04 16:12:28.740047','released',0x01A2E17915AF76A4B99346C4A792A9AF,1,0,NULL,NULL);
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
INSERT INTO `hare_rate_limit` VALUES ('sms',1799079138119861);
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
  `earlier_causes` longtext DEFAULT NULL,
  PRIMARY KEY (`outbox`,`schedule_key`),
  KEY `hare_schedule_event` (`outbox`,`sequence`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_general_ci;
/*!40101 SET character_set_client = @saved_cs_client */;

/*!40000 ALTER TABLE `hare_schedule` DISABLE KEYS */;
INSERT INTO `hare_schedule` VALUES ('billing_outbox','pending',4,0x01A2E179147570E1A3E977C2853EA1FA,NULL,NULL,NULL,NULL);
INSERT INTO `hare_schedule` VALUES ('holds_outbox','pending',12,0x01A2E179144872F88988B03E8E0B36CF,NULL,NULL,NULL,NULL);
INSERT INTO `hare_schedule` VALUES ('holds_outbox','replaced',15,0x01A2E1791468700286916B28142B9C6C,NULL,NULL,NULL,NULL);
INSERT INTO `hare_schedule` VALUES ('holds_outbox','sent',11,0x01A2E1791445747CAA328558489AD2BC,NULL,NULL,NULL,NULL);
INSERT INTO `hare_schedule` VALUES ('holds_outbox','undispatched',16,0x01A2E179147373268883847E738AE945,NULL,NULL,NULL,NULL);
INSERT INTO `hare_schedule` VALUES ('recalls_outbox','loan:1',5,0x01A2E179158277C1925BCA23AF3BB912,'[[3,\"01a2e179-1563-7764-a7d2-1f7a96080b68\"],[4,\"01a2e179-1573-742e-adc2-87739de3a107\"]]',0x01A2E1791573742EADC287739DE3A107,NULL,'[\"01a2e179-1563-7764-a7d2-1f7a96080b68\"]');
INSERT INTO `hare_schedule` VALUES ('renewals_outbox','reindex',6,0x01A2E179151D742999FC3524C6E77737,NULL,NULL,'2096-12-17 16:12:18.587547',NULL);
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
  `pending_copy` longtext DEFAULT NULL,
  PRIMARY KEY (`id`),
  UNIQUE KEY `hare_subscription_name` (`outbox`,`name`)
) ENGINE=InnoDB AUTO_INCREMENT=1842257038044053602 DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_general_ci;
/*!40101 SET character_set_client = @saved_cs_client */;

/*!40000 ALTER TABLE `hare_subscription` DISABLE KEYS */;
INSERT INTO `hare_subscription` VALUES (1842257037350073940,'shipping_outbox','courier','[\"label\"]',135044591709,'2027-01-04 16:12:18.038727','2027-01-04 16:12:18.136130','now',1,NULL,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842257037350073941,'shipping_outbox','sms','[\"sms\"]',885936431846,'2027-01-04 16:12:18.038727','2027-01-04 16:12:18.136130','now',1,NULL,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842257037350073942,'shipping_outbox','tracking','[\"library.parcel.*\",\"label\"]',825483142530,'2027-01-04 16:12:18.038727','2027-01-04 16:12:18.136130','now',1,NULL,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842257037465104869,'shipping_outbox','archive','[\"sms\"]',1009738240226,'2027-01-04 16:12:18.150008',NULL,'retained',0,NULL,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842257037485706856,'fines_outbox','email','[\"notice\",\"reminder\"]',985711124761,'2027-01-04 16:12:18.170971',NULL,'now',1,NULL,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842257037559514915,'fines_outbox#names','mail','[]',1842257037485706856,'2027-01-04 16:12:18.242628',NULL,'former_name',1,NULL,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842257037562312911,'fines_outbox#changes','1842257037494981858','[]',1799079138244433,'2027-01-04 16:12:18.245499',NULL,'change',1,NULL,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842257037595237165,'holds_outbox','announce','[\"notice\"]',698523395024,'2027-01-04 16:12:18.278261','2027-01-04 16:12:18.418678','now',1,NULL,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842257037595237166,'holds_outbox','mail','[\"reminder\"]',825697103930,'2027-01-04 16:12:18.278261','2027-01-04 16:12:18.418678','now',1,NULL,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842257037595237167,'holds_outbox','prepare','[\"library.hold.inserted\",\"library.hold.updated\",\"library.hold.deleted\",\"library.hold.snapshot\"]',330546962843,'2027-01-04 16:12:18.278261','2027-01-04 16:12:18.418678','now',1,NULL,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842257037930648344,'recalls_outbox','alert','[\"hare.failed.print\"]',842851118247,'2027-01-04 16:12:18.605240',NULL,'now',1,NULL,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842257037939361450,'recalls_outbox','print','[\"letter\"]',846176996013,'2027-01-04 16:12:18.613767','2027-01-04 16:12:18.648387','now',1,NULL,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842257037978438823,'recalls_outbox','chase','[\"reminder\"]',30822812028,'2027-01-04 16:12:18.652158','2027-01-04 16:12:18.707089','now',1,NULL,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842257038044053601,'recalls_outbox','audit','[\"reminder\"]',415259358214,'2027-01-04 16:12:18.716336',NULL,'now',1,NULL,NULL,NULL,'{\"due_after_us\":1799079138715295,\"needs_all_rows\":true,\"position\":null,\"topics\":[\"reminder\"]}');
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
INSERT INTO `holds_outbox` VALUES (1,0x01A2E17913EF72DAAF9426C792D4756F,'library.hold.inserted','{\"model\":\"library.Hold\",\"operation\":\"insert\",\"pk\":1,\"changed\":null,\"before\":null,\"after\":{\"id\":1,\"status\":\"placed\"},\"occurred_at\":\"2027-01-04T16:12:18.287553+00:00\"}','{\"user\":\"ada\"}','library.Hold:1',NULL,'2027-01-04 16:12:18.287871',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-04 16:12:18.297039',NULL);
INSERT INTO `holds_outbox` VALUES (2,0x01A2E1791407706F8CFB18A1AB4FF91F,'library.hold.updated','{\"model\":\"library.Hold\",\"operation\":\"update\",\"pk\":1,\"changed\":[\"status\"],\"before\":{\"id\":1,\"status\":\"placed\"},\"after\":{\"id\":1,\"status\":\"ready\"},\"occurred_at\":\"2027-01-04T16:12:18.311277+00:00\"}','{\"user\":\"ada\",\"hare-cause-id\":\"01a2e179-13ef-72da-af94-26c792d4756f\",\"hare-cause-depth\":1}','library.Hold:1',NULL,'2027-01-04 16:12:18.311650',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-04 16:12:18.319091',NULL);
INSERT INTO `holds_outbox` VALUES (3,0x01A2E1791408759883AC5D0D562FCB82,'notice','{\"hold\":1}','{\"user\":\"ada\",\"hare-cause-id\":\"01a2e179-13ef-72da-af94-26c792d4756f\",\"hare-cause-depth\":1}',NULL,NULL,'2027-01-04 16:12:18.312357',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-04 16:12:18.319091',NULL);
INSERT INTO `holds_outbox` VALUES (4,0x01A2E179141A74628BEEEB0F9DA9D2E1,'receipt','1','{\"hare-cause-id\":\"01a2e179-1408-7598-83ac-5d0d562fcb82\",\"hare-cause-depth\":2}',NULL,NULL,'2027-01-04 16:12:18.331158',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-04 16:12:18.335517',NULL);
INSERT INTO `holds_outbox` VALUES (5,0x01A2E179142275B488B6C2104FAA766A,'library.patron.inserted','{\"model\":\"library.Patron\",\"operation\":\"insert\",\"pk\":1,\"changed\":null,\"before\":null,\"after\":{\"id\":1,\"name\":\"Max\"},\"occurred_at\":\"2027-01-04T16:12:18.338697+00:00\",\"hare_erased\":[\"email\"]}','{}','library.Patron:1',NULL,'2027-01-04 16:12:18.338986',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-04 16:12:18.355376',NULL);
INSERT INTO `holds_outbox` VALUES (6,0x01A2E179142576F8879AF9B2A7619EBD,'library.patron.updated','{\"model\":\"library.Patron\",\"operation\":\"update\",\"pk\":1,\"changed\":[\"name\"],\"before\":{\"id\":1,\"name\":\"Max\"},\"after\":{\"id\":1,\"name\":\"Maxine\"},\"occurred_at\":\"2027-01-04T16:12:18.341780+00:00\",\"hare_erased\":[\"email\"]}','{}','library.Patron:1',NULL,'2027-01-04 16:12:18.342041',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-04 16:12:18.355376',NULL);
INSERT INTO `holds_outbox` VALUES (7,0x01A2E179142877EA9AFC3E293456E1D0,'library.patron.inserted','{\"model\":\"library.Patron\",\"operation\":\"insert\",\"pk\":2,\"changed\":null,\"before\":null,\"after\":{\"id\":2,\"name\":\"Max\"},\"occurred_at\":\"2027-01-04T16:12:18.344373+00:00\",\"hare_erased\":[\"email\"]}','{}','library.Patron:2',NULL,'2027-01-04 16:12:18.344502',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-04 16:12:18.355376',NULL);
INSERT INTO `holds_outbox` VALUES (8,0x01A2E179142B713B92C0D36701F3820D,'library.patron.updated','{\"model\":\"library.Patron\",\"operation\":\"update\",\"pk\":2,\"changed\":[\"email\"],\"before\":{\"id\":2,\"name\":\"Max\"},\"after\":{\"id\":2,\"name\":\"Max\"},\"occurred_at\":\"2027-01-04T16:12:18.347001+00:00\",\"hare_erased\":[\"email\"]}','{}','library.Patron:2',NULL,'2027-01-04 16:12:18.347135',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-04 16:12:18.355376',NULL);
INSERT INTO `holds_outbox` VALUES (9,0x01A2E179142C71C5A4347A4F40DB5C18,'library.patron.inserted','{\"model\":\"library.Patron\",\"operation\":\"insert\",\"pk\":3,\"changed\":null,\"before\":null,\"after\":{\"id\":3,\"name\":\"Max\"},\"occurred_at\":\"2027-01-04T16:12:18.348677+00:00\",\"hare_erased\":[\"email\"]}','{}','library.Patron:3',NULL,'2027-01-04 16:12:18.348803',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-04 16:12:18.355376',NULL);
INSERT INTO `holds_outbox` VALUES (10,0x01A2E179142E720389CC8EF3CA6B8273,'library.patron.deleted','{\"model\":\"library.Patron\",\"operation\":\"delete\",\"pk\":3,\"changed\":null,\"before\":{\"id\":3,\"name\":\"Max\"},\"after\":null,\"occurred_at\":\"2027-01-04T16:12:18.350879+00:00\",\"hare_erased\":[\"email\"]}','{}','library.Patron:3',NULL,'2027-01-04 16:12:18.351009',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-04 16:12:18.355376',NULL);
INSERT INTO `holds_outbox` VALUES (11,0x01A2E1791445747CAA328558489AD2BC,'reminder','{\"text\":\"sent\"}','{\"hare-not-before-ms\":\"1577836800000\"}',NULL,NULL,'2027-01-04 16:12:18.375471',0,NULL,NULL,'2020-01-01 00:00:00.000000',NULL,'hare:dispatched',NULL,0,0,'2027-01-04 16:12:18.389605',NULL);
INSERT INTO `holds_outbox` VALUES (12,0x01A2E179144872F88988B03E8E0B36CF,'reminder','{\"text\":\"pending\"}','{\"hare-not-before-ms\":\"4102444800000\"}',NULL,NULL,'2027-01-04 16:12:18.378418',0,NULL,NULL,'2100-01-01 00:00:00.000000',NULL,'hare:dispatched',NULL,0,0,'2027-01-04 16:12:18.389605',NULL);
INSERT INTO `holds_outbox` VALUES (15,0x01A2E1791468700286916B28142B9C6C,'reminder','{\"text\":\"replacement\"}','{\"hare-not-before-ms\":\"4102444800000\"}',NULL,NULL,'2027-01-04 16:12:18.411027',0,NULL,NULL,'2100-01-01 00:00:00.000000',NULL,'hare:dispatched',NULL,0,0,'2027-01-04 16:12:18.417665',NULL);
INSERT INTO `holds_outbox` VALUES (16,0x01A2E179147373268883847E738AE945,'reminder','{\"text\":\"undispatched\"}','{\"hare-not-before-ms\":\"4102444800000\"}',NULL,NULL,'2027-01-04 16:12:18.420633',0,NULL,NULL,'2100-01-01 00:00:00.000000',NULL,NULL,NULL,0,0,NULL,NULL);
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
CREATE TABLE `recalls_outbox` (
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
  UNIQUE KEY `recalls_outbox_id` (`id`),
  UNIQUE KEY `recalls_outbox_idempotency_key` (`idempotency_key`),
  KEY `recalls_outbox_topic` (`topic`,`sequence`),
  KEY `recalls_outbox_pending` (`published_at`,`dead_lettered_at`,`next_attempt_at`,`sequence`),
  KEY `recalls_outbox_lane` (`ordering_key`,`published_at`,`sequence`)
) ENGINE=InnoDB AUTO_INCREMENT=6 DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_general_ci;
/*!40101 SET character_set_client = @saved_cs_client */;

/*!40000 ALTER TABLE `recalls_outbox` DISABLE KEYS */;
INSERT INTO `recalls_outbox` VALUES (1,0x01A2E179153B750C954E6D7E41435FDA,'letter','1','{\"hare-outbox-transaction-id\":\"01a2e179-153b-750c-954e-6d7fcaa02269\"}',NULL,NULL,'2027-01-04 16:12:18.619856',0,1,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-04 16:12:18.627823',NULL);
INSERT INTO `recalls_outbox` VALUES (2,0x01A2E179154C75B3B6756E3478584921,'hare.failed.print','{\"event_id\":\"01a2e179-153b-750c-954e-6d7e41435fda\",\"sequence\":1,\"subscription\":\"print\",\"subscription_id\":1842257037939361450,\"topic\":\"letter\"}','{\"hare-cause-id\":\"01a2e179-153b-750c-954e-6d7e41435fda\",\"hare-cause-depth\":1}',NULL,NULL,'2027-01-04 16:12:18.638277',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-04 16:12:18.643700',NULL);
INSERT INTO `recalls_outbox` VALUES (3,0x01A2E17915637764A7D21F7A96080B68,'reminder','1','{\"hare-not-before-ms\":\"1577836800000\",\"hare-outbox-transaction-id\":\"01a2e179-1563-7764-a7d2-1f7b1ebd195b\"}',NULL,NULL,'2027-01-04 16:12:18.660461',0,NULL,NULL,'2020-01-01 00:00:00.000000',NULL,'hare:dispatched',NULL,0,0,'2027-01-04 16:12:18.667488',NULL);
INSERT INTO `recalls_outbox` VALUES (4,0x01A2E1791573742EADC287739DE3A107,'reminder','2','{\"hare-cause-id\":\"01a2e179-1563-7764-a7d2-1f7a96080b68\",\"hare-cause-depth\":1,\"hare-not-before-ms\":\"1577836800000\",\"hare-outbox-transaction-id\":\"01a2e179-1573-742e-adc2-8774d6ab7aa3\"}',NULL,NULL,'2027-01-04 16:12:18.677283',0,NULL,NULL,'2020-01-01 00:00:00.000000',NULL,'hare:dispatched',NULL,0,0,'2027-01-04 16:12:18.685705',NULL);
INSERT INTO `recalls_outbox` VALUES (5,0x01A2E179158277C1925BCA23AF3BB912,'reminder','3','{\"hare-cause-id\":\"01a2e179-1573-742e-adc2-87739de3a107\",\"hare-cause-depth\":0,\"hare-not-before-ms\":\"4102444800000\",\"hare-outbox-transaction-id\":\"01a2e179-1583-740d-b199-0d38d6da93a8\"}',NULL,NULL,'2027-01-04 16:12:18.693326',0,NULL,NULL,'2100-01-01 00:00:00.000000',NULL,'hare:dispatched',NULL,0,0,'2027-01-04 16:12:18.699103',NULL);
/*!40000 ALTER TABLE `recalls_outbox` ENABLE KEYS */;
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
INSERT INTO `renewals_outbox` VALUES (1,0x01A2E17915147628946CFFF356EABEBA,'library.renewal.inserted','{\"model\":\"library.Renewal\",\"operation\":\"insert\",\"pk\":1,\"changed\":null,\"before\":null,\"after\":{\"id\":1,\"days\":14},\"occurred_at\":\"2027-01-04T16:12:18.580763+00:00\"}','{\"hare-outbox-transaction-id\":\"01a2e179-1513-701b-a1bf-7ba2205bab2c\"}','library.Renewal:1',NULL,'2027-01-04 16:12:18.581217',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `renewals_outbox` VALUES (2,0x01A2E179151677CA9183C7CC55721E50,'library.renewal.inserted','{\"model\":\"library.Renewal\",\"operation\":\"insert\",\"pk\":2,\"changed\":null,\"before\":null,\"after\":{\"id\":2,\"days\":14},\"occurred_at\":\"2027-01-04T16:12:18.582672+00:00\"}','{\"hare-outbox-transaction-id\":\"01a2e179-1513-701b-a1bf-7ba2205bab2c\"}','library.Renewal:2',NULL,'2027-01-04 16:12:18.582893',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `renewals_outbox` VALUES (3,0x01A2E179151775ADA954B3701554AB45,'receipt','2','{\"hare-outbox-transaction-id\":\"01a2e179-1513-701b-a1bf-7ba2205bab2c\"}',NULL,NULL,'2027-01-04 16:12:18.583279',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `renewals_outbox` VALUES (4,0x01A2E179151A73C5B349384FBD8E7DB7,'library.renewal.inserted','{\"model\":\"library.Renewal\",\"operation\":\"insert\",\"pk\":3,\"changed\":null,\"before\":null,\"after\":{\"id\":3,\"days\":14},\"occurred_at\":\"2027-01-04T16:12:18.586161+00:00\"}','{\"hare-outbox-transaction-id\":\"01a2e179-1519-76c9-a42f-2ba17f082234\"}','library.Renewal:3',NULL,'2027-01-04 16:12:18.586433',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `renewals_outbox` VALUES (6,0x01A2E179151D742999FC3524C6E77737,'reindex','2','{\"hare-not-before-ms\":\"3375879138590\",\"hare-outbox-transaction-id\":\"01a2e179-151e-7077-ba27-3131c8211448\"}','reindex',NULL,'2027-01-04 16:12:18.592012',0,NULL,NULL,'2076-12-22 16:12:18.590312',NULL,NULL,NULL,0,0,NULL,NULL);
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
INSERT INTO `seaql_migrations` VALUES ('fines',1799079138);
INSERT INTO `seaql_migrations` VALUES ('holds',1799079138);
INSERT INTO `seaql_migrations` VALUES ('recalls',1799079138);
INSERT INTO `seaql_migrations` VALUES ('renewals',1799079138);
INSERT INTO `seaql_migrations` VALUES ('shipping',1799079138);
INSERT INTO `seaql_migrations` VALUES ('tables',1799079136);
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
INSERT INTO `shipping_outbox` VALUES (2,0x01A2E1791322776A9169EA40ECD8206E,'library.parcel.updated','{\"model\":\"library.Parcel\",\"operation\":\"update\",\"pk\":1,\"changed\":[\"status\"],\"before\":{\"id\":1,\"status\":\"packed\"},\"after\":{\"id\":1,\"status\":\"sent\"},\"occurred_at\":\"2027-01-04T16:12:18.082458+00:00\"}','{}','library.Parcel:1',NULL,'2027-01-04 16:12:18.082626',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-04 16:12:18.094625',NULL);
INSERT INTO `shipping_outbox` VALUES (3,0x01A2E17913237014AA0BFA091EAF3997,'label','1','{}','a',NULL,'2027-01-04 16:12:18.083752',0,1,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-04 16:12:18.094625',NULL);
INSERT INTO `shipping_outbox` VALUES (4,0x01A2E1791325757EAA0DF8001A773532,'label','2','{}','a',NULL,'2027-01-04 16:12:18.085583',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-04 16:12:18.094625',NULL);
INSERT INTO `shipping_outbox` VALUES (5,0x01A2E17913267790988C3AE915586209,'label','3','{}','b',NULL,'2027-01-04 16:12:18.087210',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-04 16:12:18.094625',NULL);
INSERT INTO `shipping_outbox` VALUES (6,0x01A2E179132871BFB2AD639DBB3EB616,'sms','1','{}','c',NULL,'2027-01-04 16:12:18.088360',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-04 16:12:18.094625',NULL);
INSERT INTO `shipping_outbox` VALUES (7,0x01A2E179132972D1A644B680C8873FAC,'sms','2','{}','c',NULL,'2027-01-04 16:12:18.089590',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-04 16:12:18.094625',NULL);
INSERT INTO `shipping_outbox` VALUES (8,0x01A2E179136970259E2E4FF12A5DC146,'label','4','{}','d',NULL,'2027-01-04 16:12:18.153737',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
/*!40000 ALTER TABLE `shipping_outbox` ENABLE KEYS */;
/*!40103 SET TIME_ZONE=@OLD_TIME_ZONE */;

/*!40101 SET SQL_MODE=@OLD_SQL_MODE */;
/*!40014 SET FOREIGN_KEY_CHECKS=@OLD_FOREIGN_KEY_CHECKS */;
/*!40014 SET UNIQUE_CHECKS=@OLD_UNIQUE_CHECKS */;
/*!40101 SET CHARACTER_SET_CLIENT=@OLD_CHARACTER_SET_CLIENT */;
/*!40101 SET CHARACTER_SET_RESULTS=@OLD_CHARACTER_SET_RESULTS */;
/*!40101 SET COLLATION_CONNECTION=@OLD_COLLATION_CONNECTION */;
/*!40111 SET SQL_NOTES=@OLD_SQL_NOTES */;

