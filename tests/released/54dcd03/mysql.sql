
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
INSERT INTO `billing_outbox` VALUES (1,0x01A2FB49A9FD7502B80B3EBBDC32CDCF,'invoice','1','{}','acme','1','2027-01-09 16:30:38.593525',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-09 16:30:38.663570',NULL,'acme',NULL);
INSERT INTO `billing_outbox` VALUES (2,0x01A2FB49AA047179A5BD9DEC8BE249E6,'invoice','1','{}','Acme','1','2027-01-09 16:30:38.598580',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL,'Acme','yes');
INSERT INTO `billing_outbox` VALUES (3,0x01A2FB49AA4B70589CA69095E0D8CC92,'invoice','2','{}','acme','2','2027-01-09 16:30:38.670373',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL,'acme',NULL);
INSERT INTO `billing_outbox` VALUES (4,0x01A2FB49B2AE7572801F986B09DFE282,'overdue','1','{\"hare-not-before-ms\":\"4102444800000\"}',NULL,NULL,'2027-01-09 16:30:40.816291',0,NULL,NULL,'2100-01-01 00:00:00.000000',NULL,NULL,NULL,0,0,NULL,NULL,'acme',NULL);
/*!40000 ALTER TABLE `billing_outbox` ENABLE KEYS */;
/*!40101 SET @saved_cs_client     = @@character_set_client */;
/*!40101 SET character_set_client = utf8mb4 */;
CREATE TABLE `booking` (
  `id` int NOT NULL,
  `branch_id` int NOT NULL,
  `room` varchar(255) NOT NULL,
  PRIMARY KEY (`id`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_ai_ci;
/*!40101 SET character_set_client = @saved_cs_client */;

/*!40000 ALTER TABLE `booking` DISABLE KEYS */;
INSERT INTO `booking` VALUES (1,1,'cellar 1');
INSERT INTO `booking` VALUES (3,3,'cellar 3');
/*!40000 ALTER TABLE `booking` ENABLE KEYS */;
/*!40101 SET @saved_cs_client     = @@character_set_client */;
/*!40101 SET character_set_client = utf8mb4 */;
CREATE TABLE `bookings_outbox` (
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
  `branch_id` int NOT NULL,
  `hare_header_7d6780e4032b48f2` varbinary(512) GENERATED ALWAYS AS ((case when (locate(0x2275736572223a,cast(convert(`headers` using utf8mb4) as char charset binary)) > 0) then (case when (locate(0x2275736572223a,substr(cast(convert(`headers` using utf8mb4) as char charset binary),(locate(0x2275736572223a,cast(convert(`headers` using utf8mb4) as char charset binary)) + 1))) > 0) then _utf8mb4'*' else cast(substr(convert(replace(replace(replace(replace(substring_index(substring_index(substr(cast(convert(`headers` using utf8mb4) as char charset binary),(locate(0x2275736572223a,cast(convert(`headers` using utf8mb4) as char charset binary)) + 7)),_utf8mb4'}',1),(case substr(substr(cast(convert(`headers` using utf8mb4) as char charset binary),(locate(0x2275736572223a,cast(convert(`headers` using utf8mb4) as char charset binary)) + 7)),1,1) when _utf8mb4'{' then _utf8mb4'}' else _utf8mb4',' end),1),0x09,_utf8mb4''),0x0a,_utf8mb4''),0x0d,_utf8mb4''),0x20,_utf8mb4'') using utf8mb4),1,128) as char charset binary) end) end)) VIRTUAL /*!80023 INVISIBLE */,
  PRIMARY KEY (`sequence`),
  UNIQUE KEY `bookings_outbox_id` (`id`),
  UNIQUE KEY `bookings_outbox_idempotency_key` (`idempotency_key`),
  KEY `bookings_outbox_topic` (`topic`,`sequence`),
  KEY `bookings_outbox_pending` (`published_at`,`dead_lettered_at`,`next_attempt_at`,`sequence`),
  KEY `bookings_outbox_lane` (`ordering_key`,`published_at`,`sequence`),
  KEY `bookings_outbox_header_7d6780e4032b48f2` (`hare_header_7d6780e4032b48f2`,`sequence`)
) ENGINE=InnoDB AUTO_INCREMENT=14 DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_ai_ci;
/*!40101 SET character_set_client = @saved_cs_client */;

/*!40000 ALTER TABLE `bookings_outbox` DISABLE KEYS */;
INSERT INTO `bookings_outbox` (`sequence`, `id`, `topic`, `payload`, `headers`, `ordering_key`, `idempotency_key`, `created_at`, `attempts`, `max_attempts`, `last_error`, `next_attempt_at`, `lease_until`, `leased_by`, `lease_token`, `claims`, `releases_key`, `published_at`, `dead_lettered_at`, `branch_id`, `hare_header_7d6780e4032b48f2`) VALUES (1,0x01A2FB49B6797087BB581CC8A7C56106,'library.booking.1.inserted','{\"model\":\"library.Booking\",\"operation\":\"insert\",\"pk\":1,\"changed\":null,\"before\":null,\"after\":{\"id\":1,\"branch_id\":1,\"room\":\"attic 1\"},\"occurred_at\":\"2027-01-09T16:30:41.785419+00:00\"}','{\"user\":\"clerk 1\",\"hare-outbox-transaction-id\":\"01a2fb49-b676-7153-b22e-68aba9fbedd4\"}','library.Booking:1',NULL,'2027-01-09 16:30:41.786081',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-09 16:30:41.845166',NULL,1,DEFAULT);
INSERT INTO `bookings_outbox` (`sequence`, `id`, `topic`, `payload`, `headers`, `ordering_key`, `idempotency_key`, `created_at`, `attempts`, `max_attempts`, `last_error`, `next_attempt_at`, `lease_until`, `leased_by`, `lease_token`, `claims`, `releases_key`, `published_at`, `dead_lettered_at`, `branch_id`, `hare_header_7d6780e4032b48f2`) VALUES (2,0x01A2FB49B67B74F485FB38CEA9837A39,'public.1.paid','1','{\"hare-outbox-transaction-id\":\"01a2fb49-b67c-7331-ac31-cb171fe14482\"}','branch:1',NULL,'2027-01-09 16:30:41.789082',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-09 16:30:41.845166',NULL,1,DEFAULT);
INSERT INTO `bookings_outbox` (`sequence`, `id`, `topic`, `payload`, `headers`, `ordering_key`, `idempotency_key`, `created_at`, `attempts`, `max_attempts`, `last_error`, `next_attempt_at`, `lease_until`, `leased_by`, `lease_token`, `claims`, `releases_key`, `published_at`, `dead_lettered_at`, `branch_id`, `hare_header_7d6780e4032b48f2`) VALUES (3,0x01A2FB49B6837478A98CE84A49B42EDD,'library.booking.2.inserted','{\"changed\":null,\"model\":\"hare.Erased\",\"occurred_at\":\"1970-01-01T00:00:00+00:00\",\"operation\":\"delete\",\"pk\":null}','{}',NULL,NULL,'2027-01-09 16:30:41.796542',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-09 16:30:41.845166',NULL,2,DEFAULT);
INSERT INTO `bookings_outbox` (`sequence`, `id`, `topic`, `payload`, `headers`, `ordering_key`, `idempotency_key`, `created_at`, `attempts`, `max_attempts`, `last_error`, `next_attempt_at`, `lease_until`, `leased_by`, `lease_token`, `claims`, `releases_key`, `published_at`, `dead_lettered_at`, `branch_id`, `hare_header_7d6780e4032b48f2`) VALUES (4,0x01A2FB49B68772B58A15477EA638CFC6,'public.2.paid','{\"changed\":null,\"model\":\"hare.Erased\",\"occurred_at\":\"1970-01-01T00:00:00+00:00\",\"operation\":\"delete\",\"pk\":null}','{}',NULL,NULL,'2027-01-09 16:30:41.801159',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-09 16:30:41.845166',NULL,2,DEFAULT);
INSERT INTO `bookings_outbox` (`sequence`, `id`, `topic`, `payload`, `headers`, `ordering_key`, `idempotency_key`, `created_at`, `attempts`, `max_attempts`, `last_error`, `next_attempt_at`, `lease_until`, `leased_by`, `lease_token`, `claims`, `releases_key`, `published_at`, `dead_lettered_at`, `branch_id`, `hare_header_7d6780e4032b48f2`) VALUES (5,0x01A2FB49B68E710D8F2C51628B745B21,'library.booking.3.inserted','{\"model\":\"library.Booking\",\"operation\":\"insert\",\"pk\":3,\"changed\":null,\"before\":null,\"after\":{\"id\":3,\"branch_id\":3,\"room\":\"attic 3\"},\"occurred_at\":\"2027-01-09T16:30:41.806289+00:00\"}','{\"user\":\"clerk 3\",\"hare-outbox-transaction-id\":\"01a2fb49-b68c-70f4-b6c6-ccce31d6c48a\"}','library.Booking:3',NULL,'2027-01-09 16:30:41.806832',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-09 16:30:41.845166',NULL,3,DEFAULT);
INSERT INTO `bookings_outbox` (`sequence`, `id`, `topic`, `payload`, `headers`, `ordering_key`, `idempotency_key`, `created_at`, `attempts`, `max_attempts`, `last_error`, `next_attempt_at`, `lease_until`, `leased_by`, `lease_token`, `claims`, `releases_key`, `published_at`, `dead_lettered_at`, `branch_id`, `hare_header_7d6780e4032b48f2`) VALUES (6,0x01A2FB49B69077068601B0665C1BAD57,'public.3.paid','3','{\"hare-outbox-transaction-id\":\"01a2fb49-b691-7360-a544-501050093bb1\"}','branch:3',NULL,'2027-01-09 16:30:41.809308',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-09 16:30:41.845166',NULL,3,DEFAULT);
INSERT INTO `bookings_outbox` (`sequence`, `id`, `topic`, `payload`, `headers`, `ordering_key`, `idempotency_key`, `created_at`, `attempts`, `max_attempts`, `last_error`, `next_attempt_at`, `lease_until`, `leased_by`, `lease_token`, `claims`, `releases_key`, `published_at`, `dead_lettered_at`, `branch_id`, `hare_header_7d6780e4032b48f2`) VALUES (7,0x01A2FB49B69872A09B823BD31F7A35D2,'library.booking.2.deleted','{\"changed\":null,\"model\":\"hare.Erased\",\"occurred_at\":\"1970-01-01T00:00:00+00:00\",\"operation\":\"delete\",\"pk\":null}','{}',NULL,NULL,'2027-01-09 16:30:41.816372',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-09 16:30:41.845166',NULL,2,DEFAULT);
INSERT INTO `bookings_outbox` (`sequence`, `id`, `topic`, `payload`, `headers`, `ordering_key`, `idempotency_key`, `created_at`, `attempts`, `max_attempts`, `last_error`, `next_attempt_at`, `lease_until`, `leased_by`, `lease_token`, `claims`, `releases_key`, `published_at`, `dead_lettered_at`, `branch_id`, `hare_header_7d6780e4032b48f2`) VALUES (8,0x01A2FB49B725742F99CF671245F57658,'hare.disabled','{\"event_id\":\"01a2fb49-b67b-74f4-85fb-38cea9837a39\",\"last_error\":\"status 500\",\"reason\":\"failing\",\"subscription\":\"hook\"}','{\"hare-cause-id\":\"01a2fb49-b67b-74f4-85fb-38cea9837a39\",\"hare-cause-depth\":1}',NULL,NULL,'2027-01-09 16:30:41.958152',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-09 16:30:41.993962',NULL,1,DEFAULT);
INSERT INTO `bookings_outbox` (`sequence`, `id`, `topic`, `payload`, `headers`, `ordering_key`, `idempotency_key`, `created_at`, `attempts`, `max_attempts`, `last_error`, `next_attempt_at`, `lease_until`, `leased_by`, `lease_token`, `claims`, `releases_key`, `published_at`, `dead_lettered_at`, `branch_id`, `hare_header_7d6780e4032b48f2`) VALUES (9,0x01A2FB49B72C76C8BD51BF2B02617B38,'hare.disabled','{\"event_id\":\"01a2fb49-b67b-74f4-85fb-38cea9837a39\",\"last_error\":\"status 500\",\"reason\":\"failing\",\"subscription\":\"revived\"}','{\"hare-cause-id\":\"01a2fb49-b67b-74f4-85fb-38cea9837a39\",\"hare-cause-depth\":1}',NULL,NULL,'2027-01-09 16:30:41.965778',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-09 16:30:41.993962',NULL,1,DEFAULT);
INSERT INTO `bookings_outbox` (`sequence`, `id`, `topic`, `payload`, `headers`, `ordering_key`, `idempotency_key`, `created_at`, `attempts`, `max_attempts`, `last_error`, `next_attempt_at`, `lease_until`, `leased_by`, `lease_token`, `claims`, `releases_key`, `published_at`, `dead_lettered_at`, `branch_id`, `hare_header_7d6780e4032b48f2`) VALUES (10,0x01A2FB49B81D773BA5E5B11CFEFDC828,'library.booking.1.updated','{\"model\":\"library.Booking\",\"operation\":\"update\",\"pk\":1,\"changed\":[\"branch_id\",\"room\"],\"before\":{\"id\":1,\"branch_id\":1,\"room\":\"attic 1\"},\"after\":{\"id\":1,\"branch_id\":1,\"room\":\"cellar 1\"},\"occurred_at\":\"2027-01-09T16:30:42.205293+00:00\"}','{\"hare-outbox-transaction-id\":\"01a2fb49-b818-70b2-a32b-890498020b61\"}','library.Booking:1',NULL,'2027-01-09 16:30:42.205633',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL,1,DEFAULT);
INSERT INTO `bookings_outbox` (`sequence`, `id`, `topic`, `payload`, `headers`, `ordering_key`, `idempotency_key`, `created_at`, `attempts`, `max_attempts`, `last_error`, `next_attempt_at`, `lease_until`, `leased_by`, `lease_token`, `claims`, `releases_key`, `published_at`, `dead_lettered_at`, `branch_id`, `hare_header_7d6780e4032b48f2`) VALUES (11,0x01A2FB49B81F76A88579F5E28FB84BD8,'public.1.moved','1','{\"hare-outbox-transaction-id\":\"01a2fb49-b820-7541-b1f8-06cde8f200f4\"}','branch:1',NULL,'2027-01-09 16:30:42.208537',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL,1,DEFAULT);
INSERT INTO `bookings_outbox` (`sequence`, `id`, `topic`, `payload`, `headers`, `ordering_key`, `idempotency_key`, `created_at`, `attempts`, `max_attempts`, `last_error`, `next_attempt_at`, `lease_until`, `leased_by`, `lease_token`, `claims`, `releases_key`, `published_at`, `dead_lettered_at`, `branch_id`, `hare_header_7d6780e4032b48f2`) VALUES (12,0x01A2FB49B8277617980E622451D68087,'library.booking.3.updated','{\"model\":\"library.Booking\",\"operation\":\"update\",\"pk\":3,\"changed\":[\"branch_id\",\"room\"],\"before\":{\"id\":3,\"branch_id\":3,\"room\":\"attic 3\"},\"after\":{\"id\":3,\"branch_id\":3,\"room\":\"cellar 3\"},\"occurred_at\":\"2027-01-09T16:30:42.215675+00:00\"}','{\"hare-outbox-transaction-id\":\"01a2fb49-b823-7134-bce4-08a976d32262\"}','library.Booking:3',NULL,'2027-01-09 16:30:42.216099',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL,3,DEFAULT);
INSERT INTO `bookings_outbox` (`sequence`, `id`, `topic`, `payload`, `headers`, `ordering_key`, `idempotency_key`, `created_at`, `attempts`, `max_attempts`, `last_error`, `next_attempt_at`, `lease_until`, `leased_by`, `lease_token`, `claims`, `releases_key`, `published_at`, `dead_lettered_at`, `branch_id`, `hare_header_7d6780e4032b48f2`) VALUES (13,0x01A2FB49B82A7499866567257B47BCEC,'public.3.moved','3','{\"hare-outbox-transaction-id\":\"01a2fb49-b82b-719d-ac5d-f27f2c29ad59\"}','branch:3',NULL,'2027-01-09 16:30:42.219908',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL,3,DEFAULT);
/*!40000 ALTER TABLE `bookings_outbox` ENABLE KEYS */;
/*!40101 SET @saved_cs_client     = @@character_set_client */;
/*!40101 SET character_set_client = utf8mb4 */;
CREATE TABLE `export` (
  `branch_id` int NOT NULL,
  `position` varchar(255) NOT NULL,
  PRIMARY KEY (`branch_id`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_ai_ci;
/*!40101 SET character_set_client = @saved_cs_client */;

/*!40000 ALTER TABLE `export` DISABLE KEYS */;
INSERT INTO `export` VALUES (1,'4.664a597a481a1.664a597f0cce1.664a597f0cce1.9.1.a7c56106.2');
/*!40000 ALTER TABLE `export` ENABLE KEYS */;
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
INSERT INTO `fines_outbox` VALUES (1,0x01A2FB49B0B377B68AD668C29FC8C4E6,'notice','1','{}','a',NULL,'2027-01-09 16:30:40.309026',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,1,'2027-01-09 16:30:40.334274',NULL);
INSERT INTO `fines_outbox` VALUES (3,0x01A2FB49B11676A0B5825DF103968BA5,'receipt','3','{}','b',NULL,'2027-01-09 16:30:40.407579',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-09 16:30:40.419341',NULL);
INSERT INTO `fines_outbox` VALUES (4,0x01A2FB49B11977A3A2E6461921ACB3C0,'reminder','4','{\"hare-not-before-ms\":\"4102444800000\"}','c',NULL,'2027-01-09 16:30:40.410528',0,NULL,NULL,'2100-01-01 00:00:00.000000',NULL,'hare:dispatched',NULL,0,0,'2027-01-09 16:30:40.419341',NULL);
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
INSERT INTO `hare_attempt` VALUES (0x01A2FB49A93A722A8B2D2D6D6B0D3318,0x01A2FB49A8CE718EB7553CE255A5CF96,1,'2027-01-09 16:30:38.395821','vm:22727:47673d2d','the receiver\'s answer: 422');
INSERT INTO `hare_attempt` VALUES (0x01A2FB49A93A722A8B2D2D6E82B63A0D,0x01A2FB49A8D370CF972AED6463C35269,1,'2027-01-09 16:30:38.395821','vm:22727:47673d2d','the receiver\'s answer: 422');
INSERT INTO `hare_attempt` VALUES (0x01A2FB49A9F2760E99C8266B74239E8F,0x01A2FB49A8D7709188A8B950A196810D,1,'2027-01-09 16:30:38.578953','vm:22727:f9683739','the receiver\'s answer: 422');
INSERT INTO `hare_attempt` VALUES (0x01A2FB49AFDE70009167BB074176C444,0x01A2FB49AF8D761CA67CD129D327294A,1,'2027-01-09 16:30:40.095168','hare:subscription:1842700533631399656:vm:22727:0f670c74','no such address');
INSERT INTO `hare_attempt` VALUES (0x01A2FB49AFDE70009167BB089A884996,0x01A2FB49AF9773A99A28E991ED3E2AF0,1,'2027-01-09 16:30:40.095168','hare:subscription:1842700533631399656:vm:22727:0f670c74','no such address');
INSERT INTO `hare_attempt` VALUES (0x01A2FB49B37970C7B24A4475478B55CD,0x01A2FB49B35171F99EBA07414BC90A72,1,'2027-01-09 16:30:41.018440','hare:subscription:1842700534738379724:vm:22727:b67eb1bb','out of paper');
INSERT INTO `hare_attempt` VALUES (0x01A2FB49B40070159A1005B9C9E4F37F,0x01A2FB49B3D272AE90686BDF605C689E,1,'2027-01-09 16:30:41.153332','hare:subscription:1842700534872416698:vm:22727:4009b0e6','the mailbox is full');
INSERT INTO `hare_attempt` VALUES (0x01A2FB49B56A71D9826E9E080D5A9C69,0x01A2FB49B50D7689875D6ACCC657A03C,1,'2027-01-09 16:30:41.514678','hare:subscription:1842700535178621143:vm:22727:7ccc84a0','declined');
INSERT INTO `hare_attempt` VALUES (0x01A2FB49B6D8740F9C5A0116246363F3,0x01A2FB49B67B74F485FB38CEA9837A39,1,'2027-01-09 16:30:41.881205','hare:subscription:1842700535531564473:vm:22727:a0ed5173','status 500');
INSERT INTO `hare_attempt` VALUES (0x01A2FB49B6E6775DAAE56D85CD4BD48C,0x01A2FB49B67B74F485FB38CEA9837A39,1,'2027-01-09 16:30:41.895264','hare:subscription:1842700535531564472:vm:22727:a0ed5173','status 500');
INSERT INTO `hare_attempt` VALUES (0x01A2FB49B72E7357A543C1E0086A285E,0x01A2FB49B67B74F485FB38CEA9837A39,2,'2027-01-09 16:30:41.967520','hare:subscription:1842700535531564472:vm:22727:a0ed5173','status 500');
INSERT INTO `hare_attempt` VALUES (0x01A2FB49B73470449434998B00A13849,0x01A2FB49B67B74F485FB38CEA9837A39,2,'2027-01-09 16:30:41.972588','hare:subscription:1842700535531564473:vm:22727:a0ed5173','status 500');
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
INSERT INTO `hare_delivery` VALUES (1,1842700533977124996,0x01A2FB49B0B377B68AD668C29FC8C4E6,'notice','a','2027-01-09 16:30:40.309026',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_delivery` VALUES (1,1842700534049557941,0x01A2FB49B0B377B68AD668C29FC8C4E6,'notice','a','2027-01-09 16:30:40.309026',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-09 16:30:40.363047',NULL);
INSERT INTO `hare_delivery` VALUES (1,1842700534290412660,0x01A2FB49B19E71D6BE754F37895A09C2,'library.hold.inserted','library.Hold:1','2027-01-09 16:30:40.542715',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-09 16:30:40.594970',NULL);
INSERT INTO `hare_delivery` VALUES (1,1842700534738379724,0x01A2FB49B35171F99EBA07414BC90A72,'letter',NULL,'2027-01-09 16:30:40.978442',1,1,'out of paper',NULL,NULL,NULL,NULL,0,0,NULL,'2027-01-09 16:30:41.015160');
INSERT INTO `hare_delivery` VALUES (1,1842700535087280467,0x01A2FB49B4FE73D68F3A619BA07B6405,'paid','paid','2027-01-09 16:30:41.407437',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_delivery` VALUES (1,1842700535178621142,0x01A2FB49B4FE73D68F3A619BA07B6405,'paid','paid','2027-01-09 16:30:41.407437',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-09 16:30:41.478453',NULL);
INSERT INTO `hare_delivery` VALUES (1,1842700535178621144,0x01A2FB49B4FE73D68F3A619BA07B6405,'paid','paid','2027-01-09 16:30:41.407437',0,NULL,NULL,'2027-01-09 16:30:41.560868',NULL,NULL,NULL,1,0,NULL,NULL);
INSERT INTO `hare_delivery` VALUES (1,1842700535531564470,0x01A2FB49B6797087BB581CC8A7C56106,'library.booking.1.inserted','library.Booking:1','2027-01-09 16:30:41.786081',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-09 16:30:41.909931',NULL);
INSERT INTO `hare_delivery` VALUES (1,1842700535531564474,0x01A2FB49B6797087BB581CC8A7C56106,'library.booking.1.inserted','library.Booking:1','2027-01-09 16:30:41.786081',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-09 16:30:41.921559',NULL);
INSERT INTO `hare_delivery` VALUES (2,1842700533631399658,0x01A2FB49AF8A7426B6D2E965687E78DD,'library.parcel.updated','library.Parcel:1','2027-01-09 16:30:40.011561',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-09 16:30:40.067525',NULL);
INSERT INTO `hare_delivery` VALUES (2,1842700534290412660,0x01A2FB49B1CC7661A8D68C4B2BC869D9,'library.hold.updated','library.Hold:1','2027-01-09 16:30:40.589714',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-09 16:30:40.623854',NULL);
INSERT INTO `hare_delivery` VALUES (2,1842700534679389823,0x01A2FB49B37475E59B1EE394C9C97734,'hare.failed.print',NULL,'2027-01-09 16:30:41.016389',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_delivery` VALUES (2,1842700535087280467,0x01A2FB49B5027715AB3043A87E32F757,'paid','paid','2027-01-09 16:30:41.411091',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_delivery` VALUES (2,1842700535178621142,0x01A2FB49B5027715AB3043A87E32F757,'paid','paid','2027-01-09 16:30:41.411091',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-09 16:30:41.478453',NULL);
INSERT INTO `hare_delivery` VALUES (2,1842700535178621144,0x01A2FB49B5027715AB3043A87E32F757,'paid','paid','2027-01-09 16:30:41.411091',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-09 16:30:41.494448',NULL);
INSERT INTO `hare_delivery` VALUES (2,1842700535531564470,0x01A2FB49B67B74F485FB38CEA9837A39,'public.1.paid','branch:1','2027-01-09 16:30:41.789082',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-09 16:30:41.909931',NULL);
INSERT INTO `hare_delivery` VALUES (3,1842700533631399656,0x01A2FB49AF8D761CA67CD129D327294A,'label','a','2027-01-09 16:30:40.016334',1,1,'no such address',NULL,NULL,NULL,NULL,0,0,NULL,'2027-01-09 16:30:40.093193');
INSERT INTO `hare_delivery` VALUES (3,1842700533631399658,0x01A2FB49AF8D761CA67CD129D327294A,'label','a','2027-01-09 16:30:40.016334',0,1,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-09 16:30:40.067525',NULL);
INSERT INTO `hare_delivery` VALUES (3,1842700534049557941,0x01A2FB49B11676A0B5825DF103968BA5,'receipt','b','2027-01-09 16:30:40.407579',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-09 16:30:40.438547',NULL);
INSERT INTO `hare_delivery` VALUES (3,1842700534290412658,0x01A2FB49B1CF76B3A7E66FBD104060AA,'notice',NULL,'2027-01-09 16:30:40.591239',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-09 16:30:40.632591',NULL);
INSERT INTO `hare_delivery` VALUES (3,1842700534872416698,0x01A2FB49B3D272AE90686BDF605C689E,'reminder',NULL,'2027-01-09 16:30:41.108980',1,NULL,'the mailbox is full','2027-01-09 17:32:39.235143',NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_delivery` VALUES (3,1842700535371840730,0x01A2FB49B50674FFA3EDF793B3BA8785,'due','due','2027-01-09 16:30:41.417914',0,NULL,NULL,'2100-01-01 00:00:00.000000',NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_delivery` VALUES (3,1842700535531564474,0x01A2FB49B6837478A98CE84A49B42EDD,'library.booking.2.inserted',NULL,'2027-01-09 16:30:41.796542',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-09 16:30:41.921559',NULL);
INSERT INTO `hare_delivery` VALUES (4,1842700533631399656,0x01A2FB49AF9474D4A180500337C7180C,'label','a','2027-01-09 16:30:40.021357',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_delivery` VALUES (4,1842700533631399658,0x01A2FB49AF9474D4A180500337C7180C,'label','a','2027-01-09 16:30:40.021357',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-09 16:30:40.067525',NULL);
INSERT INTO `hare_delivery` VALUES (4,1842700533977124996,0x01A2FB49B11977A3A2E6461921ACB3C0,'reminder','c','2027-01-09 16:30:40.410528',0,NULL,NULL,'2100-01-01 00:00:00.000000',NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_delivery` VALUES (4,1842700534872416698,0x01A2FB49B3F574A697884EEA30694382,'reminder',NULL,'2027-01-09 16:30:41.145733',0,NULL,NULL,'2020-01-01 00:00:00.000000',NULL,NULL,NULL,0,0,'2027-01-09 16:30:41.180774',NULL);
INSERT INTO `hare_delivery` VALUES (4,1842700535178621143,0x01A2FB49B50D7689875D6ACCC657A03C,'charge','charge','2027-01-09 16:30:41.423345',1,1,'declined',NULL,NULL,NULL,NULL,0,0,NULL,'2027-01-09 16:30:41.511479');
INSERT INTO `hare_delivery` VALUES (5,1842700533631399656,0x01A2FB49AF9773A99A28E991ED3E2AF0,'label','b','2027-01-09 16:30:40.024551',1,NULL,'no such address','2027-01-09 16:31:45.632958',NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_delivery` VALUES (5,1842700533631399658,0x01A2FB49AF9773A99A28E991ED3E2AF0,'label','b','2027-01-09 16:30:40.024551',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-09 16:30:40.067525',NULL);
INSERT INTO `hare_delivery` VALUES (5,1842700534872416698,0x01A2FB49B4147188905952DD0FF0A15F,'reminder',NULL,'2027-01-09 16:30:41.176645',0,NULL,NULL,'2100-01-01 00:00:00.000000',NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_delivery` VALUES (5,1842700535120743736,0x01A2FB49B565709199FBAD94A1F416CA,'hare.failed.card',NULL,'2027-01-09 16:30:41.512738',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_delivery` VALUES (5,1842700535531564471,0x01A2FB49B68E710D8F2C51628B745B21,'library.booking.3.inserted','library.Booking:3','2027-01-09 16:30:41.806832',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-09 16:30:41.898897',NULL);
INSERT INTO `hare_delivery` VALUES (5,1842700535531564474,0x01A2FB49B68E710D8F2C51628B745B21,'library.booking.3.inserted','library.Booking:3','2027-01-09 16:30:41.806832',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-09 16:30:41.921559',NULL);
INSERT INTO `hare_delivery` VALUES (6,1842700533631399657,0x01A2FB49AF9B70A989ADE0FE3A371EA1,'sms','c','2027-01-09 16:30:40.028385',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-09 16:30:40.080745',NULL);
INSERT INTO `hare_delivery` VALUES (6,1842700535531564471,0x01A2FB49B69077068601B0665C1BAD57,'public.3.paid','branch:3','2027-01-09 16:30:41.809308',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-09 16:30:41.898897',NULL);
INSERT INTO `hare_delivery` VALUES (7,1842700533631399657,0x01A2FB49AF9E723F97752920954BEAAC,'sms','c','2027-01-09 16:30:40.031234',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_delivery` VALUES (7,1842700535531564474,0x01A2FB49B69872A09B823BD31F7A35D2,'library.booking.2.deleted',NULL,'2027-01-09 16:30:41.816372',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-09 16:30:41.921559',NULL);
INSERT INTO `hare_delivery` VALUES (11,1842700534290412659,0x01A2FB49B24D759DB8DD69D5B8417E89,'reminder',NULL,'2027-01-09 16:30:40.720423',0,NULL,NULL,'2020-01-01 00:00:00.000000',NULL,NULL,NULL,0,0,'2027-01-09 16:30:40.766236',NULL);
INSERT INTO `hare_delivery` VALUES (12,1842700534290412659,0x01A2FB49B254731A824B187130D130BF,'reminder',NULL,'2027-01-09 16:30:40.727420',0,NULL,NULL,'2100-01-01 00:00:00.000000',NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_delivery` VALUES (15,1842700534290412659,0x01A2FB49B292746D907EACE4200E088E,'reminder',NULL,'2027-01-09 16:30:40.790540',0,NULL,NULL,'2100-01-01 00:00:00.000000',NULL,NULL,NULL,0,0,NULL,NULL);
/*!40000 ALTER TABLE `hare_delivery` ENABLE KEYS */;
/*!40101 SET @saved_cs_client     = @@character_set_client */;
/*!40101 SET character_set_client = utf8mb4 */;
CREATE TABLE `hare_form` (
  `id` binary(16) NOT NULL,
  `submitted_at` datetime(6) NOT NULL,
  `claim` binary(16) DEFAULT NULL,
  `result` longtext CHARACTER SET utf8mb4 COLLATE utf8mb4_0900_ai_ci,
  `error` longtext CHARACTER SET utf8mb4 COLLATE utf8mb4_0900_ai_ci,
  PRIMARY KEY (`id`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_ai_ci;
/*!40101 SET character_set_client = @saved_cs_client */;

/*!40000 ALTER TABLE `hare_form` DISABLE KEYS */;
INSERT INTO `hare_form` VALUES (0xE9F09CBC0E2FDF6E9768D889AF7B6916,'2027-01-09 16:30:42.293856',0x01A2FB49B87271188CBA5EB79FE937D7,'unmatched_pause-1',NULL);
/*!40000 ALTER TABLE `hare_form` ENABLE KEYS */;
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
  `hare_header_7d6780e4032b48f2` varbinary(512) GENERATED ALWAYS AS ((case when (locate(0x2275736572223a,cast(convert(`headers` using utf8mb4) as char charset binary)) > 0) then (case when (locate(0x2275736572223a,substr(cast(convert(`headers` using utf8mb4) as char charset binary),(locate(0x2275736572223a,cast(convert(`headers` using utf8mb4) as char charset binary)) + 1))) > 0) then _utf8mb4'*' else cast(substr(convert(replace(replace(replace(replace(substring_index(substring_index(substr(cast(convert(`headers` using utf8mb4) as char charset binary),(locate(0x2275736572223a,cast(convert(`headers` using utf8mb4) as char charset binary)) + 7)),_utf8mb4'}',1),(case substr(substr(cast(convert(`headers` using utf8mb4) as char charset binary),(locate(0x2275736572223a,cast(convert(`headers` using utf8mb4) as char charset binary)) + 7)),1,1) when _utf8mb4'{' then _utf8mb4'}' else _utf8mb4',' end),1),0x09,_utf8mb4''),0x0a,_utf8mb4''),0x0d,_utf8mb4''),0x20,_utf8mb4'') using utf8mb4),1,128) as char charset binary) end) end)) VIRTUAL /*!80023 INVISIBLE */,
  PRIMARY KEY (`sequence`),
  UNIQUE KEY `hare_history_id` (`id`),
  UNIQUE KEY `hare_history_idempotency_key` (`idempotency_key`),
  KEY `hare_history_topic` (`topic`,`sequence`),
  KEY `hare_history_pending` (`published_at`,`dead_lettered_at`,`next_attempt_at`,`sequence`),
  KEY `hare_history_lane` (`ordering_key`,`published_at`,`sequence`),
  KEY `hare_history_header_7d6780e4032b48f2` (`hare_header_7d6780e4032b48f2`,`sequence`)
) ENGINE=InnoDB AUTO_INCREMENT=21 DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_ai_ci;
/*!40101 SET character_set_client = @saved_cs_client */;

/*!40000 ALTER TABLE `hare_history` DISABLE KEYS */;
INSERT INTO `hare_history` (`sequence`, `id`, `topic`, `payload`, `headers`, `ordering_key`, `idempotency_key`, `created_at`, `attempts`, `max_attempts`, `last_error`, `next_attempt_at`, `lease_until`, `leased_by`, `lease_token`, `claims`, `releases_key`, `published_at`, `dead_lettered_at`, `hare_header_7d6780e4032b48f2`) VALUES (1,0x01A2FB49AA637778AEC8ABDE933AB3BD,'library.reader.snapshot','{\"model\":\"library.Reader\",\"operation\":\"snapshot\",\"pk\":1,\"changed\":null,\"before\":null,\"after\":{\"id\":1,\"name\":\"Zoe\"},\"occurred_at\":\"2027-01-09T16:30:38.691272+00:00\"}','{}','library.Reader:1',NULL,'2027-01-09 16:30:38.692987',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL,DEFAULT);
INSERT INTO `hare_history` (`sequence`, `id`, `topic`, `payload`, `headers`, `ordering_key`, `idempotency_key`, `created_at`, `attempts`, `max_attempts`, `last_error`, `next_attempt_at`, `lease_until`, `leased_by`, `lease_token`, `claims`, `releases_key`, `published_at`, `dead_lettered_at`, `hare_header_7d6780e4032b48f2`) VALUES (2,0x01A2FB49AA6B714192FD672CCC2A12B9,'library.reader.updated','{\"model\":\"library.Reader\",\"operation\":\"update\",\"pk\":1,\"changed\":[\"name\"],\"before\":{\"id\":1,\"name\":\"Zoe\"},\"after\":{\"id\":1,\"name\":\"Zoë\"},\"occurred_at\":\"2027-01-09T16:30:38.699740+00:00\"}','{\"user\":\"ada\"}','library.Reader:1',NULL,'2027-01-09 16:30:38.700610',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL,DEFAULT);
INSERT INTO `hare_history` (`sequence`, `id`, `topic`, `payload`, `headers`, `ordering_key`, `idempotency_key`, `created_at`, `attempts`, `max_attempts`, `last_error`, `next_attempt_at`, `lease_until`, `leased_by`, `lease_token`, `claims`, `releases_key`, `published_at`, `dead_lettered_at`, `hare_header_7d6780e4032b48f2`) VALUES (3,0x01A2FB49AA717097BB7F7583D53C6932,'library.reader.inserted','{\"model\":\"library.Reader\",\"operation\":\"insert\",\"pk\":2,\"changed\":null,\"before\":null,\"after\":{\"id\":2,\"name\":\"Max\"},\"occurred_at\":\"2027-01-09T16:30:38.705462+00:00\"}','{}','library.Reader:2',NULL,'2027-01-09 16:30:38.706278',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL,DEFAULT);
INSERT INTO `hare_history` (`sequence`, `id`, `topic`, `payload`, `headers`, `ordering_key`, `idempotency_key`, `created_at`, `attempts`, `max_attempts`, `last_error`, `next_attempt_at`, `lease_until`, `leased_by`, `lease_token`, `claims`, `releases_key`, `published_at`, `dead_lettered_at`, `hare_header_7d6780e4032b48f2`) VALUES (4,0x01A2FB49AA77751D98F6F38CBAF2A719,'library.reader.deleted','{\"model\":\"library.Reader\",\"operation\":\"delete\",\"pk\":2,\"changed\":null,\"before\":{\"id\":2,\"name\":\"Max\"},\"after\":null,\"occurred_at\":\"2027-01-09T16:30:38.711657+00:00\"}','{}','library.Reader:2',NULL,'2027-01-09 16:30:38.711958',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL,DEFAULT);
INSERT INTO `hare_history` (`sequence`, `id`, `topic`, `payload`, `headers`, `ordering_key`, `idempotency_key`, `created_at`, `attempts`, `max_attempts`, `last_error`, `next_attempt_at`, `lease_until`, `leased_by`, `lease_token`, `claims`, `releases_key`, `published_at`, `dead_lettered_at`, `hare_header_7d6780e4032b48f2`) VALUES (5,0x01A2FB49AA7B766A90CE0648053835D2,'library.reader.inserted','{\"changed\":null,\"model\":\"library.Reader\",\"occurred_at\":\"2027-01-09T16:30:38.715465+00:00\",\"operation\":\"insert\",\"pk\":3}','{}','library.Reader:3',NULL,'2027-01-09 16:30:38.715969',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL,DEFAULT);
INSERT INTO `hare_history` (`sequence`, `id`, `topic`, `payload`, `headers`, `ordering_key`, `idempotency_key`, `created_at`, `attempts`, `max_attempts`, `last_error`, `next_attempt_at`, `lease_until`, `leased_by`, `lease_token`, `claims`, `releases_key`, `published_at`, `dead_lettered_at`, `hare_header_7d6780e4032b48f2`) VALUES (6,0x01A2FB49AA827645B158A365B7108C73,'library.reader.deleted','{\"changed\":null,\"model\":\"library.Reader\",\"occurred_at\":\"2027-01-09T16:30:38.722453+00:00\",\"operation\":\"delete\",\"pk\":3}','{}','library.Reader:3',NULL,'2027-01-09 16:30:38.722782',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL,DEFAULT);
INSERT INTO `hare_history` (`sequence`, `id`, `topic`, `payload`, `headers`, `ordering_key`, `idempotency_key`, `created_at`, `attempts`, `max_attempts`, `last_error`, `next_attempt_at`, `lease_until`, `leased_by`, `lease_token`, `claims`, `releases_key`, `published_at`, `dead_lettered_at`, `hare_header_7d6780e4032b48f2`) VALUES (7,0x01A2FB49B19E71D6BE754F37895A09C2,'library.hold.inserted','{\"model\":\"library.Hold\",\"operation\":\"insert\",\"pk\":1,\"changed\":null,\"before\":null,\"after\":{\"id\":1,\"status\":\"placed\"},\"occurred_at\":\"2027-01-09T16:30:40.542114+00:00\"}','{\"user\":\"ada\"}','library.Hold:1',NULL,'2027-01-09 16:30:40.543129',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL,DEFAULT);
INSERT INTO `hare_history` (`sequence`, `id`, `topic`, `payload`, `headers`, `ordering_key`, `idempotency_key`, `created_at`, `attempts`, `max_attempts`, `last_error`, `next_attempt_at`, `lease_until`, `leased_by`, `lease_token`, `claims`, `releases_key`, `published_at`, `dead_lettered_at`, `hare_header_7d6780e4032b48f2`) VALUES (8,0x01A2FB49B1CC7661A8D68C4B2BC869D9,'library.hold.updated','{\"model\":\"library.Hold\",\"operation\":\"update\",\"pk\":1,\"changed\":[\"status\"],\"before\":{\"id\":1,\"status\":\"placed\"},\"after\":{\"id\":1,\"status\":\"ready\"},\"occurred_at\":\"2027-01-09T16:30:40.588837+00:00\"}','{\"user\":\"ada\",\"hare-cause-id\":\"01a2fb49-b19e-71d6-be75-4f37895a09c2\",\"hare-cause-depth\":1}','library.Hold:1',NULL,'2027-01-09 16:30:40.590281',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL,DEFAULT);
INSERT INTO `hare_history` (`sequence`, `id`, `topic`, `payload`, `headers`, `ordering_key`, `idempotency_key`, `created_at`, `attempts`, `max_attempts`, `last_error`, `next_attempt_at`, `lease_until`, `leased_by`, `lease_token`, `claims`, `releases_key`, `published_at`, `dead_lettered_at`, `hare_header_7d6780e4032b48f2`) VALUES (9,0x01A2FB49B2067174B781B34658BDED49,'library.patron.inserted','{\"model\":\"library.Patron\",\"operation\":\"insert\",\"pk\":1,\"changed\":null,\"before\":null,\"after\":{\"id\":1,\"name\":\"Max\"},\"occurred_at\":\"2027-01-09T16:30:40.646327+00:00\",\"hare_erased\":[\"email\"]}','{}','library.Patron:1',NULL,'2027-01-09 16:30:40.647015',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL,DEFAULT);
INSERT INTO `hare_history` (`sequence`, `id`, `topic`, `payload`, `headers`, `ordering_key`, `idempotency_key`, `created_at`, `attempts`, `max_attempts`, `last_error`, `next_attempt_at`, `lease_until`, `leased_by`, `lease_token`, `claims`, `releases_key`, `published_at`, `dead_lettered_at`, `hare_header_7d6780e4032b48f2`) VALUES (10,0x01A2FB49B20C7515848E4DAC0C8ADA12,'library.patron.updated','{\"model\":\"library.Patron\",\"operation\":\"update\",\"pk\":1,\"changed\":[\"name\"],\"before\":{\"id\":1,\"name\":\"Max\"},\"after\":{\"id\":1,\"name\":\"Maxine\"},\"occurred_at\":\"2027-01-09T16:30:40.652316+00:00\",\"hare_erased\":[\"email\"]}','{}','library.Patron:1',NULL,'2027-01-09 16:30:40.653277',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL,DEFAULT);
INSERT INTO `hare_history` (`sequence`, `id`, `topic`, `payload`, `headers`, `ordering_key`, `idempotency_key`, `created_at`, `attempts`, `max_attempts`, `last_error`, `next_attempt_at`, `lease_until`, `leased_by`, `lease_token`, `claims`, `releases_key`, `published_at`, `dead_lettered_at`, `hare_header_7d6780e4032b48f2`) VALUES (11,0x01A2FB49B21077BF8E9894C61C0C43CD,'library.patron.inserted','{\"model\":\"library.Patron\",\"operation\":\"insert\",\"pk\":2,\"changed\":null,\"before\":null,\"after\":{\"id\":2,\"name\":\"Max\"},\"occurred_at\":\"2027-01-09T16:30:40.656531+00:00\",\"hare_erased\":[\"email\"]}','{}','library.Patron:2',NULL,'2027-01-09 16:30:40.657951',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL,DEFAULT);
INSERT INTO `hare_history` (`sequence`, `id`, `topic`, `payload`, `headers`, `ordering_key`, `idempotency_key`, `created_at`, `attempts`, `max_attempts`, `last_error`, `next_attempt_at`, `lease_until`, `leased_by`, `lease_token`, `claims`, `releases_key`, `published_at`, `dead_lettered_at`, `hare_header_7d6780e4032b48f2`) VALUES (12,0x01A2FB49B21871499E213776AAE9DE37,'library.patron.updated','{\"model\":\"library.Patron\",\"operation\":\"update\",\"pk\":2,\"changed\":[\"email\"],\"before\":{\"id\":2,\"name\":\"Max\"},\"after\":{\"id\":2,\"name\":\"Max\"},\"occurred_at\":\"2027-01-09T16:30:40.664385+00:00\",\"hare_erased\":[\"email\"]}','{}','library.Patron:2',NULL,'2027-01-09 16:30:40.665249',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL,DEFAULT);
INSERT INTO `hare_history` (`sequence`, `id`, `topic`, `payload`, `headers`, `ordering_key`, `idempotency_key`, `created_at`, `attempts`, `max_attempts`, `last_error`, `next_attempt_at`, `lease_until`, `leased_by`, `lease_token`, `claims`, `releases_key`, `published_at`, `dead_lettered_at`, `hare_header_7d6780e4032b48f2`) VALUES (13,0x01A2FB49B21C752EA13F3ADE24B01DE3,'library.patron.inserted','{\"model\":\"library.Patron\",\"operation\":\"insert\",\"pk\":3,\"changed\":null,\"before\":null,\"after\":{\"id\":3,\"name\":\"Max\"},\"occurred_at\":\"2027-01-09T16:30:40.668286+00:00\",\"hare_erased\":[\"email\"]}','{}','library.Patron:3',NULL,'2027-01-09 16:30:40.669003',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL,DEFAULT);
INSERT INTO `hare_history` (`sequence`, `id`, `topic`, `payload`, `headers`, `ordering_key`, `idempotency_key`, `created_at`, `attempts`, `max_attempts`, `last_error`, `next_attempt_at`, `lease_until`, `leased_by`, `lease_token`, `claims`, `releases_key`, `published_at`, `dead_lettered_at`, `hare_header_7d6780e4032b48f2`) VALUES (14,0x01A2FB49B2217518BBE5D0F57B8D52F9,'library.patron.deleted','{\"model\":\"library.Patron\",\"operation\":\"delete\",\"pk\":3,\"changed\":null,\"before\":{\"id\":3,\"name\":\"Max\"},\"after\":null,\"occurred_at\":\"2027-01-09T16:30:40.673031+00:00\",\"hare_erased\":[\"email\"]}','{}','library.Patron:3',NULL,'2027-01-09 16:30:40.673842',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL,DEFAULT);
INSERT INTO `hare_history` (`sequence`, `id`, `topic`, `payload`, `headers`, `ordering_key`, `idempotency_key`, `created_at`, `attempts`, `max_attempts`, `last_error`, `next_attempt_at`, `lease_until`, `leased_by`, `lease_token`, `claims`, `releases_key`, `published_at`, `dead_lettered_at`, `hare_header_7d6780e4032b48f2`) VALUES (15,0x01A2FB49B6797087BB581CC8A7C56106,'library.booking.1.inserted','{\"model\":\"library.Booking\",\"operation\":\"insert\",\"pk\":1,\"changed\":null,\"before\":null,\"after\":{\"id\":1,\"branch_id\":1,\"room\":\"attic 1\"},\"occurred_at\":\"2027-01-09T16:30:41.785419+00:00\"}','{\"user\":\"clerk 1\",\"hare-outbox-transaction-id\":\"01a2fb49-b676-7153-b22e-68aba9fbedd4\"}','library.Booking:1',NULL,'2027-01-09 16:30:41.786497',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL,DEFAULT);
INSERT INTO `hare_history` (`sequence`, `id`, `topic`, `payload`, `headers`, `ordering_key`, `idempotency_key`, `created_at`, `attempts`, `max_attempts`, `last_error`, `next_attempt_at`, `lease_until`, `leased_by`, `lease_token`, `claims`, `releases_key`, `published_at`, `dead_lettered_at`, `hare_header_7d6780e4032b48f2`) VALUES (16,0x01A2FB49B6837478A98CE84A49B42EDD,'library.booking.2.inserted','{\"changed\":null,\"model\":\"hare.Erased\",\"occurred_at\":\"1970-01-01T00:00:00+00:00\",\"operation\":\"delete\",\"pk\":null}','{}',NULL,NULL,'2027-01-09 16:30:41.797675',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL,DEFAULT);
INSERT INTO `hare_history` (`sequence`, `id`, `topic`, `payload`, `headers`, `ordering_key`, `idempotency_key`, `created_at`, `attempts`, `max_attempts`, `last_error`, `next_attempt_at`, `lease_until`, `leased_by`, `lease_token`, `claims`, `releases_key`, `published_at`, `dead_lettered_at`, `hare_header_7d6780e4032b48f2`) VALUES (17,0x01A2FB49B68E710D8F2C51628B745B21,'library.booking.3.inserted','{\"model\":\"library.Booking\",\"operation\":\"insert\",\"pk\":3,\"changed\":null,\"before\":null,\"after\":{\"id\":3,\"branch_id\":3,\"room\":\"attic 3\"},\"occurred_at\":\"2027-01-09T16:30:41.806289+00:00\"}','{\"user\":\"clerk 3\",\"hare-outbox-transaction-id\":\"01a2fb49-b68c-70f4-b6c6-ccce31d6c48a\"}','library.Booking:3',NULL,'2027-01-09 16:30:41.807221',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL,DEFAULT);
INSERT INTO `hare_history` (`sequence`, `id`, `topic`, `payload`, `headers`, `ordering_key`, `idempotency_key`, `created_at`, `attempts`, `max_attempts`, `last_error`, `next_attempt_at`, `lease_until`, `leased_by`, `lease_token`, `claims`, `releases_key`, `published_at`, `dead_lettered_at`, `hare_header_7d6780e4032b48f2`) VALUES (18,0x01A2FB49B69872A09B823BD31F7A35D2,'library.booking.2.deleted','{\"changed\":null,\"model\":\"hare.Erased\",\"occurred_at\":\"1970-01-01T00:00:00+00:00\",\"operation\":\"delete\",\"pk\":null}','{}',NULL,NULL,'2027-01-09 16:30:41.816885',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL,DEFAULT);
INSERT INTO `hare_history` (`sequence`, `id`, `topic`, `payload`, `headers`, `ordering_key`, `idempotency_key`, `created_at`, `attempts`, `max_attempts`, `last_error`, `next_attempt_at`, `lease_until`, `leased_by`, `lease_token`, `claims`, `releases_key`, `published_at`, `dead_lettered_at`, `hare_header_7d6780e4032b48f2`) VALUES (19,0x01A2FB49B81D773BA5E5B11CFEFDC828,'library.booking.1.updated','{\"model\":\"library.Booking\",\"operation\":\"update\",\"pk\":1,\"changed\":[\"branch_id\",\"room\"],\"before\":{\"id\":1,\"branch_id\":1,\"room\":\"attic 1\"},\"after\":{\"id\":1,\"branch_id\":1,\"room\":\"cellar 1\"},\"occurred_at\":\"2027-01-09T16:30:42.205293+00:00\"}','{\"hare-outbox-transaction-id\":\"01a2fb49-b818-70b2-a32b-890498020b61\"}','library.Booking:1',NULL,'2027-01-09 16:30:42.206168',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL,DEFAULT);
INSERT INTO `hare_history` (`sequence`, `id`, `topic`, `payload`, `headers`, `ordering_key`, `idempotency_key`, `created_at`, `attempts`, `max_attempts`, `last_error`, `next_attempt_at`, `lease_until`, `leased_by`, `lease_token`, `claims`, `releases_key`, `published_at`, `dead_lettered_at`, `hare_header_7d6780e4032b48f2`) VALUES (20,0x01A2FB49B8277617980E622451D68087,'library.booking.3.updated','{\"model\":\"library.Booking\",\"operation\":\"update\",\"pk\":3,\"changed\":[\"branch_id\",\"room\"],\"before\":{\"id\":3,\"branch_id\":3,\"room\":\"attic 3\"},\"after\":{\"id\":3,\"branch_id\":3,\"room\":\"cellar 3\"},\"occurred_at\":\"2027-01-09T16:30:42.215675+00:00\"}','{\"hare-outbox-transaction-id\":\"01a2fb49-b823-7134-bce4-08a976d32262\"}','library.Booking:3',NULL,'2027-01-09 16:30:42.216764',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL,DEFAULT);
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
INSERT INTO `hare_horizon` VALUES ('fines_outbox','receipt','2027-01-09 16:30:40.313056');
INSERT INTO `hare_horizon` VALUES ('shipping_outbox','library.parcel.inserted','2027-01-09 16:30:39.907634');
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
INSERT INTO `hare_inbox` VALUES ('billing','0190163d-8694-739b-aea5-966c26f8ad91','2027-01-09 16:30:38.674846');
INSERT INTO `hare_inbox` VALUES ('mail','0190163d-8694-739b-aea5-966c26f8ad91','2027-01-09 16:30:38.678618');
INSERT INTO `hare_inbox` VALUES ('prepare','01a2fb49-b19e-71d6-be75-4f37895a09c2','2027-01-09 16:30:40.582168');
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
INSERT INTO `hare_migration` VALUES ('m20261201_000001_hare_create_outbox',1799512236);
INSERT INTO `hare_migration` VALUES ('m20261201_000002_hare_create_inbox',1799512236);
INSERT INTO `hare_migration` VALUES ('m20261221_000001_hare_leave_room',1799512236);
INSERT INTO `hare_migration` VALUES ('m20261222_000001_hare_index_previous',1799512236);
INSERT INTO `hare_migration` VALUES ('m20261222_000002_hare_create_operation',1799512236);
INSERT INTO `hare_migration` VALUES ('m20261222_000003_hare_create_history',1799512236);
INSERT INTO `hare_migration` VALUES ('m20261222_000004_hare_create_attempt',1799512236);
INSERT INTO `hare_migration` VALUES ('m20261222_000005_hare_drop_topic_index',1799512236);
INSERT INTO `hare_migration` VALUES ('m20261226_000001_hare_create_horizon',1799512236);
INSERT INTO `hare_migration` VALUES ('m20261226_000002_hare_create_history_horizon',1799512236);
INSERT INTO `hare_migration` VALUES ('m20261227_000001_hare_create_rate_limit',1799512236);
INSERT INTO `hare_migration` VALUES ('m20261227_000002_hare_create_subscription',1799512236);
INSERT INTO `hare_migration` VALUES ('m20261230_000001_hare_create_schedule',1799512236);
INSERT INTO `hare_migration` VALUES ('m20270101_000001_hare_extend_schedule',1799512237);
INSERT INTO `hare_migration` VALUES ('m20270101_000002_hare_drop_history_lane',1799512236);
INSERT INTO `hare_migration` VALUES ('m20270101_000003_hare_vacuum_outbox',1799512236);
INSERT INTO `hare_migration` VALUES ('m20270101_000004_hare_vacuum_delivery',1799512236);
INSERT INTO `hare_migration` VALUES ('m20270103_000001_hare_add_earlier_causes',1799512237);
INSERT INTO `hare_migration` VALUES ('m20270103_000002_hare_add_pending_copy',1799512236);
INSERT INTO `hare_migration` VALUES ('m20270105_000001_hare_convert_to_utf8mb4',1799512237);
INSERT INTO `hare_migration` VALUES ('m20270106_000001_hare_restrict_inbox',1799512237);
INSERT INTO `hare_migration` VALUES ('m20270106_000002_hare_restrict_tables',1799512237);
INSERT INTO `hare_migration` VALUES ('m20270107_000001_hare_add_disabling',1799512237);
INSERT INTO `hare_migration` VALUES ('m20270108_000001_hare_create_form',1799512237);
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
INSERT INTO `hare_operation` VALUES (0x01A2FB49AA9F73F0B99BBA46B1C26912,'hare_test_released.hare_outbox','replay','paid','vm:22727:be0162ad',NULL,NULL,'2027-01-09 16:30:38.752638','2027-01-09 16:31:39.777582','2027-01-09 16:30:39.779709',NULL);
INSERT INTO `hare_operation` VALUES (0x01A2FB49AEAD7223B8868377E665C6DD,'hare_test_released.hare_outbox','pause','later','ada',NULL,NULL,'2027-01-09 16:30:39.789857',NULL,'2027-01-09 16:30:39.798975','ada');
INSERT INTO `hare_operation` VALUES (0x01A2FB49AEBD7283BDDC77E846F6F8F5,'hare_test_released.hare_outbox','pause','mail.*','ada','the provider is down',NULL,'2027-01-09 16:30:39.805765',NULL,NULL,NULL);
INSERT INTO `hare_operation` VALUES (0x01A2FB49AEC475A196368C464D60615A,'hare_test_released.hare_outbox','pause','sms','ada',NULL,NULL,'2027-01-09 16:30:39.813404','2076-12-27 16:30:39.813404',NULL,NULL);
INSERT INTO `hare_operation` VALUES (0x01A2FB49B0127654B5CDADB93DC23D4F,'hare_test_released.shipping_outbox#1842700533631399658','pause','label','ada','moving',NULL,'2027-01-09 16:30:40.147451',NULL,NULL,NULL);
INSERT INTO `hare_operation` VALUES (0x01A2FB49B02F7091819E8019E4EF55C5,'hare_test_released.shipping_outbox','subscription',NULL,'ada','Created the subscription archive with the topics `sms`',0,'2027-01-09 16:30:40.176649',NULL,'2027-01-09 16:30:40.176649',NULL);
INSERT INTO `hare_operation` VALUES (0x01A2FB49B4A47750B27FC14E3A0F5ED2,'hare_test_released.invoices_outbox','subscription',NULL,'ada','Created the subscription former with the topics `paid`',0,'2027-01-09 16:30:41.317553',NULL,'2027-01-09 16:30:41.317553',NULL);
INSERT INTO `hare_operation` VALUES (0x01A2FB49B4C472108E010BA375A923BD,'hare_test_released.invoices_outbox','subscription',NULL,'ada','Created the subscription unpaid with the topics `hare.failed.card`',0,'2027-01-09 16:30:41.348732',NULL,'2027-01-09 16:30:41.348732',NULL);
INSERT INTO `hare_operation` VALUES (0x01A2FB49B59B70B2A89336B42AF66719,'hare_test_released.invoices_outbox#1842700535178621144','resend',NULL,'ada','the event 01a2fb49-b4fe-73d6-8f3a-619ba07b6405 (topic paid)',1,'2027-01-09 16:30:41.563728',NULL,'2027-01-09 16:30:41.563728',NULL);
INSERT INTO `hare_operation` VALUES (0x01A2FB49B5C477B5B0CDEF87512E0ACC,'hare_test_released.invoices_outbox','subscription',NULL,'ada','Created the subscription partner with the topics `paid`, `due`',0,'2027-01-09 16:30:41.605173',NULL,'2027-01-09 16:30:41.605173',NULL);
INSERT INTO `hare_operation` VALUES (0x01A2FB49B84274DC8A44673B1199B7E5,'hare_test_released.bookings_outbox','subscription',NULL,'ada','Enabled the subscription revived, with its missed events',0,'2027-01-09 16:30:42.243086',NULL,'2027-01-09 16:30:42.243086',NULL);
INSERT INTO `hare_operation` VALUES (0x01A2FB49B84D76C58570350EF8A865FE,'hare_test_released.bookings_outbox','subscription',NULL,'ada','Requested a backfill of the subscription search',0,'2027-01-09 16:30:42.253742',NULL,'2027-01-09 16:30:42.253742',NULL);
INSERT INTO `hare_operation` VALUES (0x01A2FB49B88170D388D6EE901B37D1D1,'hare_test_released.bookings_outbox','pause','reports','ada',NULL,NULL,'2027-01-09 16:30:42.306393',NULL,NULL,NULL);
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
  KEY `hare_outbox_lane` (`ordering_key`,`published_at`,`sequence`)
) ENGINE=InnoDB AUTO_INCREMENT=310 DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_ai_ci;
/*!40101 SET character_set_client = @saved_cs_client */;

/*!40000 ALTER TABLE `hare_outbox` DISABLE KEYS */;
INSERT INTO `hare_outbox` VALUES (1,0x01A2FB49A85377A0B26C6FD734133315,'library.loan.inserted','{\"model\":\"library.Loan\",\"operation\":\"insert\",\"pk\":1,\"changed\":null,\"before\":null,\"after\":{\"id\":1,\"status\":\"open\"},\"occurred_at\":\"2027-01-09T16:30:38.163795+00:00\"}','{}','library.Loan:1',NULL,'2027-01-09 16:30:38.165063',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-09 16:30:38.270783',NULL);
INSERT INTO `hare_outbox` VALUES (2,0x01A2FB49A856755994C10BD5F2E8AD29,'paid','{\"number\":1,\"text\":\"Zoë\'s \\\"tea\\\" \\\\ 茶\"}','{}',NULL,'invoice:1','2027-01-09 16:30:38.170232',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-09 16:30:38.270783',NULL);
INSERT INTO `hare_outbox` VALUES (3,0x01A2FB49A8CA7605BE23D8D9AB516712,'library.loan.updated','{\"model\":\"library.Loan\",\"operation\":\"update\",\"pk\":1,\"changed\":[\"status\"],\"before\":{\"id\":1,\"status\":\"open\"},\"after\":{\"id\":1,\"status\":\"returned\"},\"occurred_at\":\"2027-01-09T16:30:38.282323+00:00\"}','{}','library.Loan:1',NULL,'2027-01-09 16:30:38.282916',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_outbox` VALUES (4,0x01A2FB49A8CE718EB7553CE255A5CF96,'blocking','{\"number\":1,\"text\":\"Zoë\'s \\\"tea\\\" \\\\ 茶\"}','{}','blocking',NULL,'2027-01-09 16:30:38.288177',1,1,'the receiver\'s answer: 422',NULL,NULL,NULL,NULL,0,0,NULL,'2027-01-09 16:30:38.393230');
INSERT INTO `hare_outbox` VALUES (5,0x01A2FB49A8D370CF972AED6463C35269,'skipped','{\"number\":1,\"text\":\"Zoë\'s \\\"tea\\\" \\\\ 茶\"}','{}','skipped',NULL,'2027-01-09 16:30:38.292514',1,1,'the receiver\'s answer: 422',NULL,NULL,NULL,NULL,0,1,NULL,'2027-01-09 16:30:38.393230');
INSERT INTO `hare_outbox` VALUES (6,0x01A2FB49A8D7709188A8B950A196810D,'retried','{\"number\":1,\"text\":\"Zoë\'s \\\"tea\\\" \\\\ 茶\"}','{}','retried',NULL,'2027-01-09 16:30:38.296515',1,NULL,'the receiver\'s answer: 422','2027-01-09 16:31:38.576949',NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_outbox` VALUES (7,0x01A2FB49A8DB77618A75BC4D3706A7EB,'blocking','{\"number\":2,\"text\":\"Zoë\'s \\\"tea\\\" \\\\ 茶\"}','{}','blocking',NULL,'2027-01-09 16:30:38.299913',0,1,NULL,'9999-01-01 00:00:00.000001',NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_outbox` VALUES (8,0x01A2FB49A8DD768CB46D1EF419D96A58,'skipped','{\"number\":2,\"text\":\"Zoë\'s \\\"tea\\\" \\\\ 茶\"}','{}','skipped',NULL,'2027-01-09 16:30:38.302548',0,2,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_outbox` VALUES (9,0x01A2FB49A8E074679168B3C4F2E4D153,'retried','{\"number\":2,\"text\":\"Zoë\'s \\\"tea\\\" \\\\ 茶\"}','{}','retried',NULL,'2027-01-09 16:30:38.305144',0,NULL,NULL,'9999-01-01 00:00:00.000001',NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_outbox` VALUES (307,0x01A2FB49AA5873FC8D5960293C769E3E,'later','{\"number\":1,\"text\":\"Zoë\'s \\\"tea\\\" \\\\ 茶\"}','{\"hare-not-before-ms\":\"7258118400000\"}',NULL,NULL,'2027-01-09 16:30:38.681659',0,NULL,NULL,'2200-01-01 00:00:00.000000',NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_outbox` VALUES (308,0x01A2FB49AA5B760885D0275492AF92A0,'paid','{\"number\":2,\"text\":\"Zoë\'s \\\"tea\\\" \\\\ 茶\"}','{\"tenant\":\"acme\"}',NULL,'invoice:2','2027-01-09 16:30:38.684797',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_outbox` VALUES (309,0x01A2FB49B8ED736AA647C62E730B6A6D,'leased','{\"number\":1,\"text\":\"Zoë\'s \\\"tea\\\" \\\\ 茶\"}','{\"hare-outbox-transaction-id\":\"01a2fb49-b8ee-77de-9ac7-de896c805359\"}','leased',NULL,'2027-01-09 16:30:42.414792',0,NULL,NULL,NULL,'2027-01-09 16:30:52.481509','released',0x01A2FB49B92975BDB5B3F39B5BC337CD,1,0,NULL,NULL);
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
INSERT INTO `hare_rate_limit` VALUES ('sms',1799512240077546);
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
INSERT INTO `hare_schedule` VALUES ('billing_outbox','pending',4,0x01A2FB49B2AE7572801F986B09DFE282,NULL,NULL,NULL,NULL);
INSERT INTO `hare_schedule` VALUES ('holds_outbox','pending',12,0x01A2FB49B254731A824B187130D130BF,NULL,NULL,NULL,NULL);
INSERT INTO `hare_schedule` VALUES ('holds_outbox','replaced',15,0x01A2FB49B292746D907EACE4200E088E,NULL,NULL,NULL,NULL);
INSERT INTO `hare_schedule` VALUES ('holds_outbox','sent',11,0x01A2FB49B24D759DB8DD69D5B8417E89,NULL,NULL,NULL,NULL);
INSERT INTO `hare_schedule` VALUES ('holds_outbox','undispatched',16,0x01A2FB49B2A97191BC922773B58535B7,NULL,NULL,NULL,NULL);
INSERT INTO `hare_schedule` VALUES ('recalls_outbox','loan:1',5,0x01A2FB49B4147188905952DD0FF0A15F,'[[3,\"01a2fb49-b3d2-72ae-9068-6bdf605c689e\"],[4,\"01a2fb49-b3f5-74a6-9788-4eea30694382\"]]',0x01A2FB49B3F574A697884EEA30694382,NULL,'[\"01a2fb49-b3d2-72ae-9068-6bdf605c689e\"]');
INSERT INTO `hare_schedule` VALUES ('renewals_outbox','reindex',6,0x01A2FB49B2C977D695BE89ED68246FCE,NULL,NULL,'2096-12-22 16:30:40.837081',NULL);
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
  `disabled_at` datetime(6) DEFAULT NULL,
  `missed_since` datetime(6) DEFAULT NULL,
  `discard_before` datetime(6) DEFAULT NULL,
  `disabled_reason` longtext CHARACTER SET utf8mb4 COLLATE utf8mb4_0900_ai_ci,
  `recent_attempts` longtext CHARACTER SET utf8mb4 COLLATE utf8mb4_0900_ai_ci,
  PRIMARY KEY (`id`),
  UNIQUE KEY `hare_subscription_name` (`outbox`,`name`)
) ENGINE=InnoDB AUTO_INCREMENT=1842700536064667951 DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_ai_ci;
/*!40101 SET character_set_client = @saved_cs_client */;

/*!40000 ALTER TABLE `hare_subscription` DISABLE KEYS */;
INSERT INTO `hare_subscription` VALUES (1842700533631399656,'shipping_outbox','courier','[\"label\"]',334080624431,'2027-01-09 16:30:39.877518','2027-01-09 16:30:40.126035','now',1,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842700533631399657,'shipping_outbox','sms','[\"sms\"]',105840932317,'2027-01-09 16:30:39.877518','2027-01-09 16:30:40.126035','now',1,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842700533631399658,'shipping_outbox','tracking','[\"library.parcel.*\",\"label\"]',971387858328,'2027-01-09 16:30:39.877518','2027-01-09 16:30:40.126035','now',1,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842700533933497483,'shipping_outbox','archive','[\"sms\"]',27262693925,'2027-01-09 16:30:40.171211',NULL,'retained',0,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842700533977124996,'fines_outbox','email','[\"notice\",\"reminder\"]',534796286613,'2027-01-09 16:30:40.214897',NULL,'now',1,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842700534223717874,'fines_outbox#names','mail','[]',1842700533977124996,'2027-01-09 16:30:40.455234',NULL,'former_name',1,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842700534232898475,'fines_outbox#changes','1842700534049557941','[]',1799512240461433,'2027-01-09 16:30:40.462269',NULL,'change',1,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842700534290412658,'holds_outbox','announce','[\"notice\"]',871328152484,'2027-01-09 16:30:40.519866','2027-01-09 16:30:40.806882','now',1,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842700534290412659,'holds_outbox','mail','[\"reminder\"]',21472076850,'2027-01-09 16:30:40.519866','2027-01-09 16:30:40.806882','now',1,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842700534290412660,'holds_outbox','prepare','[\"library.hold.inserted\",\"library.hold.updated\",\"library.hold.deleted\",\"library.hold.snapshot\"]',581335694402,'2027-01-09 16:30:40.519866','2027-01-09 16:30:40.806882','now',1,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842700534679389823,'recalls_outbox','alert','[\"hare.failed.print\"]',328484885386,'2027-01-09 16:30:40.899522',NULL,'now',1,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842700534738379724,'recalls_outbox','print','[\"letter\"]',901536520361,'2027-01-09 16:30:40.958008','2027-01-09 16:30:41.039708','now',1,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842700534872416698,'recalls_outbox','chase','[\"reminder\"]',683991089989,'2027-01-09 16:30:41.087680','2027-01-09 16:30:41.206692','now',1,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842700535028246171,'recalls_outbox','audit','[\"reminder\"]',999403334952,'2027-01-09 16:30:41.240360',NULL,'now',1,NULL,NULL,NULL,'{\"due_after_us\":1799512241239153,\"needs_all_rows\":true,\"position\":null,\"topics\":[\"reminder\"]}',NULL,NULL,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842700535120743736,'invoices_outbox','unpaid','[\"hare.failed.card\"]',636022286415,'2027-01-09 16:30:41.330321',NULL,'now',1,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842700535178621142,'invoices_outbox','archive','[\"paid\",\"due\"]',1065846274002,'2027-01-09 16:30:41.387322','2027-01-09 16:30:41.537368','now',1,NULL,NULL,NULL,'{\"due_after_us\":1799512241610891,\"needs_all_rows\":false,\"position\":null,\"topics\":[\"due\"]}',NULL,NULL,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842700535178621143,'invoices_outbox','card','[\"charge\"]',74892902077,'2027-01-09 16:30:41.387322','2027-01-09 16:30:41.537368','now',1,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842700535178621144,'invoices_outbox','ledger','[\"paid\"]',741933218573,'2027-01-09 16:30:41.387322','2027-01-09 16:30:41.537368','now',1,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842700535371840730,'invoices_outbox','partner','[\"paid\",\"due\"]',528623737149,'2027-01-09 16:30:41.575788',NULL,'now',1,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842700535406462034,'invoices_outbox','customer','[\"paid\",\"due\"]',794073273438,'2027-01-09 16:30:41.608456',NULL,'now',1,NULL,NULL,NULL,'{\"due_after_us\":1799512241606992,\"needs_all_rows\":false,\"position\":null,\"topics\":[\"paid\",\"due\"]}',NULL,NULL,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842700535412502526,'invoices_outbox#changes','1842700535178621142','[]',1799512241613320,'2027-01-09 16:30:41.613918',NULL,'change',1,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842700535416531262,'invoices_outbox#changes','1842700535087280467','[]',1799512241617274,'2027-01-09 16:30:41.617877',NULL,'change',1,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842700535531564470,'bookings_outbox','branch-1','[\"library.booking.1.inserted\",\"library.booking.1.updated\",\"library.booking.1.deleted\",\"library.booking.1.snapshot\",\"public.1.*\"]',93444556339,'2027-01-09 16:30:41.732238','2027-01-09 16:30:42.084835','now',1,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842700535531564471,'bookings_outbox','branch-3','[\"library.booking.3.inserted\",\"library.booking.3.updated\",\"library.booking.3.deleted\",\"library.booking.3.snapshot\",\"public.3.*\"]',493544392608,'2027-01-09 16:30:41.732238','2027-01-09 16:30:42.084835','now',1,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842700535531564472,'bookings_outbox','hook','[\"public.1.*\"]',661028428716,'2027-01-09 16:30:41.732238','2027-01-09 16:30:42.084835','now',1,NULL,NULL,NULL,NULL,'2027-01-09 16:30:41.956938','2027-01-09 16:30:41.845166',NULL,'failing','{\"enabled_at\":\"1970-01-01T00:00:00Z\",\"errors\":[{\"error\":\"status 500\",\"failed_at\":\"2027-01-09T16:30:41.946713198Z\"}],\"failing_for\":{\"nanos\":1000000,\"secs\":0},\"last_success_at\":null,\"retry_at\":\"2027-01-09T16:30:41.947713198Z\"}');
INSERT INTO `hare_subscription` VALUES (1842700535531564473,'bookings_outbox','revived','[\"public.1.*\"]',494708972517,'2027-01-09 16:30:41.732238','2027-01-09 16:30:42.084835','now',0,NULL,NULL,NULL,'{\"due_after_us\":1799512242236546,\"needs_all_rows\":true,\"position\":null,\"topics\":[\"public.1.*\"]}',NULL,'2027-01-09 16:30:41.845166',NULL,NULL,'{\"enabled_at\":\"2027-01-09T16:30:42.236546Z\",\"errors\":[],\"failing_for\":{\"nanos\":0,\"secs\":0},\"last_success_at\":null,\"retry_at\":\"1970-01-01T00:00:00Z\"}');
INSERT INTO `hare_subscription` VALUES (1842700535531564474,'bookings_outbox','search','[\"library.booking.*\"]',1083156675919,'2027-01-09 16:30:41.732238','2027-01-09 16:30:42.084835','backfill',0,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842700536053344098,'bookings_outbox#changes','1842700535531564473','[]',1799512242239261,'2027-01-09 16:30:42.240069',NULL,'change',1,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842700536064667950,'bookings_outbox#changes','1842700535531564474','[]',1799512242250242,'2027-01-09 16:30:42.251272',NULL,'change',1,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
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
INSERT INTO `holds_outbox` VALUES (1,0x01A2FB49B19E71D6BE754F37895A09C2,'library.hold.inserted','{\"model\":\"library.Hold\",\"operation\":\"insert\",\"pk\":1,\"changed\":null,\"before\":null,\"after\":{\"id\":1,\"status\":\"placed\"},\"occurred_at\":\"2027-01-09T16:30:40.542114+00:00\"}','{\"user\":\"ada\"}','library.Hold:1',NULL,'2027-01-09 16:30:40.542715',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-09 16:30:40.556792',NULL);
INSERT INTO `holds_outbox` VALUES (2,0x01A2FB49B1CC7661A8D68C4B2BC869D9,'library.hold.updated','{\"model\":\"library.Hold\",\"operation\":\"update\",\"pk\":1,\"changed\":[\"status\"],\"before\":{\"id\":1,\"status\":\"placed\"},\"after\":{\"id\":1,\"status\":\"ready\"},\"occurred_at\":\"2027-01-09T16:30:40.588837+00:00\"}','{\"user\":\"ada\",\"hare-cause-id\":\"01a2fb49-b19e-71d6-be75-4f37895a09c2\",\"hare-cause-depth\":1}','library.Hold:1',NULL,'2027-01-09 16:30:40.589714',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-09 16:30:40.604694',NULL);
INSERT INTO `holds_outbox` VALUES (3,0x01A2FB49B1CF76B3A7E66FBD104060AA,'notice','{\"hold\":1}','{\"user\":\"ada\",\"hare-cause-id\":\"01a2fb49-b19e-71d6-be75-4f37895a09c2\",\"hare-cause-depth\":1}',NULL,NULL,'2027-01-09 16:30:40.591239',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-09 16:30:40.604694',NULL);
INSERT INTO `holds_outbox` VALUES (4,0x01A2FB49B1F574BCA24639613C67C7FB,'receipt','1','{\"hare-cause-id\":\"01a2fb49-b1cf-76b3-a7e6-6fbd104060aa\",\"hare-cause-depth\":2}',NULL,NULL,'2027-01-09 16:30:40.630216',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-09 16:30:40.637032',NULL);
INSERT INTO `holds_outbox` VALUES (5,0x01A2FB49B2067174B781B34658BDED49,'library.patron.inserted','{\"model\":\"library.Patron\",\"operation\":\"insert\",\"pk\":1,\"changed\":null,\"before\":null,\"after\":{\"id\":1,\"name\":\"Max\"},\"occurred_at\":\"2027-01-09T16:30:40.646327+00:00\",\"hare_erased\":[\"email\"]}','{}','library.Patron:1',NULL,'2027-01-09 16:30:40.646638',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-09 16:30:40.683766',NULL);
INSERT INTO `holds_outbox` VALUES (6,0x01A2FB49B20C7515848E4DAC0C8ADA12,'library.patron.updated','{\"model\":\"library.Patron\",\"operation\":\"update\",\"pk\":1,\"changed\":[\"name\"],\"before\":{\"id\":1,\"name\":\"Max\"},\"after\":{\"id\":1,\"name\":\"Maxine\"},\"occurred_at\":\"2027-01-09T16:30:40.652316+00:00\",\"hare_erased\":[\"email\"]}','{}','library.Patron:1',NULL,'2027-01-09 16:30:40.652827',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-09 16:30:40.683766',NULL);
INSERT INTO `holds_outbox` VALUES (7,0x01A2FB49B21077BF8E9894C61C0C43CD,'library.patron.inserted','{\"model\":\"library.Patron\",\"operation\":\"insert\",\"pk\":2,\"changed\":null,\"before\":null,\"after\":{\"id\":2,\"name\":\"Max\"},\"occurred_at\":\"2027-01-09T16:30:40.656531+00:00\",\"hare_erased\":[\"email\"]}','{}','library.Patron:2',NULL,'2027-01-09 16:30:40.657024',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-09 16:30:40.683766',NULL);
INSERT INTO `holds_outbox` VALUES (8,0x01A2FB49B21871499E213776AAE9DE37,'library.patron.updated','{\"model\":\"library.Patron\",\"operation\":\"update\",\"pk\":2,\"changed\":[\"email\"],\"before\":{\"id\":2,\"name\":\"Max\"},\"after\":{\"id\":2,\"name\":\"Max\"},\"occurred_at\":\"2027-01-09T16:30:40.664385+00:00\",\"hare_erased\":[\"email\"]}','{}','library.Patron:2',NULL,'2027-01-09 16:30:40.664719',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-09 16:30:40.683766',NULL);
INSERT INTO `holds_outbox` VALUES (9,0x01A2FB49B21C752EA13F3ADE24B01DE3,'library.patron.inserted','{\"model\":\"library.Patron\",\"operation\":\"insert\",\"pk\":3,\"changed\":null,\"before\":null,\"after\":{\"id\":3,\"name\":\"Max\"},\"occurred_at\":\"2027-01-09T16:30:40.668286+00:00\",\"hare_erased\":[\"email\"]}','{}','library.Patron:3',NULL,'2027-01-09 16:30:40.668535',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-09 16:30:40.683766',NULL);
INSERT INTO `holds_outbox` VALUES (10,0x01A2FB49B2217518BBE5D0F57B8D52F9,'library.patron.deleted','{\"model\":\"library.Patron\",\"operation\":\"delete\",\"pk\":3,\"changed\":null,\"before\":{\"id\":3,\"name\":\"Max\"},\"after\":null,\"occurred_at\":\"2027-01-09T16:30:40.673031+00:00\",\"hare_erased\":[\"email\"]}','{}','library.Patron:3',NULL,'2027-01-09 16:30:40.673310',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-09 16:30:40.683766',NULL);
INSERT INTO `holds_outbox` VALUES (11,0x01A2FB49B24D759DB8DD69D5B8417E89,'reminder','{\"text\":\"sent\"}','{\"hare-not-before-ms\":\"1577836800000\"}',NULL,NULL,'2027-01-09 16:30:40.720423',0,NULL,NULL,'2020-01-01 00:00:00.000000',NULL,'hare:dispatched',NULL,0,0,'2027-01-09 16:30:40.749130',NULL);
INSERT INTO `holds_outbox` VALUES (12,0x01A2FB49B254731A824B187130D130BF,'reminder','{\"text\":\"pending\"}','{\"hare-not-before-ms\":\"4102444800000\"}',NULL,NULL,'2027-01-09 16:30:40.727420',0,NULL,NULL,'2100-01-01 00:00:00.000000',NULL,'hare:dispatched',NULL,0,0,'2027-01-09 16:30:40.749130',NULL);
INSERT INTO `holds_outbox` VALUES (15,0x01A2FB49B292746D907EACE4200E088E,'reminder','{\"text\":\"replacement\"}','{\"hare-not-before-ms\":\"4102444800000\"}',NULL,NULL,'2027-01-09 16:30:40.790540',0,NULL,NULL,'2100-01-01 00:00:00.000000',NULL,'hare:dispatched',NULL,0,0,'2027-01-09 16:30:40.803772',NULL);
INSERT INTO `holds_outbox` VALUES (16,0x01A2FB49B2A97191BC922773B58535B7,'reminder','{\"text\":\"undispatched\"}','{\"hare-not-before-ms\":\"4102444800000\"}',NULL,NULL,'2027-01-09 16:30:40.811368',0,NULL,NULL,'2100-01-01 00:00:00.000000',NULL,NULL,NULL,0,0,NULL,NULL);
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
INSERT INTO `invoices_outbox` VALUES (1,0x01A2FB49B4FE73D68F3A619BA07B6405,'paid','1','{\"hare-outbox-transaction-id\":\"01a2fb49-b4fe-73d6-8f3a-619c285b3806\"}','paid',NULL,'2027-01-09 16:30:41.407437',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-09 16:30:41.443533',NULL,'acme');
INSERT INTO `invoices_outbox` VALUES (2,0x01A2FB49B5027715AB3043A87E32F757,'paid','2','{\"hare-outbox-transaction-id\":\"01a2fb49-b502-7715-ab30-43a98d2cece2\"}','paid',NULL,'2027-01-09 16:30:41.411091',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-09 16:30:41.443533',NULL,'acme');
INSERT INTO `invoices_outbox` VALUES (3,0x01A2FB49B50674FFA3EDF793B3BA8785,'due','3','{\"hare-not-before-ms\":\"4102444800000\",\"hare-outbox-transaction-id\":\"01a2fb49-b507-71c7-aa3e-7b38342088c4\"}','due',NULL,'2027-01-09 16:30:41.417914',0,NULL,NULL,'2100-01-01 00:00:00.000000',NULL,'hare:dispatched',NULL,0,0,'2027-01-09 16:30:41.443533',NULL,'acme');
INSERT INTO `invoices_outbox` VALUES (4,0x01A2FB49B50D7689875D6ACCC657A03C,'charge','4','{\"hare-outbox-transaction-id\":\"01a2fb49-b50e-747d-a733-f0f7ffe0e849\"}','charge',NULL,'2027-01-09 16:30:41.423345',0,1,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-09 16:30:41.443533',NULL,'acme');
INSERT INTO `invoices_outbox` VALUES (5,0x01A2FB49B565709199FBAD94A1F416CA,'hare.failed.card','{\"event_id\":\"01a2fb49-b50d-7689-875d-6accc657a03c\",\"sequence\":4,\"subscription\":\"card\",\"subscription_id\":1842700535178621143,\"topic\":\"charge\"}','{\"hare-cause-id\":\"01a2fb49-b50d-7689-875d-6accc657a03c\",\"hare-cause-depth\":1}',NULL,NULL,'2027-01-09 16:30:41.512738',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-09 16:30:41.524805',NULL,'acme');
INSERT INTO `invoices_outbox` VALUES (6,0x01A2FB49B5D3733DA34E4D37DE7B522B,'paid','5','{}','paid',NULL,'2027-01-09 16:30:41.619670',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL,'acme');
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
INSERT INTO `recalls_outbox` VALUES (1,0x01A2FB49B35171F99EBA07414BC90A72,'letter','1','{\"hare-outbox-transaction-id\":\"01a2fb49-b351-71f9-9eba-0742c5173aa1\"}',NULL,NULL,'2027-01-09 16:30:40.978442',0,1,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-09 16:30:40.992271',NULL);
INSERT INTO `recalls_outbox` VALUES (2,0x01A2FB49B37475E59B1EE394C9C97734,'hare.failed.print','{\"event_id\":\"01a2fb49-b351-71f9-9eba-07414bc90a72\",\"sequence\":1,\"subscription\":\"print\",\"subscription_id\":1842700534738379724,\"topic\":\"letter\"}','{\"hare-cause-id\":\"01a2fb49-b351-71f9-9eba-07414bc90a72\",\"hare-cause-depth\":1}',NULL,NULL,'2027-01-09 16:30:41.016389',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-09 16:30:41.026829',NULL);
INSERT INTO `recalls_outbox` VALUES (3,0x01A2FB49B3D272AE90686BDF605C689E,'reminder','1','{\"hare-not-before-ms\":\"1577836800000\",\"hare-outbox-transaction-id\":\"01a2fb49-b3d3-702e-9cc8-da198e450d8a\"}',NULL,NULL,'2027-01-09 16:30:41.108980',0,NULL,NULL,'2020-01-01 00:00:00.000000',NULL,'hare:dispatched',NULL,0,0,'2027-01-09 16:30:41.122938',NULL);
INSERT INTO `recalls_outbox` VALUES (4,0x01A2FB49B3F574A697884EEA30694382,'reminder','2','{\"hare-cause-id\":\"01a2fb49-b3d2-72ae-9068-6bdf605c689e\",\"hare-cause-depth\":1,\"hare-not-before-ms\":\"1577836800000\",\"hare-outbox-transaction-id\":\"01a2fb49-b3f6-719c-92da-a5844ee474ad\"}',NULL,NULL,'2027-01-09 16:30:41.145733',0,NULL,NULL,'2020-01-01 00:00:00.000000',NULL,'hare:dispatched',NULL,0,0,'2027-01-09 16:30:41.160267',NULL);
INSERT INTO `recalls_outbox` VALUES (5,0x01A2FB49B4147188905952DD0FF0A15F,'reminder','3','{\"hare-cause-id\":\"01a2fb49-b3f5-74a6-9788-4eea30694382\",\"hare-cause-depth\":0,\"hare-not-before-ms\":\"4102444800000\",\"hare-outbox-transaction-id\":\"01a2fb49-b415-713d-81f3-9896eb3ea027\"}',NULL,NULL,'2027-01-09 16:30:41.176645',0,NULL,NULL,'2100-01-01 00:00:00.000000',NULL,'hare:dispatched',NULL,0,0,'2027-01-09 16:30:41.187266',NULL);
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
INSERT INTO `renewals_outbox` VALUES (1,0x01A2FB49B2B777E39FE89CF94EB21463,'library.renewal.inserted','{\"model\":\"library.Renewal\",\"operation\":\"insert\",\"pk\":1,\"changed\":null,\"before\":null,\"after\":{\"id\":1,\"days\":14},\"occurred_at\":\"2027-01-09T16:30:40.823675+00:00\"}','{\"hare-outbox-transaction-id\":\"01a2fb49-b2b4-72b3-a662-0be6d81ea933\"}','library.Renewal:1',NULL,'2027-01-09 16:30:40.825712',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `renewals_outbox` VALUES (2,0x01A2FB49B2BB76B082B9516EF469C7A1,'library.renewal.inserted','{\"model\":\"library.Renewal\",\"operation\":\"insert\",\"pk\":2,\"changed\":null,\"before\":null,\"after\":{\"id\":2,\"days\":14},\"occurred_at\":\"2027-01-09T16:30:40.827839+00:00\"}','{\"hare-outbox-transaction-id\":\"01a2fb49-b2b4-72b3-a662-0be6d81ea933\"}','library.Renewal:2',NULL,'2027-01-09 16:30:40.828127',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `renewals_outbox` VALUES (3,0x01A2FB49B2BD71F0B2C53350B09954C1,'receipt','2','{\"hare-outbox-transaction-id\":\"01a2fb49-b2b4-72b3-a662-0be6d81ea933\"}',NULL,NULL,'2027-01-09 16:30:40.829284',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `renewals_outbox` VALUES (4,0x01A2FB49B2C27293AEDE89F9EA41E136,'library.renewal.inserted','{\"model\":\"library.Renewal\",\"operation\":\"insert\",\"pk\":3,\"changed\":null,\"before\":null,\"after\":{\"id\":3,\"days\":14},\"occurred_at\":\"2027-01-09T16:30:40.834235+00:00\"}','{\"hare-outbox-transaction-id\":\"01a2fb49-b2c0-75ea-9810-b48076ec70c3\"}','library.Renewal:3',NULL,'2027-01-09 16:30:40.834878',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `renewals_outbox` VALUES (6,0x01A2FB49B2C977D695BE89ED68246FCE,'reindex','2','{\"hare-not-before-ms\":\"3376312240842\",\"hare-outbox-transaction-id\":\"01a2fb49-b2c9-77d6-95be-89ee14f3d5c4\"}','reindex',NULL,'2027-01-09 16:30:40.845572',0,NULL,NULL,'2076-12-27 16:30:40.842440',NULL,NULL,NULL,0,0,NULL,NULL);
/*!40000 ALTER TABLE `renewals_outbox` ENABLE KEYS */;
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
INSERT INTO `shipping_outbox` VALUES (2,0x01A2FB49AF8A7426B6D2E965687E78DD,'library.parcel.updated','{\"model\":\"library.Parcel\",\"operation\":\"update\",\"pk\":1,\"changed\":[\"status\"],\"before\":{\"id\":1,\"status\":\"packed\"},\"after\":{\"id\":1,\"status\":\"sent\"},\"occurred_at\":\"2027-01-09T16:30:40.010790+00:00\"}','{}','library.Parcel:1',NULL,'2027-01-09 16:30:40.011561',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-09 16:30:40.039539',NULL);
INSERT INTO `shipping_outbox` VALUES (3,0x01A2FB49AF8D761CA67CD129D327294A,'label','1','{}','a',NULL,'2027-01-09 16:30:40.016334',0,1,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-09 16:30:40.039539',NULL);
INSERT INTO `shipping_outbox` VALUES (4,0x01A2FB49AF9474D4A180500337C7180C,'label','2','{}','a',NULL,'2027-01-09 16:30:40.021357',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-09 16:30:40.039539',NULL);
INSERT INTO `shipping_outbox` VALUES (5,0x01A2FB49AF9773A99A28E991ED3E2AF0,'label','3','{}','b',NULL,'2027-01-09 16:30:40.024551',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-09 16:30:40.039539',NULL);
INSERT INTO `shipping_outbox` VALUES (6,0x01A2FB49AF9B70A989ADE0FE3A371EA1,'sms','1','{}','c',NULL,'2027-01-09 16:30:40.028385',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-09 16:30:40.039539',NULL);
INSERT INTO `shipping_outbox` VALUES (7,0x01A2FB49AF9E723F97752920954BEAAC,'sms','2','{}','c',NULL,'2027-01-09 16:30:40.031234',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-09 16:30:40.039539',NULL);
INSERT INTO `shipping_outbox` VALUES (8,0x01A2FB49B03171D48F9CF8FF976B7667,'label','4','{}','d',NULL,'2027-01-09 16:30:40.178721',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
/*!40000 ALTER TABLE `shipping_outbox` ENABLE KEYS */;
/*!40103 SET TIME_ZONE=@OLD_TIME_ZONE */;

/*!40101 SET SQL_MODE=@OLD_SQL_MODE */;
/*!40014 SET FOREIGN_KEY_CHECKS=@OLD_FOREIGN_KEY_CHECKS */;
/*!40014 SET UNIQUE_CHECKS=@OLD_UNIQUE_CHECKS */;
/*!40101 SET CHARACTER_SET_CLIENT=@OLD_CHARACTER_SET_CLIENT */;
/*!40101 SET CHARACTER_SET_RESULTS=@OLD_CHARACTER_SET_RESULTS */;
/*!40101 SET COLLATION_CONNECTION=@OLD_COLLATION_CONNECTION */;
/*!40111 SET SQL_NOTES=@OLD_SQL_NOTES */;

