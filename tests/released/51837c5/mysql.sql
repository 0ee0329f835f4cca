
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
  `sequence` bigint NOT NULL AUTO_INCREMENT,
  `id` binary(16) NOT NULL,
  `topic` varchar(255) CHARACTER SET utf8mb4 COLLATE utf8mb4_0900_bin NOT NULL,
  `payload` longtext CHARACTER SET utf8mb4 COLLATE utf8mb4_0900_ai_ci NOT NULL,
  `headers` longtext CHARACTER SET utf8mb4 COLLATE utf8mb4_0900_ai_ci NOT NULL,
  `ordering_key` varchar(255) CHARACTER SET utf8mb4 COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `idempotency_key` varchar(255) CHARACTER SET utf8mb4 COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `created_at` datetime(6) NOT NULL DEFAULT (utc_timestamp(6)),
  `attempts` int NOT NULL DEFAULT '0',
  `max_attempts` int DEFAULT NULL,
  `last_error` text,
  `next_attempt_at` datetime(6) DEFAULT NULL,
  `lease_until` datetime(6) DEFAULT NULL,
  `leased_by` varchar(255) DEFAULT NULL,
  `lease_token` binary(16) DEFAULT NULL,
  `claims` int NOT NULL DEFAULT '0',
  `releases_key` tinyint(1) NOT NULL DEFAULT '0',
  `published_at` datetime(6) DEFAULT NULL,
  `dead_lettered_at` datetime(6) DEFAULT NULL,
  `tenant` varchar(40) CHARACTER SET utf8mb4 COLLATE utf8mb4_0900_bin NOT NULL,
  `answer` text,
  PRIMARY KEY (`sequence`),
  UNIQUE KEY `billing_outbox_id` (`id`),
  UNIQUE KEY `billing_outbox_idempotency_key` (`tenant`,`idempotency_key`),
  KEY `billing_outbox_topic` (`topic`,`sequence`),
  KEY `billing_outbox_pending` (`published_at`,`dead_lettered_at`,`next_attempt_at`,`sequence`),
  KEY `billing_outbox_lane` (`ordering_key`,`published_at`,`sequence`)
) ENGINE=InnoDB AUTO_INCREMENT=5 DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_ai_ci;
/*!40101 SET character_set_client = @saved_cs_client */;

/*!40000 ALTER TABLE `billing_outbox` DISABLE KEYS */;
INSERT INTO `billing_outbox` VALUES (1,0x01A2E732B3DD772493748DFBD9B6D94A,'invoice','1','{}','acme','1','2027-01-05 18:53:09.477700',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-05 18:53:09.534329',NULL,'acme',NULL);
INSERT INTO `billing_outbox` VALUES (2,0x01A2E732B3F271F9BB78F0A35151401B,'invoice','1','{}','Acme','1','2027-01-05 18:53:09.493687',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL,'Acme','yes');
INSERT INTO `billing_outbox` VALUES (3,0x01A2E732B421720587390EC8541ECAB6,'invoice','2','{}','acme','2','2027-01-05 18:53:09.539100',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL,'acme',NULL);
INSERT INTO `billing_outbox` VALUES (4,0x01A2E732C15671A4AF9F7328BA63EF37,'overdue','1','{\"hare-not-before-ms\":\"4102444800000\"}',NULL,NULL,'2027-01-05 18:53:12.923254',0,NULL,NULL,'2100-01-01 00:00:00.000000',NULL,NULL,NULL,0,0,NULL,NULL,'acme',NULL);
/*!40000 ALTER TABLE `billing_outbox` ENABLE KEYS */;
/*!40101 SET @saved_cs_client     = @@character_set_client */;
/*!40101 SET character_set_client = utf8mb4 */;
CREATE TABLE `fine` (
  `id` int NOT NULL,
  `cents` int NOT NULL,
  PRIMARY KEY (`id`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_ai_ci;
/*!40101 SET character_set_client = @saved_cs_client */;

/*!40000 ALTER TABLE `fine` DISABLE KEYS */;
INSERT INTO `fine` VALUES (1,50);
/*!40000 ALTER TABLE `fine` ENABLE KEYS */;
/*!40101 SET @saved_cs_client     = @@character_set_client */;
/*!40101 SET character_set_client = utf8mb4 */;
CREATE TABLE `fines_outbox` (
  `sequence` bigint NOT NULL AUTO_INCREMENT,
  `id` binary(16) NOT NULL,
  `topic` varchar(255) CHARACTER SET utf8mb4 COLLATE utf8mb4_0900_bin NOT NULL,
  `payload` longtext CHARACTER SET utf8mb4 COLLATE utf8mb4_0900_ai_ci NOT NULL,
  `headers` longtext CHARACTER SET utf8mb4 COLLATE utf8mb4_0900_ai_ci NOT NULL,
  `ordering_key` varchar(255) CHARACTER SET utf8mb4 COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `idempotency_key` varchar(255) CHARACTER SET utf8mb4 COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `created_at` datetime(6) NOT NULL DEFAULT (utc_timestamp(6)),
  `attempts` int NOT NULL DEFAULT '0',
  `max_attempts` int DEFAULT NULL,
  `last_error` text,
  `next_attempt_at` datetime(6) DEFAULT NULL,
  `lease_until` datetime(6) DEFAULT NULL,
  `leased_by` varchar(255) DEFAULT NULL,
  `lease_token` binary(16) DEFAULT NULL,
  `claims` int NOT NULL DEFAULT '0',
  `releases_key` tinyint(1) NOT NULL DEFAULT '0',
  `published_at` datetime(6) DEFAULT NULL,
  `dead_lettered_at` datetime(6) DEFAULT NULL,
  PRIMARY KEY (`sequence`),
  UNIQUE KEY `fines_outbox_id` (`id`),
  UNIQUE KEY `fines_outbox_idempotency_key` (`idempotency_key`),
  KEY `fines_outbox_topic` (`topic`,`sequence`),
  KEY `fines_outbox_pending` (`published_at`,`dead_lettered_at`,`next_attempt_at`,`sequence`),
  KEY `fines_outbox_lane` (`ordering_key`,`published_at`,`sequence`)
) ENGINE=InnoDB AUTO_INCREMENT=5 DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_ai_ci;
/*!40101 SET character_set_client = @saved_cs_client */;

/*!40000 ALTER TABLE `fines_outbox` DISABLE KEYS */;
INSERT INTO `fines_outbox` VALUES (1,0x01A2E732BC1471AD8B17A49DB7FC3F2F,'notice','1','{}','a',NULL,'2027-01-05 18:53:11.575608',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,1,'2027-01-05 18:53:11.615498',NULL);
INSERT INTO `fines_outbox` VALUES (3,0x01A2E732BCBE77F382CAD8FCA6290CAD,'receipt','3','{}','b',NULL,'2027-01-05 18:53:11.743652',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-05 18:53:11.773177',NULL);
INSERT INTO `fines_outbox` VALUES (4,0x01A2E732BCC3744C964A286EF8329025,'reminder','4','{\"hare-not-before-ms\":\"4102444800000\"}','c',NULL,'2027-01-05 18:53:11.748524',0,NULL,NULL,'2100-01-01 00:00:00.000000',NULL,'hare:dispatched',NULL,0,0,'2027-01-05 18:53:11.773177',NULL);
/*!40000 ALTER TABLE `fines_outbox` ENABLE KEYS */;
/*!40101 SET @saved_cs_client     = @@character_set_client */;
/*!40101 SET character_set_client = utf8mb4 */;
CREATE TABLE `hare_attempt` (
  `id` binary(16) NOT NULL,
  `event_id` binary(16) NOT NULL,
  `attempt` int NOT NULL,
  `failed_at` datetime(6) NOT NULL,
  `relay` varchar(255) NOT NULL,
  `error` text NOT NULL,
  PRIMARY KEY (`id`),
  KEY `hare_attempt_event_id` (`event_id`),
  KEY `hare_attempt_failed_at` (`failed_at`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_ai_ci;
/*!40101 SET character_set_client = @saved_cs_client */;

/*!40000 ALTER TABLE `hare_attempt` DISABLE KEYS */;
INSERT INTO `hare_attempt` VALUES (0x01A2E732B34F7753957A91A17E138787,0x01A2E732B31873AB9EC3F70D1FD9AE30,1,'2027-01-05 18:53:09.329422','vm:27245:cebd9d5a','the receiver\'s answer: 422');
INSERT INTO `hare_attempt` VALUES (0x01A2E732B34F7753957A91A21FA46DC6,0x01A2E732B31B733BBE37CD92E9F55C1A,1,'2027-01-05 18:53:09.329422','vm:27245:cebd9d5a','the receiver\'s answer: 422');
INSERT INTO `hare_attempt` VALUES (0x01A2E732B3CB71479A4BA2570EA69E97,0x01A2E732B31F7363A7C57D0700BE2D36,1,'2027-01-05 18:53:09.452309','vm:27245:5a9bf416','the receiver\'s answer: 422');
INSERT INTO `hare_attempt` VALUES (0x01A2E732BA9B778E97CF149C340F2ABB,0x01A2E732BA157314BF54B6874AE84952,1,'2027-01-05 18:53:11.196391','hare:subscription:1842355395388710676:vm:27245:704e478b','no such address');
INSERT INTO `hare_attempt` VALUES (0x01A2E732BA9B778E97CF149D679DF351,0x01A2E732BA1F749CBF6B7FB08DBBEFD5,1,'2027-01-05 18:53:11.196391','hare:subscription:1842355395388710676:vm:27245:704e478b','no such address');
INSERT INTO `hare_attempt` VALUES (0x01A2E732C3D170F4AB4D58511CD0D957,0x01A2E732C39577328E26F9C38084EE1D,1,'2027-01-05 18:53:13.555847','hare:subscription:1842355398122874518:vm:27245:8a0de1cf','out of paper');
INSERT INTO `hare_attempt` VALUES (0x01A2E732C47C7222B01457B6609BE73D,0x01A2E732C41675138A2449D6C93F4A7E,1,'2027-01-05 18:53:13.731215','hare:subscription:1842355398250956963:vm:27245:e9799fc2','the mailbox is full');
INSERT INTO `hare_attempt` VALUES (0x01A2E732C78173ACA7F1A18E927D422A,0x01A2E732C66D74C383653D630C1746D9,1,'2027-01-05 18:53:14.499317','hare:subscription:1842355398795775689:vm:27245:2057d582','declined');
/*!40000 ALTER TABLE `hare_attempt` ENABLE KEYS */;
/*!40101 SET @saved_cs_client     = @@character_set_client */;
/*!40101 SET character_set_client = utf8mb4 */;
CREATE TABLE `hare_delivery` (
  `sequence` bigint NOT NULL,
  `subscription_id` bigint NOT NULL,
  `id` binary(16) NOT NULL,
  `topic` varchar(255) CHARACTER SET utf8mb4 COLLATE utf8mb4_0900_bin NOT NULL,
  `ordering_key` varchar(255) CHARACTER SET utf8mb4 COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `created_at` datetime(6) NOT NULL,
  `attempts` int NOT NULL DEFAULT '0',
  `max_attempts` int DEFAULT NULL,
  `last_error` text,
  `next_attempt_at` datetime(6) DEFAULT NULL,
  `lease_until` datetime(6) DEFAULT NULL,
  `leased_by` varchar(255) DEFAULT NULL,
  `lease_token` binary(16) DEFAULT NULL,
  `claims` int NOT NULL DEFAULT '0',
  `releases_key` tinyint(1) NOT NULL DEFAULT '0',
  `published_at` datetime(6) DEFAULT NULL,
  `dead_lettered_at` datetime(6) DEFAULT NULL,
  PRIMARY KEY (`sequence`,`subscription_id`),
  KEY `hare_delivery_pending` (`subscription_id`,`published_at`,`dead_lettered_at`,`next_attempt_at`,`sequence`),
  KEY `hare_delivery_lane` (`subscription_id`,`ordering_key`,`published_at`,`sequence`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_ai_ci;
/*!40101 SET character_set_client = @saved_cs_client */;

/*!40000 ALTER TABLE `hare_delivery` DISABLE KEYS */;
INSERT INTO `hare_delivery` VALUES (1,1842355396055466804,0x01A2E732BC1471AD8B17A49DB7FC3F2F,'notice','a','2027-01-05 18:53:11.575608',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_delivery` VALUES (1,1842355396118241518,0x01A2E732BC1471AD8B17A49DB7FC3F2F,'notice','a','2027-01-05 18:53:11.575608',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-05 18:53:11.672672',NULL);
INSERT INTO `hare_delivery` VALUES (1,1842355396641113883,0x01A2E732BE08737FA26183DA790FF37F,'library.hold.inserted','library.Hold:1','2027-01-05 18:53:12.072585',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-05 18:53:12.215778',NULL);
INSERT INTO `hare_delivery` VALUES (1,1842355398122874518,0x01A2E732C39577328E26F9C38084EE1D,'letter',NULL,'2027-01-05 18:53:13.495514',1,1,'out of paper',NULL,NULL,NULL,NULL,0,0,NULL,'2027-01-05 18:53:13.549844');
INSERT INTO `hare_delivery` VALUES (1,1842355398645482080,0x01A2E732C64D7386A433B15850D11CCE,'paid','paid','2027-01-05 18:53:14.195518',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_delivery` VALUES (1,1842355398795775688,0x01A2E732C64D7386A433B15850D11CCE,'paid','paid','2027-01-05 18:53:14.195518',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-05 18:53:14.380599',NULL);
INSERT INTO `hare_delivery` VALUES (1,1842355398795775690,0x01A2E732C64D7386A433B15850D11CCE,'paid','paid','2027-01-05 18:53:14.195518',0,NULL,NULL,'2027-01-05 18:53:14.673769',NULL,NULL,NULL,1,0,NULL,NULL);
INSERT INTO `hare_delivery` VALUES (2,1842355395388710678,0x01A2E732BA1275C3A4D5567F1DB7CDCC,'library.parcel.updated','library.Parcel:1','2027-01-05 18:53:11.059025',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-05 18:53:11.160484',NULL);
INSERT INTO `hare_delivery` VALUES (2,1842355396641113883,0x01A2E732BE8074D1A37AF90447911D6D,'library.hold.updated','library.Hold:1','2027-01-05 18:53:12.197424',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-05 18:53:12.314976',NULL);
INSERT INTO `hare_delivery` VALUES (2,1842355398105280454,0x01A2E732C3CC75678560F8E8344545DF,'hare.failed.print',NULL,'2027-01-05 18:53:13.550964',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_delivery` VALUES (2,1842355398645482080,0x01A2E732C65C759489F79B53929FF6B6,'paid','paid','2027-01-05 18:53:14.208151',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_delivery` VALUES (2,1842355398795775688,0x01A2E732C65C759489F79B53929FF6B6,'paid','paid','2027-01-05 18:53:14.208151',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-05 18:53:14.380599',NULL);
INSERT INTO `hare_delivery` VALUES (2,1842355398795775690,0x01A2E732C65C759489F79B53929FF6B6,'paid','paid','2027-01-05 18:53:14.208151',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-05 18:53:14.495837',NULL);
INSERT INTO `hare_delivery` VALUES (3,1842355395388710676,0x01A2E732BA157314BF54B6874AE84952,'label','a','2027-01-05 18:53:11.062157',1,1,'no such address',NULL,NULL,NULL,NULL,0,0,NULL,'2027-01-05 18:53:11.185892');
INSERT INTO `hare_delivery` VALUES (3,1842355395388710678,0x01A2E732BA157314BF54B6874AE84952,'label','a','2027-01-05 18:53:11.062157',0,1,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-05 18:53:11.160484',NULL);
INSERT INTO `hare_delivery` VALUES (3,1842355396118241518,0x01A2E732BCBE77F382CAD8FCA6290CAD,'receipt','b','2027-01-05 18:53:11.743652',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-05 18:53:11.805381',NULL);
INSERT INTO `hare_delivery` VALUES (3,1842355396641113881,0x01A2E732BE877086A92C975CBD92D2E5,'notice',NULL,'2027-01-05 18:53:12.200443',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-05 18:53:12.357123',NULL);
INSERT INTO `hare_delivery` VALUES (3,1842355398250956963,0x01A2E732C41675138A2449D6C93F4A7E,'reminder',NULL,'2027-01-05 18:53:13.629720',1,NULL,'the mailbox is full','2027-01-05 19:56:55.758114',NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_delivery` VALUES (3,1842355399394647890,0x01A2E732C665715CA6258DD0598F0D49,'due','due','2027-01-05 18:53:14.216595',0,NULL,NULL,'2100-01-01 00:00:00.000000',NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_delivery` VALUES (4,1842355395388710676,0x01A2E732BA1C76DC96A764BAEF224231,'label','a','2027-01-05 18:53:11.069596',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_delivery` VALUES (4,1842355395388710678,0x01A2E732BA1C76DC96A764BAEF224231,'label','a','2027-01-05 18:53:11.069596',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-05 18:53:11.160484',NULL);
INSERT INTO `hare_delivery` VALUES (4,1842355396055466804,0x01A2E732BCC3744C964A286EF8329025,'reminder','c','2027-01-05 18:53:11.748524',0,NULL,NULL,'2100-01-01 00:00:00.000000',NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_delivery` VALUES (4,1842355398250956963,0x01A2E732C45B76DDAB909355E71CDE40,'reminder',NULL,'2027-01-05 18:53:13.704929',0,NULL,NULL,'2020-01-01 00:00:00.000000',NULL,NULL,NULL,0,0,'2027-01-05 18:53:13.775785',NULL);
INSERT INTO `hare_delivery` VALUES (4,1842355398795775689,0x01A2E732C66D74C383653D630C1746D9,'charge','charge','2027-01-05 18:53:14.223921',1,1,'declined',NULL,NULL,NULL,NULL,0,0,NULL,'2027-01-05 18:53:14.474962');
INSERT INTO `hare_delivery` VALUES (5,1842355395388710676,0x01A2E732BA1F749CBF6B7FB08DBBEFD5,'label','b','2027-01-05 18:53:11.075602',1,NULL,'no such address','2027-01-05 18:54:05.425579',NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_delivery` VALUES (5,1842355395388710678,0x01A2E732BA1F749CBF6B7FB08DBBEFD5,'label','b','2027-01-05 18:53:11.075602',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-05 18:53:11.160484',NULL);
INSERT INTO `hare_delivery` VALUES (5,1842355398250956963,0x01A2E732C49D7210A8FDAA49FBCDA0B8,'reminder',NULL,'2027-01-05 18:53:13.768748',0,NULL,NULL,'2100-01-01 00:00:00.000000',NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_delivery` VALUES (5,1842355398737418329,0x01A2E732C75972D79B2D0864EE601EE1,'hare.failed.card',NULL,'2027-01-05 18:53:14.479932',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_delivery` VALUES (6,1842355395388710677,0x01A2E732BA257098AF13C55B24C99CF9,'sms','c','2027-01-05 18:53:11.078470',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-05 18:53:11.155482',NULL);
INSERT INTO `hare_delivery` VALUES (7,1842355395388710677,0x01A2E732BA277217B7A6692FA519532F,'sms','c','2027-01-05 18:53:11.080448',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_delivery` VALUES (11,1842355396641113882,0x01A2E732C02077BAAF3918D6AF82C97F,'reminder',NULL,'2027-01-05 18:53:12.616266',0,NULL,NULL,'2020-01-01 00:00:00.000000',NULL,NULL,NULL,0,0,'2027-01-05 18:53:12.772764',NULL);
INSERT INTO `hare_delivery` VALUES (12,1842355396641113882,0x01A2E732C02D75B6AA71148AC523C621,'reminder',NULL,'2027-01-05 18:53:12.628068',0,NULL,NULL,'2100-01-01 00:00:00.000000',NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_delivery` VALUES (15,1842355396641113882,0x01A2E732C1017099A569CB42BBFA1574,'reminder',NULL,'2027-01-05 18:53:12.851843',0,NULL,NULL,'2100-01-01 00:00:00.000000',NULL,NULL,NULL,0,0,NULL,NULL);
/*!40000 ALTER TABLE `hare_delivery` ENABLE KEYS */;
/*!40101 SET @saved_cs_client     = @@character_set_client */;
/*!40101 SET character_set_client = utf8mb4 */;
CREATE TABLE `hare_history` (
  `sequence` bigint NOT NULL AUTO_INCREMENT,
  `id` binary(16) NOT NULL,
  `topic` varchar(255) CHARACTER SET utf8mb4 COLLATE utf8mb4_0900_bin NOT NULL,
  `payload` longtext CHARACTER SET utf8mb4 COLLATE utf8mb4_0900_ai_ci NOT NULL,
  `headers` longtext CHARACTER SET utf8mb4 COLLATE utf8mb4_0900_ai_ci NOT NULL,
  `ordering_key` varchar(255) CHARACTER SET utf8mb4 COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `idempotency_key` varchar(255) CHARACTER SET utf8mb4 COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `created_at` datetime(6) NOT NULL DEFAULT (utc_timestamp(6)),
  `attempts` int NOT NULL DEFAULT '0',
  `max_attempts` int DEFAULT NULL,
  `last_error` text,
  `next_attempt_at` datetime(6) DEFAULT NULL,
  `lease_until` datetime(6) DEFAULT NULL,
  `leased_by` varchar(255) DEFAULT NULL,
  `lease_token` binary(16) DEFAULT NULL,
  `claims` int NOT NULL DEFAULT '0',
  `releases_key` tinyint(1) NOT NULL DEFAULT '0',
  `published_at` datetime(6) DEFAULT NULL,
  `dead_lettered_at` datetime(6) DEFAULT NULL,
  PRIMARY KEY (`sequence`),
  UNIQUE KEY `hare_history_id` (`id`),
  UNIQUE KEY `hare_history_idempotency_key` (`idempotency_key`),
  KEY `hare_history_topic` (`topic`,`sequence`),
  KEY `hare_history_pending` (`published_at`,`dead_lettered_at`,`next_attempt_at`,`sequence`),
  KEY `hare_history_lane` (`ordering_key`,`published_at`,`sequence`)
) ENGINE=InnoDB AUTO_INCREMENT=15 DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_ai_ci;
/*!40101 SET character_set_client = @saved_cs_client */;

/*!40000 ALTER TABLE `hare_history` DISABLE KEYS */;
INSERT INTO `hare_history` VALUES (1,0x01A2E732B43876719FEB26634AA4F9A6,'library.reader.snapshot','{\"model\":\"library.Reader\",\"operation\":\"snapshot\",\"pk\":1,\"changed\":null,\"before\":null,\"after\":{\"id\":1,\"name\":\"Zoe\"},\"occurred_at\":\"2027-01-05T18:53:09.560913+00:00\"}','{}','library.Reader:1',NULL,'2027-01-05 18:53:09.562951',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_history` VALUES (2,0x01A2E732B44171FAB25EB1BE16D41C8F,'library.reader.updated','{\"model\":\"library.Reader\",\"operation\":\"update\",\"pk\":1,\"changed\":[\"name\"],\"before\":{\"id\":1,\"name\":\"Zoe\"},\"after\":{\"id\":1,\"name\":\"Zoë\"},\"occurred_at\":\"2027-01-05T18:53:09.569514+00:00\"}','{\"user\":\"ada\"}','library.Reader:1',NULL,'2027-01-05 18:53:09.570558',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_history` VALUES (3,0x01A2E732B446742AB9D0BE49FF75F0CF,'library.reader.inserted','{\"model\":\"library.Reader\",\"operation\":\"insert\",\"pk\":2,\"changed\":null,\"before\":null,\"after\":{\"id\":2,\"name\":\"Max\"},\"occurred_at\":\"2027-01-05T18:53:09.574652+00:00\"}','{}','library.Reader:2',NULL,'2027-01-05 18:53:09.575237',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_history` VALUES (4,0x01A2E732B44E735B85EDA3C0419D0370,'library.reader.deleted','{\"model\":\"library.Reader\",\"operation\":\"delete\",\"pk\":2,\"changed\":null,\"before\":{\"id\":2,\"name\":\"Max\"},\"after\":null,\"occurred_at\":\"2027-01-05T18:53:09.581983+00:00\"}','{}','library.Reader:2',NULL,'2027-01-05 18:53:09.582282',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_history` VALUES (5,0x01A2E732B4517582A460A86C8FCC31BA,'library.reader.inserted','{\"changed\":null,\"model\":\"library.Reader\",\"occurred_at\":\"2027-01-05T18:53:09.585109+00:00\",\"operation\":\"insert\",\"pk\":3}','{}','library.Reader:3',NULL,'2027-01-05 18:53:09.585335',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_history` VALUES (6,0x01A2E732B45D75158F023F006CCC1D35,'library.reader.deleted','{\"changed\":null,\"model\":\"library.Reader\",\"occurred_at\":\"2027-01-05T18:53:09.597452+00:00\",\"operation\":\"delete\",\"pk\":3}','{}','library.Reader:3',NULL,'2027-01-05 18:53:09.597764',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_history` VALUES (7,0x01A2E732BE08737FA26183DA790FF37F,'library.hold.inserted','{\"model\":\"library.Hold\",\"operation\":\"insert\",\"pk\":1,\"changed\":null,\"before\":null,\"after\":{\"id\":1,\"status\":\"placed\"},\"occurred_at\":\"2027-01-05T18:53:12.071976+00:00\"}','{\"user\":\"ada\"}','library.Hold:1',NULL,'2027-01-05 18:53:12.072954',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_history` VALUES (8,0x01A2E732BE8074D1A37AF90447911D6D,'library.hold.updated','{\"model\":\"library.Hold\",\"operation\":\"update\",\"pk\":1,\"changed\":[\"status\"],\"before\":{\"id\":1,\"status\":\"placed\"},\"after\":{\"id\":1,\"status\":\"ready\"},\"occurred_at\":\"2027-01-05T18:53:12.192787+00:00\"}','{\"user\":\"ada\",\"hare-cause-id\":\"01a2e732-be08-737f-a261-83da790ff37f\",\"hare-cause-depth\":1}','library.Hold:1',NULL,'2027-01-05 18:53:12.198599',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_history` VALUES (9,0x01A2E732BF547594AF6E4FA213ECEBC3,'library.patron.inserted','{\"model\":\"library.Patron\",\"operation\":\"insert\",\"pk\":1,\"changed\":null,\"before\":null,\"after\":{\"id\":1,\"name\":\"Max\"},\"occurred_at\":\"2027-01-05T18:53:12.404781+00:00\",\"hare_erased\":[\"email\"]}','{}','library.Patron:1',NULL,'2027-01-05 18:53:12.407266',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_history` VALUES (10,0x01A2E732BF6474C99E11BB6986DE3EED,'library.patron.updated','{\"model\":\"library.Patron\",\"operation\":\"update\",\"pk\":1,\"changed\":[\"name\"],\"before\":{\"id\":1,\"name\":\"Max\"},\"after\":{\"id\":1,\"name\":\"Maxine\"},\"occurred_at\":\"2027-01-05T18:53:12.420628+00:00\",\"hare_erased\":[\"email\"]}','{}','library.Patron:1',NULL,'2027-01-05 18:53:12.423270',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_history` VALUES (11,0x01A2E732BF71747DB7D9D2D51B1236DC,'library.patron.inserted','{\"model\":\"library.Patron\",\"operation\":\"insert\",\"pk\":2,\"changed\":null,\"before\":null,\"after\":{\"id\":2,\"name\":\"Max\"},\"occurred_at\":\"2027-01-05T18:53:12.433228+00:00\",\"hare_erased\":[\"email\"]}','{}','library.Patron:2',NULL,'2027-01-05 18:53:12.436690',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_history` VALUES (12,0x01A2E732BF87762A91B5A1EFA3851397,'library.patron.updated','{\"model\":\"library.Patron\",\"operation\":\"update\",\"pk\":2,\"changed\":[\"email\"],\"before\":{\"id\":2,\"name\":\"Max\"},\"after\":{\"id\":2,\"name\":\"Max\"},\"occurred_at\":\"2027-01-05T18:53:12.455285+00:00\",\"hare_erased\":[\"email\"]}','{}','library.Patron:2',NULL,'2027-01-05 18:53:12.456421',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_history` VALUES (13,0x01A2E732BF927435AEAE8A14A9E800B5,'library.patron.inserted','{\"model\":\"library.Patron\",\"operation\":\"insert\",\"pk\":3,\"changed\":null,\"before\":null,\"after\":{\"id\":3,\"name\":\"Max\"},\"occurred_at\":\"2027-01-05T18:53:12.465981+00:00\",\"hare_erased\":[\"email\"]}','{}','library.Patron:3',NULL,'2027-01-05 18:53:12.467857',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_history` VALUES (14,0x01A2E732BFAA71638A80E60EA480CC90,'library.patron.deleted','{\"model\":\"library.Patron\",\"operation\":\"delete\",\"pk\":3,\"changed\":null,\"before\":{\"id\":3,\"name\":\"Max\"},\"after\":null,\"occurred_at\":\"2027-01-05T18:53:12.490549+00:00\",\"hare_erased\":[\"email\"]}','{}','library.Patron:3',NULL,'2027-01-05 18:53:12.494578',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
/*!40000 ALTER TABLE `hare_history` ENABLE KEYS */;
/*!40101 SET @saved_cs_client     = @@character_set_client */;
/*!40101 SET character_set_client = utf8mb4 */;
CREATE TABLE `hare_horizon` (
  `outbox` varchar(255) CHARACTER SET utf8mb4 COLLATE utf8mb4_0900_bin NOT NULL,
  `topic` varchar(255) CHARACTER SET utf8mb4 COLLATE utf8mb4_0900_bin NOT NULL,
  `deleted_until` datetime(6) NOT NULL,
  PRIMARY KEY (`outbox`,`topic`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_ai_ci;
/*!40101 SET character_set_client = @saved_cs_client */;

/*!40000 ALTER TABLE `hare_horizon` DISABLE KEYS */;
INSERT INTO `hare_horizon` VALUES ('fines_outbox','receipt','2027-01-05 18:53:11.585756');
INSERT INTO `hare_horizon` VALUES ('shipping_outbox','library.parcel.inserted','2027-01-05 18:53:10.862566');
/*!40000 ALTER TABLE `hare_horizon` ENABLE KEYS */;
/*!40101 SET @saved_cs_client     = @@character_set_client */;
/*!40101 SET character_set_client = utf8mb4 */;
CREATE TABLE `hare_inbox` (
  `consumer` varchar(255) CHARACTER SET utf8mb4 COLLATE utf8mb4_0900_bin NOT NULL,
  `event_id` varchar(255) CHARACTER SET utf8mb4 COLLATE utf8mb4_0900_bin NOT NULL,
  `processed_at` datetime(6) NOT NULL DEFAULT (utc_timestamp(6)),
  PRIMARY KEY (`consumer`,`event_id`),
  KEY `hare_inbox_processed` (`consumer`,`processed_at`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_ai_ci;
/*!40101 SET character_set_client = @saved_cs_client */;

/*!40000 ALTER TABLE `hare_inbox` DISABLE KEYS */;
INSERT INTO `hare_inbox` VALUES ('billing','0190163d-8694-739b-aea5-966c26f8ad91','2027-01-05 18:53:09.543161');
INSERT INTO `hare_inbox` VALUES ('mail','0190163d-8694-739b-aea5-966c26f8ad91','2027-01-05 18:53:09.544912');
INSERT INTO `hare_inbox` VALUES ('prepare','01a2e732-be08-737f-a261-83da790ff37f','2027-01-05 18:53:12.170476');
/*!40000 ALTER TABLE `hare_inbox` ENABLE KEYS */;
/*!40101 SET @saved_cs_client     = @@character_set_client */;
/*!40101 SET character_set_client = utf8mb4 */;
CREATE TABLE `hare_migration` (
  `version` varchar(255) NOT NULL,
  `applied_at` bigint NOT NULL,
  PRIMARY KEY (`version`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_ai_ci;
/*!40101 SET character_set_client = @saved_cs_client */;

/*!40000 ALTER TABLE `hare_migration` DISABLE KEYS */;
INSERT INTO `hare_migration` VALUES ('m20261201_000001_hare_create_outbox',1799175193);
INSERT INTO `hare_migration` VALUES ('m20261201_000002_hare_create_inbox',1799175193);
INSERT INTO `hare_migration` VALUES ('m20261221_000001_hare_leave_room',1799175193);
INSERT INTO `hare_migration` VALUES ('m20261222_000001_hare_index_previous',1799175193);
INSERT INTO `hare_migration` VALUES ('m20261222_000002_hare_create_operation',1799175193);
INSERT INTO `hare_migration` VALUES ('m20261222_000003_hare_create_history',1799175193);
INSERT INTO `hare_migration` VALUES ('m20261222_000004_hare_create_attempt',1799175193);
INSERT INTO `hare_migration` VALUES ('m20261222_000005_hare_drop_topic_index',1799175193);
INSERT INTO `hare_migration` VALUES ('m20261226_000001_hare_create_horizon',1799175193);
INSERT INTO `hare_migration` VALUES ('m20261226_000002_hare_create_history_horizon',1799175193);
INSERT INTO `hare_migration` VALUES ('m20261227_000001_hare_create_rate_limit',1799175193);
INSERT INTO `hare_migration` VALUES ('m20261227_000002_hare_create_subscription',1799175193);
INSERT INTO `hare_migration` VALUES ('m20261230_000001_hare_create_schedule',1799175193);
INSERT INTO `hare_migration` VALUES ('m20270101_000001_hare_extend_schedule',1799175193);
INSERT INTO `hare_migration` VALUES ('m20270101_000002_hare_drop_history_lane',1799175193);
INSERT INTO `hare_migration` VALUES ('m20270101_000003_hare_vacuum_outbox',1799175193);
INSERT INTO `hare_migration` VALUES ('m20270101_000004_hare_vacuum_delivery',1799175193);
INSERT INTO `hare_migration` VALUES ('m20270103_000001_hare_add_earlier_causes',1799175193);
INSERT INTO `hare_migration` VALUES ('m20270103_000002_hare_add_pending_copy',1799175193);
/*!40000 ALTER TABLE `hare_migration` ENABLE KEYS */;
/*!40101 SET @saved_cs_client     = @@character_set_client */;
/*!40101 SET character_set_client = utf8mb4 */;
CREATE TABLE `hare_operation` (
  `id` binary(16) NOT NULL,
  `outbox` varchar(255) CHARACTER SET utf8mb4 COLLATE utf8mb4_0900_bin NOT NULL,
  `action` varchar(255) CHARACTER SET utf8mb4 COLLATE utf8mb4_0900_bin NOT NULL,
  `topic` varchar(255) CHARACTER SET utf8mb4 COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `operator` varchar(255) DEFAULT NULL,
  `reason` text,
  `events` bigint DEFAULT NULL,
  `began_at` datetime(6) NOT NULL DEFAULT (utc_timestamp(6)),
  `holds_until` datetime(6) DEFAULT NULL,
  `ended_at` datetime(6) DEFAULT NULL,
  `ended_by` varchar(255) DEFAULT NULL,
  PRIMARY KEY (`id`),
  KEY `hare_operation_ended` (`outbox`,`ended_at`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_ai_ci;
/*!40101 SET character_set_client = @saved_cs_client */;

/*!40000 ALTER TABLE `hare_operation` DISABLE KEYS */;
INSERT INTO `hare_operation` VALUES (0x01A2E732B479729ABA7D6FEBD8580610,'hare_test_released.hare_outbox','replay','paid','vm:27245:0e31e7ba',NULL,NULL,'2027-01-05 18:53:09.627264','2027-01-05 18:54:10.642359','2027-01-05 18:53:10.644126',NULL);
INSERT INTO `hare_operation` VALUES (0x01A2E732B88271C8A222977BBDA1F2D2,'hare_test_released.hare_outbox','pause','later','ada',NULL,NULL,'2027-01-05 18:53:10.659274',NULL,'2027-01-05 18:53:10.668777','ada');
INSERT INTO `hare_operation` VALUES (0x01A2E732B8927047BE07497336FAAE94,'hare_test_released.hare_outbox','pause','mail.*','ada','the provider is down',NULL,'2027-01-05 18:53:10.679268',NULL,NULL,NULL);
INSERT INTO `hare_operation` VALUES (0x01A2E732B8A1735C876BF8C8E3F8E90D,'hare_test_released.hare_outbox','pause','sms','ada',NULL,NULL,'2027-01-05 18:53:10.689909','2076-12-23 18:53:10.689909',NULL,NULL);
INSERT INTO `hare_operation` VALUES (0x01A2E732BB0B7051A15F4A8D72BAA3B9,'hare_test_released.shipping_outbox#1842355395388710678','pause','label','ada','moving',NULL,'2027-01-05 18:53:11.307901',NULL,NULL,NULL);
INSERT INTO `hare_operation` VALUES (0x01A2E732BB3D72ECBF115CB0846AFA45,'hare_test_released.shipping_outbox','subscription',NULL,'ada','Created the subscription archive with the topics `sms`',0,'2027-01-05 18:53:11.358614',NULL,'2027-01-05 18:53:11.358614',NULL);
INSERT INTO `hare_operation` VALUES (0x01A2E732C5BB7132A5EBE82C9C9E0B3E,'hare_test_released.invoices_outbox','subscription',NULL,'ada','Created the subscription former with the topics `paid`',0,'2027-01-05 18:53:14.047153',NULL,'2027-01-05 18:53:14.047153',NULL);
INSERT INTO `hare_operation` VALUES (0x01A2E732C61272BA82A0551E825AC35E,'hare_test_released.invoices_outbox','subscription',NULL,'ada','Created the subscription unpaid with the topics `hare.failed.card`',0,'2027-01-05 18:53:14.130647',NULL,'2027-01-05 18:53:14.130647',NULL);
INSERT INTO `hare_operation` VALUES (0x01A2E732C8367432A1E402C1E0FF08C4,'hare_test_released.invoices_outbox#1842355398795775690','resend',NULL,'ada','the event 01a2e732-c64d-7386-a433-b15850d11cce (topic paid)',1,'2027-01-05 18:53:14.684116',NULL,'2027-01-05 18:53:14.684116',NULL);
INSERT INTO `hare_operation` VALUES (0x01A2E732C8AD7251BF9F9B9C935828BD,'hare_test_released.invoices_outbox','subscription',NULL,'ada','Created the subscription partner with the topics `paid`, `due`',0,'2027-01-05 18:53:14.798059',NULL,'2027-01-05 18:53:14.798059',NULL);
/*!40000 ALTER TABLE `hare_operation` ENABLE KEYS */;
/*!40101 SET @saved_cs_client     = @@character_set_client */;
/*!40101 SET character_set_client = utf8mb4 */;
CREATE TABLE `hare_outbox` (
  `sequence` bigint NOT NULL AUTO_INCREMENT,
  `id` binary(16) NOT NULL,
  `topic` varchar(255) CHARACTER SET utf8mb4 COLLATE utf8mb4_0900_bin NOT NULL,
  `payload` longtext CHARACTER SET utf8mb4 COLLATE utf8mb4_0900_ai_ci NOT NULL,
  `headers` longtext CHARACTER SET utf8mb4 COLLATE utf8mb4_0900_ai_ci NOT NULL,
  `ordering_key` varchar(255) CHARACTER SET utf8mb4 COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `idempotency_key` varchar(255) CHARACTER SET utf8mb4 COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `created_at` datetime(6) NOT NULL DEFAULT (utc_timestamp(6)),
  `attempts` int NOT NULL DEFAULT '0',
  `max_attempts` int DEFAULT NULL,
  `last_error` text,
  `next_attempt_at` datetime(6) DEFAULT NULL,
  `lease_until` datetime(6) DEFAULT NULL,
  `leased_by` varchar(255) DEFAULT NULL,
  `lease_token` binary(16) DEFAULT NULL,
  `claims` int NOT NULL DEFAULT '0',
  `releases_key` tinyint(1) NOT NULL DEFAULT '0',
  `published_at` datetime(6) DEFAULT NULL,
  `dead_lettered_at` datetime(6) DEFAULT NULL,
  PRIMARY KEY (`sequence`),
  UNIQUE KEY `hare_outbox_id` (`id`),
  UNIQUE KEY `hare_outbox_idempotency_key` (`idempotency_key`),
  KEY `hare_outbox_pending` (`published_at`,`dead_lettered_at`,`next_attempt_at`,`sequence`),
  KEY `hare_outbox_lane` (`ordering_key`,`published_at`,`sequence`),
  KEY `hare_outbox_previous` (`ordering_key`,`topic`,`sequence`)
) ENGINE=InnoDB AUTO_INCREMENT=310 DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_ai_ci;
/*!40101 SET character_set_client = @saved_cs_client */;

/*!40000 ALTER TABLE `hare_outbox` DISABLE KEYS */;
INSERT INTO `hare_outbox` VALUES (1,0x01A2E732B2C37157AEB4C8517CD0F3F5,'library.loan.inserted','{\"model\":\"library.Loan\",\"operation\":\"insert\",\"pk\":1,\"changed\":null,\"before\":null,\"after\":{\"id\":1,\"status\":\"open\"},\"occurred_at\":\"2027-01-05T18:53:09.187655+00:00\"}','{}','library.Loan:1',NULL,'2027-01-05 18:53:09.188431',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-05 18:53:09.252209',NULL);
INSERT INTO `hare_outbox` VALUES (2,0x01A2E732B2C67040ADA0BF855B7D9B1B,'paid','{\"number\":1,\"text\":\"Zoë\'s \\\"tea\\\" \\\\ 茶\"}','{}',NULL,'invoice:1','2027-01-05 18:53:09.196425',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-05 18:53:09.252209',NULL);
INSERT INTO `hare_outbox` VALUES (3,0x01A2E732B31674EAA93C9D235FE201A1,'library.loan.updated','{\"model\":\"library.Loan\",\"operation\":\"update\",\"pk\":1,\"changed\":[\"status\"],\"before\":{\"id\":1,\"status\":\"open\"},\"after\":{\"id\":1,\"status\":\"returned\"},\"occurred_at\":\"2027-01-05T18:53:09.270651+00:00\"}','{}','library.Loan:1',NULL,'2027-01-05 18:53:09.271585',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_outbox` VALUES (4,0x01A2E732B31873AB9EC3F70D1FD9AE30,'blocking','{\"number\":1,\"text\":\"Zoë\'s \\\"tea\\\" \\\\ 茶\"}','{}','blocking',NULL,'2027-01-05 18:53:09.273609',1,1,'the receiver\'s answer: 422',NULL,NULL,NULL,NULL,0,0,NULL,'2027-01-05 18:53:09.324807');
INSERT INTO `hare_outbox` VALUES (5,0x01A2E732B31B733BBE37CD92E9F55C1A,'skipped','{\"number\":1,\"text\":\"Zoë\'s \\\"tea\\\" \\\\ 茶\"}','{}','skipped',NULL,'2027-01-05 18:53:09.276797',1,1,'the receiver\'s answer: 422',NULL,NULL,NULL,NULL,0,1,NULL,'2027-01-05 18:53:09.324807');
INSERT INTO `hare_outbox` VALUES (6,0x01A2E732B31F7363A7C57D0700BE2D36,'retried','{\"number\":1,\"text\":\"Zoë\'s \\\"tea\\\" \\\\ 茶\"}','{}','retried',NULL,'2027-01-05 18:53:09.279986',1,NULL,'the receiver\'s answer: 422','2027-01-05 18:54:09.444616',NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_outbox` VALUES (7,0x01A2E732B32172C782B07BE0F80360A9,'blocking','{\"number\":2,\"text\":\"Zoë\'s \\\"tea\\\" \\\\ 茶\"}','{}','blocking',NULL,'2027-01-05 18:53:09.282412',0,1,NULL,'9999-01-01 00:00:00.000001',NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_outbox` VALUES (8,0x01A2E732B323720D96B3AF994117205D,'skipped','{\"number\":2,\"text\":\"Zoë\'s \\\"tea\\\" \\\\ 茶\"}','{}','skipped',NULL,'2027-01-05 18:53:09.284235',0,2,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_outbox` VALUES (9,0x01A2E732B32570B7806EFB5113EA80D5,'retried','{\"number\":2,\"text\":\"Zoë\'s \\\"tea\\\" \\\\ 茶\"}','{}','retried',NULL,'2027-01-05 18:53:09.286099',0,NULL,NULL,'9999-01-01 00:00:00.000001',NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_outbox` VALUES (307,0x01A2E732B42974DE9D85434A983A14F2,'later','{\"number\":1,\"text\":\"Zoë\'s \\\"tea\\\" \\\\ 茶\"}','{\"hare-not-before-ms\":\"7258118400000\"}',NULL,NULL,'2027-01-05 18:53:09.546717',0,NULL,NULL,'2200-01-01 00:00:00.000000',NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_outbox` VALUES (308,0x01A2E732B42C745096EC85D07E33DEAC,'paid','{\"number\":2,\"text\":\"Zoë\'s \\\"tea\\\" \\\\ 茶\"}','{\"tenant\":\"acme\"}',NULL,'invoice:2','2027-01-05 18:53:09.550138',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_outbox` VALUES (309,0x01A2E732C8C3733FBAC4994424FF9634,'leased','{\"number\":1,\"text\":\"Zoë\'s \\\"tea\\\" \\\\ 茶\"}','{\"hare-outbox-transaction-id\":\"01a2e732-c8c4-711d-ae1e-782b6c1d7de1\"}','leased',NULL,'2027-01-05 18:53:14.821582',0,NULL,NULL,NULL,'2027-01-05 18:53:24.891743','released',0x01A2E732C8EC710984A667A101E5D1B1,1,0,NULL,NULL);
/*!40000 ALTER TABLE `hare_outbox` ENABLE KEYS */;
/*!40101 SET @saved_cs_client     = @@character_set_client */;
/*!40101 SET character_set_client = utf8mb4 */;
CREATE TABLE `hare_rate_limit` (
  `receiver` varchar(255) CHARACTER SET utf8mb4 COLLATE utf8mb4_0900_bin NOT NULL,
  `empty_at_us` bigint NOT NULL,
  PRIMARY KEY (`receiver`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_ai_ci;
/*!40101 SET character_set_client = @saved_cs_client */;

/*!40000 ALTER TABLE `hare_rate_limit` DISABLE KEYS */;
INSERT INTO `hare_rate_limit` VALUES ('sms',1799175191137508);
/*!40000 ALTER TABLE `hare_rate_limit` ENABLE KEYS */;
/*!40101 SET @saved_cs_client     = @@character_set_client */;
/*!40101 SET character_set_client = utf8mb4 */;
CREATE TABLE `hare_schedule` (
  `outbox` varchar(255) CHARACTER SET utf8mb4 COLLATE utf8mb4_0900_bin NOT NULL,
  `schedule_key` varchar(255) CHARACTER SET utf8mb4 COLLATE utf8mb4_0900_bin NOT NULL,
  `sequence` bigint DEFAULT NULL,
  `event_id` binary(16) DEFAULT NULL,
  `late_events` longtext CHARACTER SET utf8mb4 COLLATE utf8mb4_0900_ai_ci,
  `cause_id` binary(16) DEFAULT NULL,
  `due_by` datetime(6) DEFAULT NULL,
  `earlier_causes` longtext CHARACTER SET utf8mb4 COLLATE utf8mb4_0900_ai_ci,
  PRIMARY KEY (`outbox`,`schedule_key`),
  KEY `hare_schedule_event` (`outbox`,`sequence`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_ai_ci;
/*!40101 SET character_set_client = @saved_cs_client */;

/*!40000 ALTER TABLE `hare_schedule` DISABLE KEYS */;
INSERT INTO `hare_schedule` VALUES ('billing_outbox','pending',4,0x01A2E732C15671A4AF9F7328BA63EF37,NULL,NULL,NULL,NULL);
INSERT INTO `hare_schedule` VALUES ('holds_outbox','pending',12,0x01A2E732C02D75B6AA71148AC523C621,NULL,NULL,NULL,NULL);
INSERT INTO `hare_schedule` VALUES ('holds_outbox','replaced',15,0x01A2E732C1017099A569CB42BBFA1574,NULL,NULL,NULL,NULL);
INSERT INTO `hare_schedule` VALUES ('holds_outbox','sent',11,0x01A2E732C02077BAAF3918D6AF82C97F,NULL,NULL,NULL,NULL);
INSERT INTO `hare_schedule` VALUES ('holds_outbox','undispatched',16,0x01A2E732C14973ABBC8BFAE9846D6A75,NULL,NULL,NULL,NULL);
INSERT INTO `hare_schedule` VALUES ('recalls_outbox','loan:1',5,0x01A2E732C49D7210A8FDAA49FBCDA0B8,'[[3,\"01a2e732-c416-7513-8a24-49d6c93f4a7e\"],[4,\"01a2e732-c45b-76dd-ab90-9355e71cde40\"]]',0x01A2E732C45B76DDAB909355E71CDE40,NULL,'[\"01a2e732-c416-7513-8a24-49d6c93f4a7e\"]');
INSERT INTO `hare_schedule` VALUES ('renewals_outbox','reindex',6,0x01A2E732C342735594E46E588623E64F,NULL,NULL,'2096-12-18 18:53:13.406060',NULL);
/*!40000 ALTER TABLE `hare_schedule` ENABLE KEYS */;
/*!40101 SET @saved_cs_client     = @@character_set_client */;
/*!40101 SET character_set_client = utf8mb4 */;
CREATE TABLE `hare_subscription` (
  `id` bigint NOT NULL AUTO_INCREMENT,
  `outbox` varchar(255) CHARACTER SET utf8mb4 COLLATE utf8mb4_0900_bin NOT NULL,
  `name` varchar(255) CHARACTER SET utf8mb4 COLLATE utf8mb4_0900_bin NOT NULL,
  `topics` longtext CHARACTER SET utf8mb4 COLLATE utf8mb4_0900_ai_ci NOT NULL,
  `revision` bigint NOT NULL,
  `created_at` datetime(6) NOT NULL,
  `served_at` datetime(6) DEFAULT NULL,
  `start_mode` varchar(255) CHARACTER SET utf8mb4 COLLATE utf8mb4_0900_bin NOT NULL,
  `is_started` tinyint(1) NOT NULL,
  `start_position` longtext CHARACTER SET utf8mb4 COLLATE utf8mb4_0900_ai_ci,
  `lease_token` binary(16) DEFAULT NULL,
  `lease_until` datetime(6) DEFAULT NULL,
  `pending_copy` longtext CHARACTER SET utf8mb4 COLLATE utf8mb4_0900_ai_ci,
  PRIMARY KEY (`id`),
  UNIQUE KEY `hare_subscription_name` (`outbox`,`name`)
) ENGINE=InnoDB AUTO_INCREMENT=1842355399488105381 DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_ai_ci;
/*!40101 SET character_set_client = @saved_cs_client */;

/*!40000 ALTER TABLE `hare_subscription` DISABLE KEYS */;
INSERT INTO `hare_subscription` VALUES (1842355395388710676,'shipping_outbox','courier','[\"label\"]',699998093872,'2027-01-05 18:53:10.815554','2027-01-05 18:53:11.260991','now',1,NULL,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842355395388710677,'shipping_outbox','sms','[\"sms\"]',308194660581,'2027-01-05 18:53:10.815554','2027-01-05 18:53:11.260991','now',1,NULL,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842355395388710678,'shipping_outbox','tracking','[\"library.parcel.*\",\"label\"]',214381516051,'2027-01-05 18:53:10.815554','2027-01-05 18:53:11.260991','now',1,NULL,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842355395932979737,'shipping_outbox','archive','[\"sms\"]',575052629087,'2027-01-05 18:53:11.343135',NULL,'retained',0,NULL,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842355396055466804,'fines_outbox','email','[\"notice\",\"reminder\"]',161279187674,'2027-01-05 18:53:11.469252',NULL,'now',1,NULL,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842355396435788059,'fines_outbox#names','mail','[]',1842355396055466804,'2027-01-05 18:53:11.836291',NULL,'former_name',1,NULL,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842355396448230544,'fines_outbox#changes','1842355396118241518','[]',1799175191843938,'2027-01-05 18:53:11.847046',NULL,'change',1,NULL,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842355396641113881,'holds_outbox','announce','[\"notice\"]',210870720244,'2027-01-05 18:53:12.038183','2027-01-05 18:53:12.900585','now',1,NULL,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842355396641113882,'holds_outbox','mail','[\"reminder\"]',532366472462,'2027-01-05 18:53:12.038183','2027-01-05 18:53:12.900585','now',1,NULL,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842355396641113883,'holds_outbox','prepare','[\"library.hold.inserted\",\"library.hold.updated\",\"library.hold.deleted\",\"library.hold.snapshot\"]',458282173220,'2027-01-05 18:53:12.038183','2027-01-05 18:53:12.900585','now',1,NULL,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842355398105280454,'recalls_outbox','alert','[\"hare.failed.print\"]',794220351294,'2027-01-05 18:53:13.464535',NULL,'now',1,NULL,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842355398122874518,'recalls_outbox','print','[\"letter\"]',953355024351,'2027-01-05 18:53:13.480536','2027-01-05 18:53:13.592127','now',1,NULL,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842355398250956963,'recalls_outbox','chase','[\"reminder\"]',2697957178,'2027-01-05 18:53:13.606414','2027-01-05 18:53:13.816862','now',1,NULL,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842355398497095843,'recalls_outbox','audit','[\"reminder\"]',363786083463,'2027-01-05 18:53:13.851365',NULL,'now',1,NULL,NULL,NULL,'{\"due_after_us\":1799175193846049,\"needs_all_rows\":true,\"position\":null,\"topics\":[\"reminder\"]}');
INSERT INTO `hare_subscription` VALUES (1842355398737418329,'invoices_outbox','unpaid','[\"hare.failed.card\"]',479330065156,'2027-01-05 18:53:14.087351',NULL,'now',1,NULL,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842355398795775688,'invoices_outbox','archive','[\"paid\",\"due\"]',676204800152,'2027-01-05 18:53:14.142374','2027-01-05 18:53:14.585626','now',1,NULL,NULL,NULL,'{\"due_after_us\":1799175194804551,\"needs_all_rows\":false,\"position\":null,\"topics\":[\"due\"]}');
INSERT INTO `hare_subscription` VALUES (1842355398795775689,'invoices_outbox','card','[\"charge\"]',592243781173,'2027-01-05 18:53:14.142374','2027-01-05 18:53:14.585626','now',1,NULL,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842355398795775690,'invoices_outbox','ledger','[\"paid\"]',123446091340,'2027-01-05 18:53:14.142374','2027-01-05 18:53:14.585626','now',1,NULL,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842355399394647890,'invoices_outbox','partner','[\"paid\",\"due\"]',243126861511,'2027-01-05 18:53:14.726664',NULL,'now',1,NULL,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842355399476593188,'invoices_outbox','customer','[\"paid\",\"due\"]',508508189649,'2027-01-05 18:53:14.801770',NULL,'now',1,NULL,NULL,NULL,'{\"due_after_us\":1799175194800397,\"needs_all_rows\":false,\"position\":null,\"topics\":[\"paid\",\"due\"]}');
INSERT INTO `hare_subscription` VALUES (1842355399483792416,'invoices_outbox#changes','1842355398795775688','[]',1799175194808094,'2027-01-05 18:53:14.808885',NULL,'change',1,NULL,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842355399488105380,'invoices_outbox#changes','1842355398645482080','[]',1799175194812338,'2027-01-05 18:53:14.812657',NULL,'change',1,NULL,NULL,NULL,NULL);
/*!40000 ALTER TABLE `hare_subscription` ENABLE KEYS */;
/*!40101 SET @saved_cs_client     = @@character_set_client */;
/*!40101 SET character_set_client = utf8mb4 */;
CREATE TABLE `hold` (
  `id` int NOT NULL,
  `status` varchar(255) NOT NULL,
  PRIMARY KEY (`id`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_ai_ci;
/*!40101 SET character_set_client = @saved_cs_client */;

/*!40000 ALTER TABLE `hold` DISABLE KEYS */;
INSERT INTO `hold` VALUES (1,'ready');
/*!40000 ALTER TABLE `hold` ENABLE KEYS */;
/*!40101 SET @saved_cs_client     = @@character_set_client */;
/*!40101 SET character_set_client = utf8mb4 */;
CREATE TABLE `holds_outbox` (
  `sequence` bigint NOT NULL AUTO_INCREMENT,
  `id` binary(16) NOT NULL,
  `topic` varchar(255) CHARACTER SET utf8mb4 COLLATE utf8mb4_0900_bin NOT NULL,
  `payload` longtext CHARACTER SET utf8mb4 COLLATE utf8mb4_0900_ai_ci NOT NULL,
  `headers` longtext CHARACTER SET utf8mb4 COLLATE utf8mb4_0900_ai_ci NOT NULL,
  `ordering_key` varchar(255) CHARACTER SET utf8mb4 COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `idempotency_key` varchar(255) CHARACTER SET utf8mb4 COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `created_at` datetime(6) NOT NULL DEFAULT (utc_timestamp(6)),
  `attempts` int NOT NULL DEFAULT '0',
  `max_attempts` int DEFAULT NULL,
  `last_error` text,
  `next_attempt_at` datetime(6) DEFAULT NULL,
  `lease_until` datetime(6) DEFAULT NULL,
  `leased_by` varchar(255) DEFAULT NULL,
  `lease_token` binary(16) DEFAULT NULL,
  `claims` int NOT NULL DEFAULT '0',
  `releases_key` tinyint(1) NOT NULL DEFAULT '0',
  `published_at` datetime(6) DEFAULT NULL,
  `dead_lettered_at` datetime(6) DEFAULT NULL,
  PRIMARY KEY (`sequence`),
  UNIQUE KEY `holds_outbox_id` (`id`),
  UNIQUE KEY `holds_outbox_idempotency_key` (`idempotency_key`),
  KEY `holds_outbox_topic` (`topic`,`sequence`),
  KEY `holds_outbox_pending` (`published_at`,`dead_lettered_at`,`next_attempt_at`,`sequence`),
  KEY `holds_outbox_lane` (`ordering_key`,`published_at`,`sequence`)
) ENGINE=InnoDB AUTO_INCREMENT=17 DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_ai_ci;
/*!40101 SET character_set_client = @saved_cs_client */;

/*!40000 ALTER TABLE `holds_outbox` DISABLE KEYS */;
INSERT INTO `holds_outbox` VALUES (1,0x01A2E732BE08737FA26183DA790FF37F,'library.hold.inserted','{\"model\":\"library.Hold\",\"operation\":\"insert\",\"pk\":1,\"changed\":null,\"before\":null,\"after\":{\"id\":1,\"status\":\"placed\"},\"occurred_at\":\"2027-01-05T18:53:12.071976+00:00\"}','{\"user\":\"ada\"}','library.Hold:1',NULL,'2027-01-05 18:53:12.072585',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-05 18:53:12.100577',NULL);
INSERT INTO `holds_outbox` VALUES (2,0x01A2E732BE8074D1A37AF90447911D6D,'library.hold.updated','{\"model\":\"library.Hold\",\"operation\":\"update\",\"pk\":1,\"changed\":[\"status\"],\"before\":{\"id\":1,\"status\":\"placed\"},\"after\":{\"id\":1,\"status\":\"ready\"},\"occurred_at\":\"2027-01-05T18:53:12.192787+00:00\"}','{\"user\":\"ada\",\"hare-cause-id\":\"01a2e732-be08-737f-a261-83da790ff37f\",\"hare-cause-depth\":1}','library.Hold:1',NULL,'2027-01-05 18:53:12.197424',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-05 18:53:12.259990',NULL);
INSERT INTO `holds_outbox` VALUES (3,0x01A2E732BE877086A92C975CBD92D2E5,'notice','{\"hold\":1}','{\"user\":\"ada\",\"hare-cause-id\":\"01a2e732-be08-737f-a261-83da790ff37f\",\"hare-cause-depth\":1}',NULL,NULL,'2027-01-05 18:53:12.200443',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-05 18:53:12.259990',NULL);
INSERT INTO `holds_outbox` VALUES (4,0x01A2E732BF177611BE3FF25B78AC377D,'receipt','1','{\"hare-cause-id\":\"01a2e732-be87-7086-a92c-975cbd92d2e5\",\"hare-cause-depth\":2}',NULL,NULL,'2027-01-05 18:53:12.344494',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-05 18:53:12.376684',NULL);
INSERT INTO `holds_outbox` VALUES (5,0x01A2E732BF547594AF6E4FA213ECEBC3,'library.patron.inserted','{\"model\":\"library.Patron\",\"operation\":\"insert\",\"pk\":1,\"changed\":null,\"before\":null,\"after\":{\"id\":1,\"name\":\"Max\"},\"occurred_at\":\"2027-01-05T18:53:12.404781+00:00\",\"hare_erased\":[\"email\"]}','{}','library.Patron:1',NULL,'2027-01-05 18:53:12.406333',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-05 18:53:12.509396',NULL);
INSERT INTO `holds_outbox` VALUES (6,0x01A2E732BF6474C99E11BB6986DE3EED,'library.patron.updated','{\"model\":\"library.Patron\",\"operation\":\"update\",\"pk\":1,\"changed\":[\"name\"],\"before\":{\"id\":1,\"name\":\"Max\"},\"after\":{\"id\":1,\"name\":\"Maxine\"},\"occurred_at\":\"2027-01-05T18:53:12.420628+00:00\",\"hare_erased\":[\"email\"]}','{}','library.Patron:1',NULL,'2027-01-05 18:53:12.422716',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-05 18:53:12.509396',NULL);
INSERT INTO `holds_outbox` VALUES (7,0x01A2E732BF71747DB7D9D2D51B1236DC,'library.patron.inserted','{\"model\":\"library.Patron\",\"operation\":\"insert\",\"pk\":2,\"changed\":null,\"before\":null,\"after\":{\"id\":2,\"name\":\"Max\"},\"occurred_at\":\"2027-01-05T18:53:12.433228+00:00\",\"hare_erased\":[\"email\"]}','{}','library.Patron:2',NULL,'2027-01-05 18:53:12.433968',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-05 18:53:12.509396',NULL);
INSERT INTO `holds_outbox` VALUES (8,0x01A2E732BF87762A91B5A1EFA3851397,'library.patron.updated','{\"model\":\"library.Patron\",\"operation\":\"update\",\"pk\":2,\"changed\":[\"email\"],\"before\":{\"id\":2,\"name\":\"Max\"},\"after\":{\"id\":2,\"name\":\"Max\"},\"occurred_at\":\"2027-01-05T18:53:12.455285+00:00\",\"hare_erased\":[\"email\"]}','{}','library.Patron:2',NULL,'2027-01-05 18:53:12.455815',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-05 18:53:12.509396',NULL);
INSERT INTO `holds_outbox` VALUES (9,0x01A2E732BF927435AEAE8A14A9E800B5,'library.patron.inserted','{\"model\":\"library.Patron\",\"operation\":\"insert\",\"pk\":3,\"changed\":null,\"before\":null,\"after\":{\"id\":3,\"name\":\"Max\"},\"occurred_at\":\"2027-01-05T18:53:12.465981+00:00\",\"hare_erased\":[\"email\"]}','{}','library.Patron:3',NULL,'2027-01-05 18:53:12.466398',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-05 18:53:12.509396',NULL);
INSERT INTO `holds_outbox` VALUES (10,0x01A2E732BFAA71638A80E60EA480CC90,'library.patron.deleted','{\"model\":\"library.Patron\",\"operation\":\"delete\",\"pk\":3,\"changed\":null,\"before\":{\"id\":3,\"name\":\"Max\"},\"after\":null,\"occurred_at\":\"2027-01-05T18:53:12.490549+00:00\",\"hare_erased\":[\"email\"]}','{}','library.Patron:3',NULL,'2027-01-05 18:53:12.493891',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-05 18:53:12.509396',NULL);
INSERT INTO `holds_outbox` VALUES (11,0x01A2E732C02077BAAF3918D6AF82C97F,'reminder','{\"text\":\"sent\"}','{\"hare-not-before-ms\":\"1577836800000\"}',NULL,NULL,'2027-01-05 18:53:12.616266',0,NULL,NULL,'2020-01-01 00:00:00.000000',NULL,'hare:dispatched',NULL,0,0,'2027-01-05 18:53:12.713673',NULL);
INSERT INTO `holds_outbox` VALUES (12,0x01A2E732C02D75B6AA71148AC523C621,'reminder','{\"text\":\"pending\"}','{\"hare-not-before-ms\":\"4102444800000\"}',NULL,NULL,'2027-01-05 18:53:12.628068',0,NULL,NULL,'2100-01-01 00:00:00.000000',NULL,'hare:dispatched',NULL,0,0,'2027-01-05 18:53:12.713673',NULL);
INSERT INTO `holds_outbox` VALUES (15,0x01A2E732C1017099A569CB42BBFA1574,'reminder','{\"text\":\"replacement\"}','{\"hare-not-before-ms\":\"4102444800000\"}',NULL,NULL,'2027-01-05 18:53:12.851843',0,NULL,NULL,'2100-01-01 00:00:00.000000',NULL,'hare:dispatched',NULL,0,0,'2027-01-05 18:53:12.887289',NULL);
INSERT INTO `holds_outbox` VALUES (16,0x01A2E732C14973ABBC8BFAE9846D6A75,'reminder','{\"text\":\"undispatched\"}','{\"hare-not-before-ms\":\"4102444800000\"}',NULL,NULL,'2027-01-05 18:53:12.916085',0,NULL,NULL,'2100-01-01 00:00:00.000000',NULL,NULL,NULL,0,0,NULL,NULL);
/*!40000 ALTER TABLE `holds_outbox` ENABLE KEYS */;
/*!40101 SET @saved_cs_client     = @@character_set_client */;
/*!40101 SET character_set_client = utf8mb4 */;
CREATE TABLE `invoices_outbox` (
  `sequence` bigint NOT NULL AUTO_INCREMENT,
  `id` binary(16) NOT NULL,
  `topic` varchar(255) CHARACTER SET utf8mb4 COLLATE utf8mb4_0900_bin NOT NULL,
  `payload` longtext CHARACTER SET utf8mb4 COLLATE utf8mb4_0900_ai_ci NOT NULL,
  `headers` longtext CHARACTER SET utf8mb4 COLLATE utf8mb4_0900_ai_ci NOT NULL,
  `ordering_key` varchar(255) CHARACTER SET utf8mb4 COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `idempotency_key` varchar(255) CHARACTER SET utf8mb4 COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `created_at` datetime(6) NOT NULL DEFAULT (utc_timestamp(6)),
  `attempts` int NOT NULL DEFAULT '0',
  `max_attempts` int DEFAULT NULL,
  `last_error` text,
  `next_attempt_at` datetime(6) DEFAULT NULL,
  `lease_until` datetime(6) DEFAULT NULL,
  `leased_by` varchar(255) DEFAULT NULL,
  `lease_token` binary(16) DEFAULT NULL,
  `claims` int NOT NULL DEFAULT '0',
  `releases_key` tinyint(1) NOT NULL DEFAULT '0',
  `published_at` datetime(6) DEFAULT NULL,
  `dead_lettered_at` datetime(6) DEFAULT NULL,
  `tenant` varchar(40) NOT NULL,
  PRIMARY KEY (`sequence`),
  UNIQUE KEY `invoices_outbox_id` (`id`),
  UNIQUE KEY `invoices_outbox_idempotency_key` (`idempotency_key`),
  KEY `invoices_outbox_topic` (`topic`,`sequence`),
  KEY `invoices_outbox_pending` (`published_at`,`dead_lettered_at`,`next_attempt_at`,`sequence`),
  KEY `invoices_outbox_lane` (`ordering_key`,`published_at`,`sequence`)
) ENGINE=InnoDB AUTO_INCREMENT=7 DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_ai_ci;
/*!40101 SET character_set_client = @saved_cs_client */;

/*!40000 ALTER TABLE `invoices_outbox` DISABLE KEYS */;
INSERT INTO `invoices_outbox` VALUES (1,0x01A2E732C64D7386A433B15850D11CCE,'paid','1','{\"hare-outbox-transaction-id\":\"01a2e732-c64f-7766-bfda-6d6dad7a585b\"}','paid',NULL,'2027-01-05 18:53:14.195518',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-05 18:53:14.284209',NULL,'acme');
INSERT INTO `invoices_outbox` VALUES (2,0x01A2E732C65C759489F79B53929FF6B6,'paid','2','{\"hare-outbox-transaction-id\":\"01a2e732-c65f-73b1-810e-111a5b6963b5\"}','paid',NULL,'2027-01-05 18:53:14.208151',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-05 18:53:14.284209',NULL,'acme');
INSERT INTO `invoices_outbox` VALUES (3,0x01A2E732C665715CA6258DD0598F0D49,'due','3','{\"hare-not-before-ms\":\"4102444800000\",\"hare-outbox-transaction-id\":\"01a2e732-c667-76ea-9b14-e5f488463fb5\"}','due',NULL,'2027-01-05 18:53:14.216595',0,NULL,NULL,'2100-01-01 00:00:00.000000',NULL,'hare:dispatched',NULL,0,0,'2027-01-05 18:53:14.284209',NULL,'acme');
INSERT INTO `invoices_outbox` VALUES (4,0x01A2E732C66D74C383653D630C1746D9,'charge','4','{\"hare-outbox-transaction-id\":\"01a2e732-c66e-749d-b0ae-291d04c62307\"}','charge',NULL,'2027-01-05 18:53:14.223921',0,1,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-05 18:53:14.284209',NULL,'acme');
INSERT INTO `invoices_outbox` VALUES (5,0x01A2E732C75972D79B2D0864EE601EE1,'hare.failed.card','{\"event_id\":\"01a2e732-c66d-74c3-8365-3d630c1746d9\",\"sequence\":4,\"subscription\":\"card\",\"subscription_id\":1842355398795775689,\"topic\":\"charge\"}','{\"hare-cause-id\":\"01a2e732-c66d-74c3-8365-3d630c1746d9\",\"hare-cause-depth\":1}',NULL,NULL,'2027-01-05 18:53:14.479932',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-05 18:53:14.547498',NULL,'acme');
INSERT INTO `invoices_outbox` VALUES (6,0x01A2E732C8BD7276A6C3EB281A08EB5B,'paid','5','{}','paid',NULL,'2027-01-05 18:53:14.813917',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL,'acme');
/*!40000 ALTER TABLE `invoices_outbox` ENABLE KEYS */;
/*!40101 SET @saved_cs_client     = @@character_set_client */;
/*!40101 SET character_set_client = utf8mb4 */;
CREATE TABLE `loan` (
  `id` int NOT NULL AUTO_INCREMENT,
  `status` varchar(255) NOT NULL,
  PRIMARY KEY (`id`)
) ENGINE=InnoDB AUTO_INCREMENT=2 DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_ai_ci;
/*!40101 SET character_set_client = @saved_cs_client */;

/*!40000 ALTER TABLE `loan` DISABLE KEYS */;
INSERT INTO `loan` VALUES (1,'returned');
/*!40000 ALTER TABLE `loan` ENABLE KEYS */;
/*!40101 SET @saved_cs_client     = @@character_set_client */;
/*!40101 SET character_set_client = utf8mb4 */;
CREATE TABLE `parcel` (
  `id` int NOT NULL,
  `status` varchar(255) NOT NULL,
  PRIMARY KEY (`id`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_ai_ci;
/*!40101 SET character_set_client = @saved_cs_client */;

/*!40000 ALTER TABLE `parcel` DISABLE KEYS */;
INSERT INTO `parcel` VALUES (1,'sent');
/*!40000 ALTER TABLE `parcel` ENABLE KEYS */;
/*!40101 SET @saved_cs_client     = @@character_set_client */;
/*!40101 SET character_set_client = utf8mb4 */;
CREATE TABLE `patron` (
  `id` int NOT NULL,
  `name` varchar(255) NOT NULL,
  `email` varchar(255) DEFAULT NULL,
  PRIMARY KEY (`id`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_ai_ci;
/*!40101 SET character_set_client = @saved_cs_client */;

/*!40000 ALTER TABLE `patron` DISABLE KEYS */;
INSERT INTO `patron` VALUES (1,'Maxine','max@example.com');
INSERT INTO `patron` VALUES (2,'Max','other@example.com');
/*!40000 ALTER TABLE `patron` ENABLE KEYS */;
/*!40101 SET @saved_cs_client     = @@character_set_client */;
/*!40101 SET character_set_client = utf8mb4 */;
CREATE TABLE `reader` (
  `id` int NOT NULL,
  `name` varchar(255) NOT NULL,
  PRIMARY KEY (`id`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_ai_ci;
/*!40101 SET character_set_client = @saved_cs_client */;

/*!40000 ALTER TABLE `reader` DISABLE KEYS */;
INSERT INTO `reader` VALUES (1,'Zoë');
/*!40000 ALTER TABLE `reader` ENABLE KEYS */;
/*!40101 SET @saved_cs_client     = @@character_set_client */;
/*!40101 SET character_set_client = utf8mb4 */;
CREATE TABLE `recalls_outbox` (
  `sequence` bigint NOT NULL AUTO_INCREMENT,
  `id` binary(16) NOT NULL,
  `topic` varchar(255) CHARACTER SET utf8mb4 COLLATE utf8mb4_0900_bin NOT NULL,
  `payload` longtext CHARACTER SET utf8mb4 COLLATE utf8mb4_0900_ai_ci NOT NULL,
  `headers` longtext CHARACTER SET utf8mb4 COLLATE utf8mb4_0900_ai_ci NOT NULL,
  `ordering_key` varchar(255) CHARACTER SET utf8mb4 COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `idempotency_key` varchar(255) CHARACTER SET utf8mb4 COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `created_at` datetime(6) NOT NULL DEFAULT (utc_timestamp(6)),
  `attempts` int NOT NULL DEFAULT '0',
  `max_attempts` int DEFAULT NULL,
  `last_error` text,
  `next_attempt_at` datetime(6) DEFAULT NULL,
  `lease_until` datetime(6) DEFAULT NULL,
  `leased_by` varchar(255) DEFAULT NULL,
  `lease_token` binary(16) DEFAULT NULL,
  `claims` int NOT NULL DEFAULT '0',
  `releases_key` tinyint(1) NOT NULL DEFAULT '0',
  `published_at` datetime(6) DEFAULT NULL,
  `dead_lettered_at` datetime(6) DEFAULT NULL,
  PRIMARY KEY (`sequence`),
  UNIQUE KEY `recalls_outbox_id` (`id`),
  UNIQUE KEY `recalls_outbox_idempotency_key` (`idempotency_key`),
  KEY `recalls_outbox_topic` (`topic`,`sequence`),
  KEY `recalls_outbox_pending` (`published_at`,`dead_lettered_at`,`next_attempt_at`,`sequence`),
  KEY `recalls_outbox_lane` (`ordering_key`,`published_at`,`sequence`)
) ENGINE=InnoDB AUTO_INCREMENT=6 DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_ai_ci;
/*!40101 SET character_set_client = @saved_cs_client */;

/*!40000 ALTER TABLE `recalls_outbox` DISABLE KEYS */;
INSERT INTO `recalls_outbox` VALUES (1,0x01A2E732C39577328E26F9C38084EE1D,'letter','1','{\"hare-outbox-transaction-id\":\"01a2e732-c396-76f6-9d49-06f78f7440ea\"}',NULL,NULL,'2027-01-05 18:53:13.495514',0,1,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-05 18:53:13.513657',NULL);
INSERT INTO `recalls_outbox` VALUES (2,0x01A2E732C3CC75678560F8E8344545DF,'hare.failed.print','{\"event_id\":\"01a2e732-c395-7732-8e26-f9c38084ee1d\",\"sequence\":1,\"subscription\":\"print\",\"subscription_id\":1842355398122874518,\"topic\":\"letter\"}','{\"hare-cause-id\":\"01a2e732-c395-7732-8e26-f9c38084ee1d\",\"hare-cause-depth\":1}',NULL,NULL,'2027-01-05 18:53:13.550964',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-05 18:53:13.572341',NULL);
INSERT INTO `recalls_outbox` VALUES (3,0x01A2E732C41675138A2449D6C93F4A7E,'reminder','1','{\"hare-not-before-ms\":\"1577836800000\",\"hare-outbox-transaction-id\":\"01a2e732-c419-7631-8d29-c18d58e1f2de\"}',NULL,NULL,'2027-01-05 18:53:13.629720',0,NULL,NULL,'2020-01-01 00:00:00.000000',NULL,'hare:dispatched',NULL,0,0,'2027-01-05 18:53:13.655418',NULL);
INSERT INTO `recalls_outbox` VALUES (4,0x01A2E732C45B76DDAB909355E71CDE40,'reminder','2','{\"hare-cause-id\":\"01a2e732-c416-7513-8a24-49d6c93f4a7e\",\"hare-cause-depth\":1,\"hare-not-before-ms\":\"1577836800000\",\"hare-outbox-transaction-id\":\"01a2e732-c45f-7792-89f1-57db41e336eb\"}',NULL,NULL,'2027-01-05 18:53:13.704929',0,NULL,NULL,'2020-01-01 00:00:00.000000',NULL,'hare:dispatched',NULL,0,0,'2027-01-05 18:53:13.739027',NULL);
INSERT INTO `recalls_outbox` VALUES (5,0x01A2E732C49D7210A8FDAA49FBCDA0B8,'reminder','3','{\"hare-cause-id\":\"01a2e732-c45b-76dd-ab90-9355e71cde40\",\"hare-cause-depth\":0,\"hare-not-before-ms\":\"4102444800000\",\"hare-outbox-transaction-id\":\"01a2e732-c49f-74e2-bb0e-480cf6e90083\"}',NULL,NULL,'2027-01-05 18:53:13.768748',0,NULL,NULL,'2100-01-01 00:00:00.000000',NULL,'hare:dispatched',NULL,0,0,'2027-01-05 18:53:13.785333',NULL);
/*!40000 ALTER TABLE `recalls_outbox` ENABLE KEYS */;
/*!40101 SET @saved_cs_client     = @@character_set_client */;
/*!40101 SET character_set_client = utf8mb4 */;
CREATE TABLE `renewal` (
  `id` int NOT NULL,
  `days` int NOT NULL,
  PRIMARY KEY (`id`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_ai_ci;
/*!40101 SET character_set_client = @saved_cs_client */;

/*!40000 ALTER TABLE `renewal` DISABLE KEYS */;
INSERT INTO `renewal` VALUES (1,14);
INSERT INTO `renewal` VALUES (2,14);
INSERT INTO `renewal` VALUES (3,14);
/*!40000 ALTER TABLE `renewal` ENABLE KEYS */;
/*!40101 SET @saved_cs_client     = @@character_set_client */;
/*!40101 SET character_set_client = utf8mb4 */;
CREATE TABLE `renewals_outbox` (
  `sequence` bigint NOT NULL AUTO_INCREMENT,
  `id` binary(16) NOT NULL,
  `topic` varchar(255) CHARACTER SET utf8mb4 COLLATE utf8mb4_0900_bin NOT NULL,
  `payload` longtext CHARACTER SET utf8mb4 COLLATE utf8mb4_0900_ai_ci NOT NULL,
  `headers` longtext CHARACTER SET utf8mb4 COLLATE utf8mb4_0900_ai_ci NOT NULL,
  `ordering_key` varchar(255) CHARACTER SET utf8mb4 COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `idempotency_key` varchar(255) CHARACTER SET utf8mb4 COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `created_at` datetime(6) NOT NULL DEFAULT (utc_timestamp(6)),
  `attempts` int NOT NULL DEFAULT '0',
  `max_attempts` int DEFAULT NULL,
  `last_error` text,
  `next_attempt_at` datetime(6) DEFAULT NULL,
  `lease_until` datetime(6) DEFAULT NULL,
  `leased_by` varchar(255) DEFAULT NULL,
  `lease_token` binary(16) DEFAULT NULL,
  `claims` int NOT NULL DEFAULT '0',
  `releases_key` tinyint(1) NOT NULL DEFAULT '0',
  `published_at` datetime(6) DEFAULT NULL,
  `dead_lettered_at` datetime(6) DEFAULT NULL,
  PRIMARY KEY (`sequence`),
  UNIQUE KEY `renewals_outbox_id` (`id`),
  UNIQUE KEY `renewals_outbox_idempotency_key` (`idempotency_key`),
  KEY `renewals_outbox_topic` (`topic`,`sequence`),
  KEY `renewals_outbox_pending` (`published_at`,`dead_lettered_at`,`next_attempt_at`,`sequence`),
  KEY `renewals_outbox_lane` (`ordering_key`,`published_at`,`sequence`)
) ENGINE=InnoDB AUTO_INCREMENT=7 DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_ai_ci;
/*!40101 SET character_set_client = @saved_cs_client */;

/*!40000 ALTER TABLE `renewals_outbox` DISABLE KEYS */;
INSERT INTO `renewals_outbox` VALUES (1,0x01A2E732C32877BE847CF95417CB74ED,'library.renewal.inserted','{\"model\":\"library.Renewal\",\"operation\":\"insert\",\"pk\":1,\"changed\":null,\"before\":null,\"after\":{\"id\":1,\"days\":14},\"occurred_at\":\"2027-01-05T18:53:13.384804+00:00\"}','{\"hare-outbox-transaction-id\":\"01a2e732-c321-765e-b1cb-054670f86f74\"}','library.Renewal:1',NULL,'2027-01-05 18:53:13.386745',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `renewals_outbox` VALUES (2,0x01A2E732C32D74BFA22B487CCA0E6A1E,'library.renewal.inserted','{\"model\":\"library.Renewal\",\"operation\":\"insert\",\"pk\":2,\"changed\":null,\"before\":null,\"after\":{\"id\":2,\"days\":14},\"occurred_at\":\"2027-01-05T18:53:13.389777+00:00\"}','{\"hare-outbox-transaction-id\":\"01a2e732-c321-765e-b1cb-054670f86f74\"}','library.Renewal:2',NULL,'2027-01-05 18:53:13.390111',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `renewals_outbox` VALUES (3,0x01A2E732C32E72E6A792CCC526654F0E,'receipt','2','{\"hare-outbox-transaction-id\":\"01a2e732-c321-765e-b1cb-054670f86f74\"}',NULL,NULL,'2027-01-05 18:53:13.390661',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `renewals_outbox` VALUES (4,0x01A2E732C33570ECA70CF91A3031D7D9,'library.renewal.inserted','{\"model\":\"library.Renewal\",\"operation\":\"insert\",\"pk\":3,\"changed\":null,\"before\":null,\"after\":{\"id\":3,\"days\":14},\"occurred_at\":\"2027-01-05T18:53:13.397218+00:00\"}','{\"hare-outbox-transaction-id\":\"01a2e732-c333-74d9-86d5-d663c416fbc9\"}','library.Renewal:3',NULL,'2027-01-05 18:53:13.397877',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `renewals_outbox` VALUES (6,0x01A2E732C342735594E46E588623E64F,'reindex','2','{\"hare-not-before-ms\":\"3375975193411\",\"hare-outbox-transaction-id\":\"01a2e732-c343-7418-85a8-3393ae2184a9\"}','reindex',NULL,'2027-01-05 18:53:13.425016',0,NULL,NULL,'2076-12-23 18:53:13.411861',NULL,NULL,NULL,0,0,NULL,NULL);
/*!40000 ALTER TABLE `renewals_outbox` ENABLE KEYS */;
/*!40101 SET @saved_cs_client     = @@character_set_client */;
/*!40101 SET character_set_client = utf8mb4 */;
CREATE TABLE `seaql_migrations` (
  `version` varchar(255) NOT NULL,
  `applied_at` bigint NOT NULL,
  PRIMARY KEY (`version`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_ai_ci;
/*!40101 SET character_set_client = @saved_cs_client */;

/*!40000 ALTER TABLE `seaql_migrations` DISABLE KEYS */;
INSERT INTO `seaql_migrations` VALUES ('fines',1799175191);
INSERT INTO `seaql_migrations` VALUES ('holds',1799175192);
INSERT INTO `seaql_migrations` VALUES ('invoices',1799175193);
INSERT INTO `seaql_migrations` VALUES ('recalls',1799175193);
INSERT INTO `seaql_migrations` VALUES ('renewals',1799175193);
INSERT INTO `seaql_migrations` VALUES ('shipping',1799175190);
INSERT INTO `seaql_migrations` VALUES ('tables',1799175189);
/*!40000 ALTER TABLE `seaql_migrations` ENABLE KEYS */;
/*!40101 SET @saved_cs_client     = @@character_set_client */;
/*!40101 SET character_set_client = utf8mb4 */;
CREATE TABLE `shipping_outbox` (
  `sequence` bigint NOT NULL AUTO_INCREMENT,
  `id` binary(16) NOT NULL,
  `topic` varchar(255) CHARACTER SET utf8mb4 COLLATE utf8mb4_0900_bin NOT NULL,
  `payload` longtext CHARACTER SET utf8mb4 COLLATE utf8mb4_0900_ai_ci NOT NULL,
  `headers` longtext CHARACTER SET utf8mb4 COLLATE utf8mb4_0900_ai_ci NOT NULL,
  `ordering_key` varchar(255) CHARACTER SET utf8mb4 COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `idempotency_key` varchar(255) CHARACTER SET utf8mb4 COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `created_at` datetime(6) NOT NULL DEFAULT (utc_timestamp(6)),
  `attempts` int NOT NULL DEFAULT '0',
  `max_attempts` int DEFAULT NULL,
  `last_error` text,
  `next_attempt_at` datetime(6) DEFAULT NULL,
  `lease_until` datetime(6) DEFAULT NULL,
  `leased_by` varchar(255) DEFAULT NULL,
  `lease_token` binary(16) DEFAULT NULL,
  `claims` int NOT NULL DEFAULT '0',
  `releases_key` tinyint(1) NOT NULL DEFAULT '0',
  `published_at` datetime(6) DEFAULT NULL,
  `dead_lettered_at` datetime(6) DEFAULT NULL,
  PRIMARY KEY (`sequence`),
  UNIQUE KEY `shipping_outbox_id` (`id`),
  UNIQUE KEY `shipping_outbox_idempotency_key` (`idempotency_key`),
  KEY `shipping_outbox_topic` (`topic`,`sequence`),
  KEY `shipping_outbox_pending` (`published_at`,`dead_lettered_at`,`next_attempt_at`,`sequence`),
  KEY `shipping_outbox_lane` (`ordering_key`,`published_at`,`sequence`)
) ENGINE=InnoDB AUTO_INCREMENT=9 DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_ai_ci;
/*!40101 SET character_set_client = @saved_cs_client */;

/*!40000 ALTER TABLE `shipping_outbox` DISABLE KEYS */;
INSERT INTO `shipping_outbox` VALUES (2,0x01A2E732BA1275C3A4D5567F1DB7CDCC,'library.parcel.updated','{\"model\":\"library.Parcel\",\"operation\":\"update\",\"pk\":1,\"changed\":[\"status\"],\"before\":{\"id\":1,\"status\":\"packed\"},\"after\":{\"id\":1,\"status\":\"sent\"},\"occurred_at\":\"2027-01-05T18:53:11.058329+00:00\"}','{}','library.Parcel:1',NULL,'2027-01-05 18:53:11.059025',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-05 18:53:11.090086',NULL);
INSERT INTO `shipping_outbox` VALUES (3,0x01A2E732BA157314BF54B6874AE84952,'label','1','{}','a',NULL,'2027-01-05 18:53:11.062157',0,1,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-05 18:53:11.090086',NULL);
INSERT INTO `shipping_outbox` VALUES (4,0x01A2E732BA1C76DC96A764BAEF224231,'label','2','{}','a',NULL,'2027-01-05 18:53:11.069596',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-05 18:53:11.090086',NULL);
INSERT INTO `shipping_outbox` VALUES (5,0x01A2E732BA1F749CBF6B7FB08DBBEFD5,'label','3','{}','b',NULL,'2027-01-05 18:53:11.075602',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-05 18:53:11.090086',NULL);
INSERT INTO `shipping_outbox` VALUES (6,0x01A2E732BA257098AF13C55B24C99CF9,'sms','1','{}','c',NULL,'2027-01-05 18:53:11.078470',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-05 18:53:11.090086',NULL);
INSERT INTO `shipping_outbox` VALUES (7,0x01A2E732BA277217B7A6692FA519532F,'sms','2','{}','c',NULL,'2027-01-05 18:53:11.080448',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-05 18:53:11.090086',NULL);
INSERT INTO `shipping_outbox` VALUES (8,0x01A2E732BB4077179B14A861390F74F9,'label','4','{}','d',NULL,'2027-01-05 18:53:11.361348',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
/*!40000 ALTER TABLE `shipping_outbox` ENABLE KEYS */;
/*!40103 SET TIME_ZONE=@OLD_TIME_ZONE */;

/*!40101 SET SQL_MODE=@OLD_SQL_MODE */;
/*!40014 SET FOREIGN_KEY_CHECKS=@OLD_FOREIGN_KEY_CHECKS */;
/*!40014 SET UNIQUE_CHECKS=@OLD_UNIQUE_CHECKS */;
/*!40101 SET CHARACTER_SET_CLIENT=@OLD_CHARACTER_SET_CLIENT */;
/*!40101 SET CHARACTER_SET_RESULTS=@OLD_CHARACTER_SET_RESULTS */;
/*!40101 SET COLLATION_CONNECTION=@OLD_COLLATION_CONNECTION */;
/*!40111 SET SQL_NOTES=@OLD_SQL_NOTES */;

