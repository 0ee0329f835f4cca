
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
INSERT INTO `billing_outbox` VALUES (1,0x01A2FB49956C735680C88268784C4244,'invoice','1','{}','acme','1','2027-01-09 16:30:33.326346',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-09 16:30:33.369467',NULL,'acme',NULL);
INSERT INTO `billing_outbox` VALUES (2,0x01A2FB49957077889BF76D1C2147B745,'invoice','1','{}','Acme','1','2027-01-09 16:30:33.330266',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL,'Acme','yes');
INSERT INTO `billing_outbox` VALUES (3,0x01A2FB49959B72E2B070A6330E4BAFEE,'invoice','2','{}','acme','2','2027-01-09 16:30:33.373283',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL,'acme',NULL);
INSERT INTO `billing_outbox` VALUES (4,0x01A2FB499CED756BA308B5B04805B7BF,'overdue','1','{\"hare-not-before-ms\":\"4102444800000\"}',NULL,NULL,'2027-01-09 16:30:35.248317',0,NULL,NULL,'2100-01-01 00:00:00.000000',NULL,NULL,NULL,0,0,NULL,NULL,'acme',NULL);
/*!40000 ALTER TABLE `billing_outbox` ENABLE KEYS */;
/*!40101 SET @saved_cs_client     = @@character_set_client */;
/*!40101 SET character_set_client = utf8mb4 */;
CREATE TABLE `booking` (
  `id` int(11) NOT NULL,
  `branch_id` int(11) NOT NULL,
  `room` varchar(255) NOT NULL,
  PRIMARY KEY (`id`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_general_ci;
/*!40101 SET character_set_client = @saved_cs_client */;

/*!40000 ALTER TABLE `booking` DISABLE KEYS */;
INSERT INTO `booking` VALUES (1,1,'cellar 1');
INSERT INTO `booking` VALUES (3,3,'cellar 3');
/*!40000 ALTER TABLE `booking` ENABLE KEYS */;
/*!40101 SET @saved_cs_client     = @@character_set_client */;
/*!40101 SET character_set_client = utf8mb4 */;
CREATE TABLE `bookings_outbox` (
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
  `branch_id` int(11) NOT NULL,
  `hare_header_7d6780e4032b48f2` varbinary(512) GENERATED ALWAYS AS (case when locate(X'2275736572223a',cast(convert(`headers` using utf8mb4) as char charset binary)) > 0 then case when locate(X'2275736572223a',substr(cast(convert(`headers` using utf8mb4) as char charset binary),locate(X'2275736572223a',cast(convert(`headers` using utf8mb4) as char charset binary)) + 1)) > 0 then '*' else cast(substr(convert(replace(replace(replace(replace(substring_index(substring_index(substr(cast(convert(`headers` using utf8mb4) as char charset binary),locate(X'2275736572223a',cast(convert(`headers` using utf8mb4) as char charset binary)) + 7),'}',1),case substr(substr(cast(convert(`headers` using utf8mb4) as char charset binary),locate(X'2275736572223a',cast(convert(`headers` using utf8mb4) as char charset binary)) + 7),1,1) when '{' then '}' else ',' end,1),X'09',''),X'0a',''),X'0d',''),X'20','') using utf8mb4),1,128) as char charset binary) end end) VIRTUAL INVISIBLE,
  PRIMARY KEY (`sequence`),
  UNIQUE KEY `bookings_outbox_id` (`id`),
  UNIQUE KEY `bookings_outbox_idempotency_key` (`idempotency_key`),
  KEY `bookings_outbox_topic` (`topic`,`sequence`),
  KEY `bookings_outbox_pending` (`published_at`,`dead_lettered_at`,`next_attempt_at`,`sequence`),
  KEY `bookings_outbox_lane` (`ordering_key`,`published_at`,`sequence`),
  KEY `bookings_outbox_header_7d6780e4032b48f2` (`hare_header_7d6780e4032b48f2`,`sequence`)
) ENGINE=InnoDB AUTO_INCREMENT=14 DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_general_ci;
/*!40101 SET character_set_client = @saved_cs_client */;

/*!40000 ALTER TABLE `bookings_outbox` DISABLE KEYS */;
INSERT INTO `bookings_outbox` (`sequence`, `id`, `topic`, `payload`, `headers`, `ordering_key`, `idempotency_key`, `created_at`, `attempts`, `max_attempts`, `last_error`, `next_attempt_at`, `lease_until`, `leased_by`, `lease_token`, `claims`, `releases_key`, `published_at`, `dead_lettered_at`, `branch_id`, `hare_header_7d6780e4032b48f2`) VALUES (1,0x01A2FB499FF471829F791C881E7CE6F1,'library.booking.1.inserted','{\"model\":\"library.Booking\",\"operation\":\"insert\",\"pk\":1,\"changed\":null,\"before\":null,\"after\":{\"id\":1,\"branch_id\":1,\"room\":\"attic 1\"},\"occurred_at\":\"2027-01-09T16:30:36.020328+00:00\"}','{\"user\":\"clerk 1\",\"hare-outbox-transaction-id\":\"01a2fb49-9ff2-76ad-873f-489a4a1387af\"}','library.Booking:1',NULL,'2027-01-09 16:30:36.020985',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-09 16:30:36.065864',NULL,1,DEFAULT);
INSERT INTO `bookings_outbox` (`sequence`, `id`, `topic`, `payload`, `headers`, `ordering_key`, `idempotency_key`, `created_at`, `attempts`, `max_attempts`, `last_error`, `next_attempt_at`, `lease_until`, `leased_by`, `lease_token`, `claims`, `releases_key`, `published_at`, `dead_lettered_at`, `branch_id`, `hare_header_7d6780e4032b48f2`) VALUES (2,0x01A2FB499FF672EA92A149D8E287EB09,'public.1.paid','1','{\"hare-outbox-transaction-id\":\"01a2fb49-9ff7-764e-b429-6678d204371a\"}','branch:1',NULL,'2027-01-09 16:30:36.023976',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-09 16:30:36.065864',NULL,1,DEFAULT);
INSERT INTO `bookings_outbox` (`sequence`, `id`, `topic`, `payload`, `headers`, `ordering_key`, `idempotency_key`, `created_at`, `attempts`, `max_attempts`, `last_error`, `next_attempt_at`, `lease_until`, `leased_by`, `lease_token`, `claims`, `releases_key`, `published_at`, `dead_lettered_at`, `branch_id`, `hare_header_7d6780e4032b48f2`) VALUES (3,0x01A2FB499FFC747181CC1A4372DD82BF,'library.booking.2.inserted','{\"changed\":null,\"model\":\"hare.Erased\",\"occurred_at\":\"1970-01-01T00:00:00+00:00\",\"operation\":\"delete\",\"pk\":null}','{}',NULL,NULL,'2027-01-09 16:30:36.029164',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-09 16:30:36.065864',NULL,2,DEFAULT);
INSERT INTO `bookings_outbox` (`sequence`, `id`, `topic`, `payload`, `headers`, `ordering_key`, `idempotency_key`, `created_at`, `attempts`, `max_attempts`, `last_error`, `next_attempt_at`, `lease_until`, `leased_by`, `lease_token`, `claims`, `releases_key`, `published_at`, `dead_lettered_at`, `branch_id`, `hare_header_7d6780e4032b48f2`) VALUES (4,0x01A2FB499FFE738B99A2CD50903132C1,'public.2.paid','{\"changed\":null,\"model\":\"hare.Erased\",\"occurred_at\":\"1970-01-01T00:00:00+00:00\",\"operation\":\"delete\",\"pk\":null}','{}',NULL,NULL,'2027-01-09 16:30:36.031403',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-09 16:30:36.065864',NULL,2,DEFAULT);
INSERT INTO `bookings_outbox` (`sequence`, `id`, `topic`, `payload`, `headers`, `ordering_key`, `idempotency_key`, `created_at`, `attempts`, `max_attempts`, `last_error`, `next_attempt_at`, `lease_until`, `leased_by`, `lease_token`, `claims`, `releases_key`, `published_at`, `dead_lettered_at`, `branch_id`, `hare_header_7d6780e4032b48f2`) VALUES (5,0x01A2FB49A00271B19B23FDD6D7E36338,'library.booking.3.inserted','{\"model\":\"library.Booking\",\"operation\":\"insert\",\"pk\":3,\"changed\":null,\"before\":null,\"after\":{\"id\":3,\"branch_id\":3,\"room\":\"attic 3\"},\"occurred_at\":\"2027-01-09T16:30:36.034885+00:00\"}','{\"user\":\"clerk 3\",\"hare-outbox-transaction-id\":\"01a2fb49-a001-76dd-9fb3-3ed5b05fc5c2\"}','library.Booking:3',NULL,'2027-01-09 16:30:36.035163',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-09 16:30:36.065864',NULL,3,DEFAULT);
INSERT INTO `bookings_outbox` (`sequence`, `id`, `topic`, `payload`, `headers`, `ordering_key`, `idempotency_key`, `created_at`, `attempts`, `max_attempts`, `last_error`, `next_attempt_at`, `lease_until`, `leased_by`, `lease_token`, `claims`, `releases_key`, `published_at`, `dead_lettered_at`, `branch_id`, `hare_header_7d6780e4032b48f2`) VALUES (6,0x01A2FB49A00476E1A173EB4D9311D187,'public.3.paid','3','{\"hare-outbox-transaction-id\":\"01a2fb49-a004-76e1-a173-eb4e19256bbb\"}','branch:3',NULL,'2027-01-09 16:30:36.037157',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-09 16:30:36.065864',NULL,3,DEFAULT);
INSERT INTO `bookings_outbox` (`sequence`, `id`, `topic`, `payload`, `headers`, `ordering_key`, `idempotency_key`, `created_at`, `attempts`, `max_attempts`, `last_error`, `next_attempt_at`, `lease_until`, `leased_by`, `lease_token`, `claims`, `releases_key`, `published_at`, `dead_lettered_at`, `branch_id`, `hare_header_7d6780e4032b48f2`) VALUES (7,0x01A2FB49A00976B79850339A037FB2F6,'library.booking.2.deleted','{\"changed\":null,\"model\":\"hare.Erased\",\"occurred_at\":\"1970-01-01T00:00:00+00:00\",\"operation\":\"delete\",\"pk\":null}','{}',NULL,NULL,'2027-01-09 16:30:36.041981',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-09 16:30:36.065864',NULL,2,DEFAULT);
INSERT INTO `bookings_outbox` (`sequence`, `id`, `topic`, `payload`, `headers`, `ordering_key`, `idempotency_key`, `created_at`, `attempts`, `max_attempts`, `last_error`, `next_attempt_at`, `lease_until`, `leased_by`, `lease_token`, `claims`, `releases_key`, `published_at`, `dead_lettered_at`, `branch_id`, `hare_header_7d6780e4032b48f2`) VALUES (8,0x01A2FB49A0877146B20D9B82F7F8CC81,'hare.disabled','{\"event_id\":\"01a2fb49-9ff6-72ea-92a1-49d8e287eb09\",\"last_error\":\"status 500\",\"reason\":\"failing\",\"subscription\":\"hook\"}','{\"hare-cause-id\":\"01a2fb49-9ff6-72ea-92a1-49d8e287eb09\",\"hare-cause-depth\":1}',NULL,NULL,'2027-01-09 16:30:36.167761',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-09 16:30:36.184813',NULL,1,DEFAULT);
INSERT INTO `bookings_outbox` (`sequence`, `id`, `topic`, `payload`, `headers`, `ordering_key`, `idempotency_key`, `created_at`, `attempts`, `max_attempts`, `last_error`, `next_attempt_at`, `lease_until`, `leased_by`, `lease_token`, `claims`, `releases_key`, `published_at`, `dead_lettered_at`, `branch_id`, `hare_header_7d6780e4032b48f2`) VALUES (9,0x01A2FB49A08A738D8CE8A90C76729A8C,'hare.disabled','{\"event_id\":\"01a2fb49-9ff6-72ea-92a1-49d8e287eb09\",\"last_error\":\"status 500\",\"reason\":\"failing\",\"subscription\":\"revived\"}','{\"hare-cause-id\":\"01a2fb49-9ff6-72ea-92a1-49d8e287eb09\",\"hare-cause-depth\":1}',NULL,NULL,'2027-01-09 16:30:36.171275',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-09 16:30:36.184813',NULL,1,DEFAULT);
INSERT INTO `bookings_outbox` (`sequence`, `id`, `topic`, `payload`, `headers`, `ordering_key`, `idempotency_key`, `created_at`, `attempts`, `max_attempts`, `last_error`, `next_attempt_at`, `lease_until`, `leased_by`, `lease_token`, `claims`, `releases_key`, `published_at`, `dead_lettered_at`, `branch_id`, `hare_header_7d6780e4032b48f2`) VALUES (10,0x01A2FB49A127756A95724B83697BE326,'library.booking.1.updated','{\"model\":\"library.Booking\",\"operation\":\"update\",\"pk\":1,\"changed\":[\"branch_id\",\"room\"],\"before\":{\"id\":1,\"branch_id\":1,\"room\":\"attic 1\"},\"after\":{\"id\":1,\"branch_id\":1,\"room\":\"cellar 1\"},\"occurred_at\":\"2027-01-09T16:30:36.327320+00:00\"}','{\"hare-outbox-transaction-id\":\"01a2fb49-a123-778e-be06-e7f901fca1c2\"}','library.Booking:1',NULL,'2027-01-09 16:30:36.327668',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL,1,DEFAULT);
INSERT INTO `bookings_outbox` (`sequence`, `id`, `topic`, `payload`, `headers`, `ordering_key`, `idempotency_key`, `created_at`, `attempts`, `max_attempts`, `last_error`, `next_attempt_at`, `lease_until`, `leased_by`, `lease_token`, `claims`, `releases_key`, `published_at`, `dead_lettered_at`, `branch_id`, `hare_header_7d6780e4032b48f2`) VALUES (11,0x01A2FB49A1297197B622BBADCE878EF7,'public.1.moved','1','{\"hare-outbox-transaction-id\":\"01a2fb49-a12c-7202-966b-3a55808c3734\"}','branch:1',NULL,'2027-01-09 16:30:36.332479',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL,1,DEFAULT);
INSERT INTO `bookings_outbox` (`sequence`, `id`, `topic`, `payload`, `headers`, `ordering_key`, `idempotency_key`, `created_at`, `attempts`, `max_attempts`, `last_error`, `next_attempt_at`, `lease_until`, `leased_by`, `lease_token`, `claims`, `releases_key`, `published_at`, `dead_lettered_at`, `branch_id`, `hare_header_7d6780e4032b48f2`) VALUES (12,0x01A2FB49A13275B281ADE682511F9AAA,'library.booking.3.updated','{\"model\":\"library.Booking\",\"operation\":\"update\",\"pk\":3,\"changed\":[\"branch_id\",\"room\"],\"before\":{\"id\":3,\"branch_id\":3,\"room\":\"attic 3\"},\"after\":{\"id\":3,\"branch_id\":3,\"room\":\"cellar 3\"},\"occurred_at\":\"2027-01-09T16:30:36.338507+00:00\"}','{\"hare-outbox-transaction-id\":\"01a2fb49-a12f-77fc-af06-28f61c68b237\"}','library.Booking:3',NULL,'2027-01-09 16:30:36.338802',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL,3,DEFAULT);
INSERT INTO `bookings_outbox` (`sequence`, `id`, `topic`, `payload`, `headers`, `ordering_key`, `idempotency_key`, `created_at`, `attempts`, `max_attempts`, `last_error`, `next_attempt_at`, `lease_until`, `leased_by`, `lease_token`, `claims`, `releases_key`, `published_at`, `dead_lettered_at`, `branch_id`, `hare_header_7d6780e4032b48f2`) VALUES (13,0x01A2FB49A13474FBA1E1A540514C1674,'public.3.moved','3','{\"hare-outbox-transaction-id\":\"01a2fb49-a134-74fb-a1e1-a54167d3f37b\"}','branch:3',NULL,'2027-01-09 16:30:36.340854',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL,3,DEFAULT);
/*!40000 ALTER TABLE `bookings_outbox` ENABLE KEYS */;
/*!40101 SET @saved_cs_client     = @@character_set_client */;
/*!40101 SET character_set_client = utf8mb4 */;
CREATE TABLE `export` (
  `branch_id` int(11) NOT NULL,
  `position` varchar(255) NOT NULL,
  PRIMARY KEY (`branch_id`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_general_ci;
/*!40101 SET character_set_client = @saved_cs_client */;

/*!40000 ALTER TABLE `export` DISABLE KEYS */;
INSERT INTO `export` VALUES (1,'4.664a5974c89b9.664a59798d4f9.664a59798d4f9.9.1.1e7ce6f1.2');
/*!40000 ALTER TABLE `export` ENABLE KEYS */;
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
INSERT INTO `fines_outbox` VALUES (1,0x01A2FB499B4E7267968519C34ABD96C2,'notice','1','{}','a',NULL,'2027-01-09 16:30:34.831637',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,1,'2027-01-09 16:30:34.849912',NULL);
INSERT INTO `fines_outbox` VALUES (3,0x01A2FB499B947303ACC6206DE528B6DA,'receipt','3','{}','b',NULL,'2027-01-09 16:30:34.900970',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-09 16:30:34.909773',NULL);
INSERT INTO `fines_outbox` VALUES (4,0x01A2FB499B967122AF976510A6966F11,'reminder','4','{\"hare-not-before-ms\":\"4102444800000\"}','c',NULL,'2027-01-09 16:30:34.903237',0,NULL,NULL,'2100-01-01 00:00:00.000000',NULL,'hare:dispatched',NULL,0,0,'2027-01-09 16:30:34.909773',NULL);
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
INSERT INTO `hare_attempt` VALUES (0x01A2FB4994E977F089022FD1E11ED1D5,0x01A2FB4994AE772FBE63943280F9A983,1,'2027-01-09 16:30:33.194682','vm:22699:e8b59f9c','the receiver\'s answer: 422');
INSERT INTO `hare_attempt` VALUES (0x01A2FB4994E977F089022FD2453D06DA,0x01A2FB4994B27523A49AA928EA3BF990,1,'2027-01-09 16:30:33.194682','vm:22699:e8b59f9c','the receiver\'s answer: 422');
INSERT INTO `hare_attempt` VALUES (0x01A2FB4995647301BE6E956E539923B8,0x01A2FB4994B57470A2323FBEAC8B1461,1,'2027-01-09 16:30:33.317298','vm:22699:43c98c9a','the receiver\'s answer: 422');
INSERT INTO `hare_attempt` VALUES (0x01A2FB499AAA715E95506AE1B6916BFC,0x01A2FB499A6672BE88C2837E659E40BC,1,'2027-01-09 16:30:34.667462','hare:subscription:1842700528133115769:vm:22699:16c5df9d','no such address');
INSERT INTO `hare_attempt` VALUES (0x01A2FB499AAA715E95506AE24369FC80,0x01A2FB499A6F75CEA346A87D98A15FD5,1,'2027-01-09 16:30:34.667462','hare:subscription:1842700528133115769:vm:22699:16c5df9d','no such address');
INSERT INTO `hare_attempt` VALUES (0x01A2FB499D8A74BD808378120B583EB9,0x01A2FB499D677393A68544B3DC1FCF65,1,'2027-01-09 16:30:35.402656','hare:subscription:1842700529000557704:vm:22699:87bc677a','out of paper');
INSERT INTO `hare_attempt` VALUES (0x01A2FB499DFC70EDB9816F9F364636E4,0x01A2FB499DCB70A4A7486D804B572F14,1,'2027-01-09 16:30:35.517577','hare:subscription:1842700529098605822:vm:22699:a1210ab9','the mailbox is full');
INSERT INTO `hare_attempt` VALUES (0x01A2FB499F24743CB8236EF17DF08BB3,0x01A2FB499EEA74EEB4A247AC121B0D11,1,'2027-01-09 16:30:35.812569','hare:subscription:1842700529382570438:vm:22699:4495b3fc','declined');
INSERT INTO `hare_attempt` VALUES (0x01A2FB49A05272CAB6931451B8255ACE,0x01A2FB499FF672EA92A149D8E287EB09,1,'2027-01-09 16:30:36.115138','hare:subscription:1842700529636687555:vm:22699:f1bffd07','status 500');
INSERT INTO `hare_attempt` VALUES (0x01A2FB49A06372C19B21E59232084933,0x01A2FB499FF672EA92A149D8E287EB09,1,'2027-01-09 16:30:36.132683','hare:subscription:1842700529636687556:vm:22699:f1bffd07','status 500');
INSERT INTO `hare_attempt` VALUES (0x01A2FB49A08B7257AFCEB2A69017C1FD,0x01A2FB499FF672EA92A149D8E287EB09,2,'2027-01-09 16:30:36.172107','hare:subscription:1842700529636687555:vm:22699:f1bffd07','status 500');
INSERT INTO `hare_attempt` VALUES (0x01A2FB49A08E7348B19BA81A96B897C8,0x01A2FB499FF672EA92A149D8E287EB09,2,'2027-01-09 16:30:36.174824','hare:subscription:1842700529636687556:vm:22699:f1bffd07','status 500');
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
INSERT INTO `hare_delivery` VALUES (1,1842700528398121653,0x01A2FB499B4E7267968519C34ABD96C2,'notice','a','2027-01-09 16:30:34.831637',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_delivery` VALUES (1,1842700528448201468,0x01A2FB499B4E7267968519C34ABD96C2,'notice','a','2027-01-09 16:30:34.831637',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-09 16:30:34.873662',NULL);
INSERT INTO `hare_delivery` VALUES (1,1842700528625811788,0x01A2FB499BFD718A8AD278C9FA13B6C5,'library.hold.inserted','library.Hold:1','2027-01-09 16:30:35.005925',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-09 16:30:35.049480',NULL);
INSERT INTO `hare_delivery` VALUES (1,1842700529000557704,0x01A2FB499D677393A68544B3DC1FCF65,'letter',NULL,'2027-01-09 16:30:35.369092',1,1,'out of paper',NULL,NULL,NULL,NULL,0,0,NULL,'2027-01-09 16:30:35.400753');
INSERT INTO `hare_delivery` VALUES (1,1842700529289798346,0x01A2FB499EE07375949FF6ED721D75D8,'paid','paid','2027-01-09 16:30:35.745767',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_delivery` VALUES (1,1842700529382570437,0x01A2FB499EE07375949FF6ED721D75D8,'paid','paid','2027-01-09 16:30:35.745767',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-09 16:30:35.792784',NULL);
INSERT INTO `hare_delivery` VALUES (1,1842700529382570439,0x01A2FB499EE07375949FF6ED721D75D8,'paid','paid','2027-01-09 16:30:35.745767',0,NULL,NULL,'2027-01-09 16:30:35.858709',NULL,NULL,NULL,1,0,NULL,NULL);
INSERT INTO `hare_delivery` VALUES (1,1842700529636687553,0x01A2FB499FF471829F791C881E7CE6F1,'library.booking.1.inserted','library.Booking:1','2027-01-09 16:30:36.020985',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-09 16:30:36.113172',NULL);
INSERT INTO `hare_delivery` VALUES (1,1842700529636687557,0x01A2FB499FF471829F791C881E7CE6F1,'library.booking.1.inserted','library.Booking:1','2027-01-09 16:30:36.020985',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-09 16:30:36.138635',NULL);
INSERT INTO `hare_delivery` VALUES (2,1842700528133115771,0x01A2FB499A65701CB25C5216AA2F1BB6,'library.parcel.updated','library.Parcel:1','2027-01-09 16:30:34.597446',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-09 16:30:34.651273',NULL);
INSERT INTO `hare_delivery` VALUES (2,1842700528625811788,0x01A2FB499C237779888F11890F269616,'library.hold.updated','library.Hold:1','2027-01-09 16:30:35.044634',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-09 16:30:35.073366',NULL);
INSERT INTO `hare_delivery` VALUES (2,1842700528957648069,0x01A2FB499D87772E8A7C8B6EE74B65CA,'hare.failed.print',NULL,'2027-01-09 16:30:35.401488',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_delivery` VALUES (2,1842700529289798346,0x01A2FB499EE3742684FBF8C0EA3F8336,'paid','paid','2027-01-09 16:30:35.749036',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_delivery` VALUES (2,1842700529382570437,0x01A2FB499EE3742684FBF8C0EA3F8336,'paid','paid','2027-01-09 16:30:35.749036',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-09 16:30:35.792784',NULL);
INSERT INTO `hare_delivery` VALUES (2,1842700529382570439,0x01A2FB499EE3742684FBF8C0EA3F8336,'paid','paid','2027-01-09 16:30:35.749036',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-09 16:30:35.819521',NULL);
INSERT INTO `hare_delivery` VALUES (2,1842700529636687553,0x01A2FB499FF672EA92A149D8E287EB09,'public.1.paid','branch:1','2027-01-09 16:30:36.023976',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-09 16:30:36.113172',NULL);
INSERT INTO `hare_delivery` VALUES (3,1842700528133115769,0x01A2FB499A6672BE88C2837E659E40BC,'label','a','2027-01-09 16:30:34.600220',1,1,'no such address',NULL,NULL,NULL,NULL,0,0,NULL,'2027-01-09 16:30:34.665788');
INSERT INTO `hare_delivery` VALUES (3,1842700528133115771,0x01A2FB499A6672BE88C2837E659E40BC,'label','a','2027-01-09 16:30:34.600220',0,1,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-09 16:30:34.651273',NULL);
INSERT INTO `hare_delivery` VALUES (3,1842700528448201468,0x01A2FB499B947303ACC6206DE528B6DA,'receipt','b','2027-01-09 16:30:34.900970',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-09 16:30:34.921097',NULL);
INSERT INTO `hare_delivery` VALUES (3,1842700528625811786,0x01A2FB499C2575D69328501680A136E5,'notice',NULL,'2027-01-09 16:30:35.045936',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-09 16:30:35.083335',NULL);
INSERT INTO `hare_delivery` VALUES (3,1842700529098605822,0x01A2FB499DCB70A4A7486D804B572F14,'reminder',NULL,'2027-01-09 16:30:35.469527',1,NULL,'the mailbox is full','2027-01-09 17:30:50.731855',NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_delivery` VALUES (3,1842700529532793499,0x01A2FB499EE674339B867BC1C58E1A69,'due','due','2027-01-09 16:30:35.752191',0,NULL,NULL,'2100-01-01 00:00:00.000000',NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_delivery` VALUES (3,1842700529636687557,0x01A2FB499FFC747181CC1A4372DD82BF,'library.booking.2.inserted',NULL,'2027-01-09 16:30:36.029164',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-09 16:30:36.138635',NULL);
INSERT INTO `hare_delivery` VALUES (4,1842700528133115769,0x01A2FB499A6B708FA0148E33A84085D2,'label','a','2027-01-09 16:30:34.604793',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_delivery` VALUES (4,1842700528133115771,0x01A2FB499A6B708FA0148E33A84085D2,'label','a','2027-01-09 16:30:34.604793',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-09 16:30:34.651273',NULL);
INSERT INTO `hare_delivery` VALUES (4,1842700528398121653,0x01A2FB499B967122AF976510A6966F11,'reminder','c','2027-01-09 16:30:34.903237',0,NULL,NULL,'2100-01-01 00:00:00.000000',NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_delivery` VALUES (4,1842700529098605822,0x01A2FB499DF275FDA88D4AA8E1D615A1,'reminder',NULL,'2027-01-09 16:30:35.511160',0,NULL,NULL,'2020-01-01 00:00:00.000000',NULL,NULL,NULL,0,0,'2027-01-09 16:30:35.542013',NULL);
INSERT INTO `hare_delivery` VALUES (4,1842700529382570438,0x01A2FB499EEA74EEB4A247AC121B0D11,'charge','charge','2027-01-09 16:30:35.755133',1,1,'declined',NULL,NULL,NULL,NULL,0,0,NULL,'2027-01-09 16:30:35.810446');
INSERT INTO `hare_delivery` VALUES (5,1842700528133115769,0x01A2FB499A6F75CEA346A87D98A15FD5,'label','b','2027-01-09 16:30:34.608497',1,NULL,'no such address','2027-01-09 16:31:34.591522',NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_delivery` VALUES (5,1842700528133115771,0x01A2FB499A6F75CEA346A87D98A15FD5,'label','b','2027-01-09 16:30:34.608497',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-09 16:30:34.651273',NULL);
INSERT INTO `hare_delivery` VALUES (5,1842700529098605822,0x01A2FB499E0E7245AE6DA6EAADC69E5E,'reminder',NULL,'2027-01-09 16:30:35.538536',0,NULL,NULL,'2100-01-01 00:00:00.000000',NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_delivery` VALUES (5,1842700529325487300,0x01A2FB499F2170E69FC525BBB342308C,'hare.failed.card',NULL,'2027-01-09 16:30:35.811274',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_delivery` VALUES (5,1842700529636687554,0x01A2FB49A00271B19B23FDD6D7E36338,'library.booking.3.inserted','library.Booking:3','2027-01-09 16:30:36.035163',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-09 16:30:36.090452',NULL);
INSERT INTO `hare_delivery` VALUES (5,1842700529636687557,0x01A2FB49A00271B19B23FDD6D7E36338,'library.booking.3.inserted','library.Booking:3','2027-01-09 16:30:36.035163',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-09 16:30:36.138635',NULL);
INSERT INTO `hare_delivery` VALUES (6,1842700528133115770,0x01A2FB499A7371E4BE860DDF47014DB0,'sms','c','2027-01-09 16:30:34.612467',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-09 16:30:34.677093',NULL);
INSERT INTO `hare_delivery` VALUES (6,1842700529636687554,0x01A2FB49A00476E1A173EB4D9311D187,'public.3.paid','branch:3','2027-01-09 16:30:36.037157',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-09 16:30:36.090452',NULL);
INSERT INTO `hare_delivery` VALUES (7,1842700528133115770,0x01A2FB499A767358BA415B39CC741E4D,'sms','c','2027-01-09 16:30:34.615808',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_delivery` VALUES (7,1842700529636687557,0x01A2FB49A00976B79850339A037FB2F6,'library.booking.2.deleted',NULL,'2027-01-09 16:30:36.041981',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-09 16:30:36.138635',NULL);
INSERT INTO `hare_delivery` VALUES (11,1842700528625811787,0x01A2FB499C967213A1B59617624E1520,'reminder',NULL,'2027-01-09 16:30:35.161353',0,NULL,NULL,'2020-01-01 00:00:00.000000',NULL,NULL,NULL,0,0,'2027-01-09 16:30:35.203285',NULL);
INSERT INTO `hare_delivery` VALUES (12,1842700528625811787,0x01A2FB499C9D772FB806B72190F12E7E,'reminder',NULL,'2027-01-09 16:30:35.168627',0,NULL,NULL,'2100-01-01 00:00:00.000000',NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_delivery` VALUES (15,1842700528625811787,0x01A2FB499CD4724E84198CA48235BBFA,'reminder',NULL,'2027-01-09 16:30:35.224244',0,NULL,NULL,'2100-01-01 00:00:00.000000',NULL,NULL,NULL,0,0,NULL,NULL);
/*!40000 ALTER TABLE `hare_delivery` ENABLE KEYS */;
/*!40101 SET @saved_cs_client     = @@character_set_client */;
/*!40101 SET character_set_client = utf8mb4 */;
CREATE TABLE `hare_form` (
  `id` binary(16) NOT NULL,
  `submitted_at` datetime(6) NOT NULL,
  `claim` binary(16) DEFAULT NULL,
  `result` longtext DEFAULT NULL,
  `error` longtext DEFAULT NULL,
  PRIMARY KEY (`id`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_general_ci;
/*!40101 SET character_set_client = @saved_cs_client */;

/*!40000 ALTER TABLE `hare_form` DISABLE KEYS */;
INSERT INTO `hare_form` VALUES (0xE9F09CBC0E2FDF6E9768D889AF7B6916,'2027-01-09 16:30:36.402624',0x01A2FB49A170751FBD60E8BE32D2D998,'unmatched_pause-1',NULL);
/*!40000 ALTER TABLE `hare_form` ENABLE KEYS */;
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
  `hare_header_7d6780e4032b48f2` varbinary(512) GENERATED ALWAYS AS (case when locate(X'2275736572223a',cast(convert(`headers` using utf8mb4) as char charset binary)) > 0 then case when locate(X'2275736572223a',substr(cast(convert(`headers` using utf8mb4) as char charset binary),locate(X'2275736572223a',cast(convert(`headers` using utf8mb4) as char charset binary)) + 1)) > 0 then '*' else cast(substr(convert(replace(replace(replace(replace(substring_index(substring_index(substr(cast(convert(`headers` using utf8mb4) as char charset binary),locate(X'2275736572223a',cast(convert(`headers` using utf8mb4) as char charset binary)) + 7),'}',1),case substr(substr(cast(convert(`headers` using utf8mb4) as char charset binary),locate(X'2275736572223a',cast(convert(`headers` using utf8mb4) as char charset binary)) + 7),1,1) when '{' then '}' else ',' end,1),X'09',''),X'0a',''),X'0d',''),X'20','') using utf8mb4),1,128) as char charset binary) end end) VIRTUAL INVISIBLE,
  PRIMARY KEY (`sequence`),
  UNIQUE KEY `hare_history_id` (`id`),
  UNIQUE KEY `hare_history_idempotency_key` (`idempotency_key`),
  KEY `hare_history_topic` (`topic`,`sequence`),
  KEY `hare_history_pending` (`published_at`,`dead_lettered_at`,`next_attempt_at`,`sequence`),
  KEY `hare_history_lane` (`ordering_key`,`published_at`,`sequence`),
  KEY `hare_history_header_7d6780e4032b48f2` (`hare_header_7d6780e4032b48f2`,`sequence`)
) ENGINE=InnoDB AUTO_INCREMENT=21 DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_general_ci;
/*!40101 SET character_set_client = @saved_cs_client */;

/*!40000 ALTER TABLE `hare_history` DISABLE KEYS */;
INSERT INTO `hare_history` (`sequence`, `id`, `topic`, `payload`, `headers`, `ordering_key`, `idempotency_key`, `created_at`, `attempts`, `max_attempts`, `last_error`, `next_attempt_at`, `lease_until`, `leased_by`, `lease_token`, `claims`, `releases_key`, `published_at`, `dead_lettered_at`, `hare_header_7d6780e4032b48f2`) VALUES (1,0x01A2FB4995B47666A41B085A90DF15AE,'library.reader.snapshot','{\"model\":\"library.Reader\",\"operation\":\"snapshot\",\"pk\":1,\"changed\":null,\"before\":null,\"after\":{\"id\":1,\"name\":\"Zoe\"},\"occurred_at\":\"2027-01-09T16:30:33.396035+00:00\"}','{}','library.Reader:1',NULL,'2027-01-09 16:30:33.396487',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL,DEFAULT);
INSERT INTO `hare_history` (`sequence`, `id`, `topic`, `payload`, `headers`, `ordering_key`, `idempotency_key`, `created_at`, `attempts`, `max_attempts`, `last_error`, `next_attempt_at`, `lease_until`, `leased_by`, `lease_token`, `claims`, `releases_key`, `published_at`, `dead_lettered_at`, `hare_header_7d6780e4032b48f2`) VALUES (2,0x01A2FB4995B870318EDBEE068E66AE94,'library.reader.updated','{\"model\":\"library.Reader\",\"operation\":\"update\",\"pk\":1,\"changed\":[\"name\"],\"before\":{\"id\":1,\"name\":\"Zoe\"},\"after\":{\"id\":1,\"name\":\"Zoë\"},\"occurred_at\":\"2027-01-09T16:30:33.400402+00:00\"}','{\"user\":\"ada\"}','library.Reader:1',NULL,'2027-01-09 16:30:33.401017',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL,DEFAULT);
INSERT INTO `hare_history` (`sequence`, `id`, `topic`, `payload`, `headers`, `ordering_key`, `idempotency_key`, `created_at`, `attempts`, `max_attempts`, `last_error`, `next_attempt_at`, `lease_until`, `leased_by`, `lease_token`, `claims`, `releases_key`, `published_at`, `dead_lettered_at`, `hare_header_7d6780e4032b48f2`) VALUES (3,0x01A2FB4995BC70498DB11BC53995039B,'library.reader.inserted','{\"model\":\"library.Reader\",\"operation\":\"insert\",\"pk\":2,\"changed\":null,\"before\":null,\"after\":{\"id\":2,\"name\":\"Max\"},\"occurred_at\":\"2027-01-09T16:30:33.404161+00:00\"}','{}','library.Reader:2',NULL,'2027-01-09 16:30:33.404743',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL,DEFAULT);
INSERT INTO `hare_history` (`sequence`, `id`, `topic`, `payload`, `headers`, `ordering_key`, `idempotency_key`, `created_at`, `attempts`, `max_attempts`, `last_error`, `next_attempt_at`, `lease_until`, `leased_by`, `lease_token`, `claims`, `releases_key`, `published_at`, `dead_lettered_at`, `hare_header_7d6780e4032b48f2`) VALUES (4,0x01A2FB4995C0722B91C526FC75985973,'library.reader.deleted','{\"model\":\"library.Reader\",\"operation\":\"delete\",\"pk\":2,\"changed\":null,\"before\":{\"id\":2,\"name\":\"Max\"},\"after\":null,\"occurred_at\":\"2027-01-09T16:30:33.408693+00:00\"}','{}','library.Reader:2',NULL,'2027-01-09 16:30:33.408979',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL,DEFAULT);
INSERT INTO `hare_history` (`sequence`, `id`, `topic`, `payload`, `headers`, `ordering_key`, `idempotency_key`, `created_at`, `attempts`, `max_attempts`, `last_error`, `next_attempt_at`, `lease_until`, `leased_by`, `lease_token`, `claims`, `releases_key`, `published_at`, `dead_lettered_at`, `hare_header_7d6780e4032b48f2`) VALUES (5,0x01A2FB4995C373DFAE29BD87B9CB76AB,'library.reader.inserted','{\"changed\":null,\"model\":\"library.Reader\",\"occurred_at\":\"2027-01-09T16:30:33.411225+00:00\",\"operation\":\"insert\",\"pk\":3}','{}','library.Reader:3',NULL,'2027-01-09 16:30:33.411508',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL,DEFAULT);
INSERT INTO `hare_history` (`sequence`, `id`, `topic`, `payload`, `headers`, `ordering_key`, `idempotency_key`, `created_at`, `attempts`, `max_attempts`, `last_error`, `next_attempt_at`, `lease_until`, `leased_by`, `lease_token`, `claims`, `releases_key`, `published_at`, `dead_lettered_at`, `hare_header_7d6780e4032b48f2`) VALUES (6,0x01A2FB4995C7735C838DBA552094632C,'library.reader.deleted','{\"changed\":null,\"model\":\"library.Reader\",\"occurred_at\":\"2027-01-09T16:30:33.415616+00:00\",\"operation\":\"delete\",\"pk\":3}','{}','library.Reader:3',NULL,'2027-01-09 16:30:33.415926',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL,DEFAULT);
INSERT INTO `hare_history` (`sequence`, `id`, `topic`, `payload`, `headers`, `ordering_key`, `idempotency_key`, `created_at`, `attempts`, `max_attempts`, `last_error`, `next_attempt_at`, `lease_until`, `leased_by`, `lease_token`, `claims`, `releases_key`, `published_at`, `dead_lettered_at`, `hare_header_7d6780e4032b48f2`) VALUES (7,0x01A2FB499BFD718A8AD278C9FA13B6C5,'library.hold.inserted','{\"model\":\"library.Hold\",\"operation\":\"insert\",\"pk\":1,\"changed\":null,\"before\":null,\"after\":{\"id\":1,\"status\":\"placed\"},\"occurred_at\":\"2027-01-09T16:30:35.005229+00:00\"}','{\"user\":\"ada\"}','library.Hold:1',NULL,'2027-01-09 16:30:35.006265',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL,DEFAULT);
INSERT INTO `hare_history` (`sequence`, `id`, `topic`, `payload`, `headers`, `ordering_key`, `idempotency_key`, `created_at`, `attempts`, `max_attempts`, `last_error`, `next_attempt_at`, `lease_until`, `leased_by`, `lease_token`, `claims`, `releases_key`, `published_at`, `dead_lettered_at`, `hare_header_7d6780e4032b48f2`) VALUES (8,0x01A2FB499C237779888F11890F269616,'library.hold.updated','{\"model\":\"library.Hold\",\"operation\":\"update\",\"pk\":1,\"changed\":[\"status\"],\"before\":{\"id\":1,\"status\":\"placed\"},\"after\":{\"id\":1,\"status\":\"ready\"},\"occurred_at\":\"2027-01-09T16:30:35.043828+00:00\"}','{\"user\":\"ada\",\"hare-cause-id\":\"01a2fb49-9bfd-718a-8ad2-78c9fa13b6c5\",\"hare-cause-depth\":1}','library.Hold:1',NULL,'2027-01-09 16:30:35.045185',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL,DEFAULT);
INSERT INTO `hare_history` (`sequence`, `id`, `topic`, `payload`, `headers`, `ordering_key`, `idempotency_key`, `created_at`, `attempts`, `max_attempts`, `last_error`, `next_attempt_at`, `lease_until`, `leased_by`, `lease_token`, `claims`, `releases_key`, `published_at`, `dead_lettered_at`, `hare_header_7d6780e4032b48f2`) VALUES (9,0x01A2FB499C587654A8600CD463B83A9C,'library.patron.inserted','{\"model\":\"library.Patron\",\"operation\":\"insert\",\"pk\":1,\"changed\":null,\"before\":null,\"after\":{\"id\":1,\"name\":\"Max\"},\"occurred_at\":\"2027-01-09T16:30:35.096137+00:00\",\"hare_erased\":[\"email\"]}','{}','library.Patron:1',NULL,'2027-01-09 16:30:35.096693',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL,DEFAULT);
INSERT INTO `hare_history` (`sequence`, `id`, `topic`, `payload`, `headers`, `ordering_key`, `idempotency_key`, `created_at`, `attempts`, `max_attempts`, `last_error`, `next_attempt_at`, `lease_until`, `leased_by`, `lease_token`, `claims`, `releases_key`, `published_at`, `dead_lettered_at`, `hare_header_7d6780e4032b48f2`) VALUES (10,0x01A2FB499C5D7672A19A20B126E9CEFF,'library.patron.updated','{\"model\":\"library.Patron\",\"operation\":\"update\",\"pk\":1,\"changed\":[\"name\"],\"before\":{\"id\":1,\"name\":\"Max\"},\"after\":{\"id\":1,\"name\":\"Maxine\"},\"occurred_at\":\"2027-01-09T16:30:35.101739+00:00\",\"hare_erased\":[\"email\"]}','{}','library.Patron:1',NULL,'2027-01-09 16:30:35.103067',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL,DEFAULT);
INSERT INTO `hare_history` (`sequence`, `id`, `topic`, `payload`, `headers`, `ordering_key`, `idempotency_key`, `created_at`, `attempts`, `max_attempts`, `last_error`, `next_attempt_at`, `lease_until`, `leased_by`, `lease_token`, `claims`, `releases_key`, `published_at`, `dead_lettered_at`, `hare_header_7d6780e4032b48f2`) VALUES (11,0x01A2FB499C637584B716BB0F5F973033,'library.patron.inserted','{\"model\":\"library.Patron\",\"operation\":\"insert\",\"pk\":2,\"changed\":null,\"before\":null,\"after\":{\"id\":2,\"name\":\"Max\"},\"occurred_at\":\"2027-01-09T16:30:35.107725+00:00\",\"hare_erased\":[\"email\"]}','{}','library.Patron:2',NULL,'2027-01-09 16:30:35.108562',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL,DEFAULT);
INSERT INTO `hare_history` (`sequence`, `id`, `topic`, `payload`, `headers`, `ordering_key`, `idempotency_key`, `created_at`, `attempts`, `max_attempts`, `last_error`, `next_attempt_at`, `lease_until`, `leased_by`, `lease_token`, `claims`, `releases_key`, `published_at`, `dead_lettered_at`, `hare_header_7d6780e4032b48f2`) VALUES (12,0x01A2FB499C6A7302AB96856795073470,'library.patron.updated','{\"model\":\"library.Patron\",\"operation\":\"update\",\"pk\":2,\"changed\":[\"email\"],\"before\":{\"id\":2,\"name\":\"Max\"},\"after\":{\"id\":2,\"name\":\"Max\"},\"occurred_at\":\"2027-01-09T16:30:35.114298+00:00\",\"hare_erased\":[\"email\"]}','{}','library.Patron:2',NULL,'2027-01-09 16:30:35.115068',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL,DEFAULT);
INSERT INTO `hare_history` (`sequence`, `id`, `topic`, `payload`, `headers`, `ordering_key`, `idempotency_key`, `created_at`, `attempts`, `max_attempts`, `last_error`, `next_attempt_at`, `lease_until`, `leased_by`, `lease_token`, `claims`, `releases_key`, `published_at`, `dead_lettered_at`, `hare_header_7d6780e4032b48f2`) VALUES (13,0x01A2FB499C6D731EA6AACB60465B80AF,'library.patron.inserted','{\"model\":\"library.Patron\",\"operation\":\"insert\",\"pk\":3,\"changed\":null,\"before\":null,\"after\":{\"id\":3,\"name\":\"Max\"},\"occurred_at\":\"2027-01-09T16:30:35.117515+00:00\",\"hare_erased\":[\"email\"]}','{}','library.Patron:3',NULL,'2027-01-09 16:30:35.118129',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL,DEFAULT);
INSERT INTO `hare_history` (`sequence`, `id`, `topic`, `payload`, `headers`, `ordering_key`, `idempotency_key`, `created_at`, `attempts`, `max_attempts`, `last_error`, `next_attempt_at`, `lease_until`, `leased_by`, `lease_token`, `claims`, `releases_key`, `published_at`, `dead_lettered_at`, `hare_header_7d6780e4032b48f2`) VALUES (14,0x01A2FB499C7171309D82DA36D80C583C,'library.patron.deleted','{\"model\":\"library.Patron\",\"operation\":\"delete\",\"pk\":3,\"changed\":null,\"before\":{\"id\":3,\"name\":\"Max\"},\"after\":null,\"occurred_at\":\"2027-01-09T16:30:35.121522+00:00\",\"hare_erased\":[\"email\"]}','{}','library.Patron:3',NULL,'2027-01-09 16:30:35.122186',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL,DEFAULT);
INSERT INTO `hare_history` (`sequence`, `id`, `topic`, `payload`, `headers`, `ordering_key`, `idempotency_key`, `created_at`, `attempts`, `max_attempts`, `last_error`, `next_attempt_at`, `lease_until`, `leased_by`, `lease_token`, `claims`, `releases_key`, `published_at`, `dead_lettered_at`, `hare_header_7d6780e4032b48f2`) VALUES (15,0x01A2FB499FF471829F791C881E7CE6F1,'library.booking.1.inserted','{\"model\":\"library.Booking\",\"operation\":\"insert\",\"pk\":1,\"changed\":null,\"before\":null,\"after\":{\"id\":1,\"branch_id\":1,\"room\":\"attic 1\"},\"occurred_at\":\"2027-01-09T16:30:36.020328+00:00\"}','{\"user\":\"clerk 1\",\"hare-outbox-transaction-id\":\"01a2fb49-9ff2-76ad-873f-489a4a1387af\"}','library.Booking:1',NULL,'2027-01-09 16:30:36.021389',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL,DEFAULT);
INSERT INTO `hare_history` (`sequence`, `id`, `topic`, `payload`, `headers`, `ordering_key`, `idempotency_key`, `created_at`, `attempts`, `max_attempts`, `last_error`, `next_attempt_at`, `lease_until`, `leased_by`, `lease_token`, `claims`, `releases_key`, `published_at`, `dead_lettered_at`, `hare_header_7d6780e4032b48f2`) VALUES (16,0x01A2FB499FFC747181CC1A4372DD82BF,'library.booking.2.inserted','{\"changed\":null,\"model\":\"hare.Erased\",\"occurred_at\":\"1970-01-01T00:00:00+00:00\",\"operation\":\"delete\",\"pk\":null}','{}',NULL,NULL,'2027-01-09 16:30:36.029561',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL,DEFAULT);
INSERT INTO `hare_history` (`sequence`, `id`, `topic`, `payload`, `headers`, `ordering_key`, `idempotency_key`, `created_at`, `attempts`, `max_attempts`, `last_error`, `next_attempt_at`, `lease_until`, `leased_by`, `lease_token`, `claims`, `releases_key`, `published_at`, `dead_lettered_at`, `hare_header_7d6780e4032b48f2`) VALUES (17,0x01A2FB49A00271B19B23FDD6D7E36338,'library.booking.3.inserted','{\"model\":\"library.Booking\",\"operation\":\"insert\",\"pk\":3,\"changed\":null,\"before\":null,\"after\":{\"id\":3,\"branch_id\":3,\"room\":\"attic 3\"},\"occurred_at\":\"2027-01-09T16:30:36.034885+00:00\"}','{\"user\":\"clerk 3\",\"hare-outbox-transaction-id\":\"01a2fb49-a001-76dd-9fb3-3ed5b05fc5c2\"}','library.Booking:3',NULL,'2027-01-09 16:30:36.035550',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL,DEFAULT);
INSERT INTO `hare_history` (`sequence`, `id`, `topic`, `payload`, `headers`, `ordering_key`, `idempotency_key`, `created_at`, `attempts`, `max_attempts`, `last_error`, `next_attempt_at`, `lease_until`, `leased_by`, `lease_token`, `claims`, `releases_key`, `published_at`, `dead_lettered_at`, `hare_header_7d6780e4032b48f2`) VALUES (18,0x01A2FB49A00976B79850339A037FB2F6,'library.booking.2.deleted','{\"changed\":null,\"model\":\"hare.Erased\",\"occurred_at\":\"1970-01-01T00:00:00+00:00\",\"operation\":\"delete\",\"pk\":null}','{}',NULL,NULL,'2027-01-09 16:30:36.042373',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL,DEFAULT);
INSERT INTO `hare_history` (`sequence`, `id`, `topic`, `payload`, `headers`, `ordering_key`, `idempotency_key`, `created_at`, `attempts`, `max_attempts`, `last_error`, `next_attempt_at`, `lease_until`, `leased_by`, `lease_token`, `claims`, `releases_key`, `published_at`, `dead_lettered_at`, `hare_header_7d6780e4032b48f2`) VALUES (19,0x01A2FB49A127756A95724B83697BE326,'library.booking.1.updated','{\"model\":\"library.Booking\",\"operation\":\"update\",\"pk\":1,\"changed\":[\"branch_id\",\"room\"],\"before\":{\"id\":1,\"branch_id\":1,\"room\":\"attic 1\"},\"after\":{\"id\":1,\"branch_id\":1,\"room\":\"cellar 1\"},\"occurred_at\":\"2027-01-09T16:30:36.327320+00:00\"}','{\"hare-outbox-transaction-id\":\"01a2fb49-a123-778e-be06-e7f901fca1c2\"}','library.Booking:1',NULL,'2027-01-09 16:30:36.328352',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL,DEFAULT);
INSERT INTO `hare_history` (`sequence`, `id`, `topic`, `payload`, `headers`, `ordering_key`, `idempotency_key`, `created_at`, `attempts`, `max_attempts`, `last_error`, `next_attempt_at`, `lease_until`, `leased_by`, `lease_token`, `claims`, `releases_key`, `published_at`, `dead_lettered_at`, `hare_header_7d6780e4032b48f2`) VALUES (20,0x01A2FB49A13275B281ADE682511F9AAA,'library.booking.3.updated','{\"model\":\"library.Booking\",\"operation\":\"update\",\"pk\":3,\"changed\":[\"branch_id\",\"room\"],\"before\":{\"id\":3,\"branch_id\":3,\"room\":\"attic 3\"},\"after\":{\"id\":3,\"branch_id\":3,\"room\":\"cellar 3\"},\"occurred_at\":\"2027-01-09T16:30:36.338507+00:00\"}','{\"hare-outbox-transaction-id\":\"01a2fb49-a12f-77fc-af06-28f61c68b237\"}','library.Booking:3',NULL,'2027-01-09 16:30:36.339186',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL,DEFAULT);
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
INSERT INTO `hare_horizon` VALUES ('fines_outbox','receipt','2027-01-09 16:30:34.834894');
INSERT INTO `hare_horizon` VALUES ('shipping_outbox','library.parcel.inserted','2027-01-09 16:30:34.526283');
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
INSERT INTO `hare_inbox` VALUES ('billing','0190163d-8694-739b-aea5-966c26f8ad91','2027-01-09 16:30:33.375672');
INSERT INTO `hare_inbox` VALUES ('mail','0190163d-8694-739b-aea5-966c26f8ad91','2027-01-09 16:30:33.380434');
INSERT INTO `hare_inbox` VALUES ('prepare','01a2fb49-9bfd-718a-8ad2-78c9fa13b6c5','2027-01-09 16:30:35.037844');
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
INSERT INTO `hare_migration` VALUES ('m20261201_000001_hare_create_outbox',1799512232);
INSERT INTO `hare_migration` VALUES ('m20261201_000002_hare_create_inbox',1799512232);
INSERT INTO `hare_migration` VALUES ('m20261221_000001_hare_leave_room',1799512232);
INSERT INTO `hare_migration` VALUES ('m20261222_000001_hare_index_previous',1799512232);
INSERT INTO `hare_migration` VALUES ('m20261222_000002_hare_create_operation',1799512232);
INSERT INTO `hare_migration` VALUES ('m20261222_000003_hare_create_history',1799512232);
INSERT INTO `hare_migration` VALUES ('m20261222_000004_hare_create_attempt',1799512232);
INSERT INTO `hare_migration` VALUES ('m20261222_000005_hare_drop_topic_index',1799512232);
INSERT INTO `hare_migration` VALUES ('m20261226_000001_hare_create_horizon',1799512232);
INSERT INTO `hare_migration` VALUES ('m20261226_000002_hare_create_history_horizon',1799512232);
INSERT INTO `hare_migration` VALUES ('m20261227_000001_hare_create_rate_limit',1799512232);
INSERT INTO `hare_migration` VALUES ('m20261227_000002_hare_create_subscription',1799512232);
INSERT INTO `hare_migration` VALUES ('m20261230_000001_hare_create_schedule',1799512232);
INSERT INTO `hare_migration` VALUES ('m20270101_000001_hare_extend_schedule',1799512232);
INSERT INTO `hare_migration` VALUES ('m20270101_000002_hare_drop_history_lane',1799512232);
INSERT INTO `hare_migration` VALUES ('m20270101_000003_hare_vacuum_outbox',1799512232);
INSERT INTO `hare_migration` VALUES ('m20270101_000004_hare_vacuum_delivery',1799512232);
INSERT INTO `hare_migration` VALUES ('m20270103_000001_hare_add_earlier_causes',1799512232);
INSERT INTO `hare_migration` VALUES ('m20270103_000002_hare_add_pending_copy',1799512232);
INSERT INTO `hare_migration` VALUES ('m20270105_000001_hare_convert_to_utf8mb4',1799512232);
INSERT INTO `hare_migration` VALUES ('m20270106_000001_hare_restrict_inbox',1799512232);
INSERT INTO `hare_migration` VALUES ('m20270106_000002_hare_restrict_tables',1799512232);
INSERT INTO `hare_migration` VALUES ('m20270107_000001_hare_add_disabling',1799512232);
INSERT INTO `hare_migration` VALUES ('m20270108_000001_hare_create_form',1799512232);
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
INSERT INTO `hare_operation` VALUES (0x01A2FB4995DA7268B4C7498430612316,'hare_test_released.hare_outbox','replay','paid','vm:22699:e784c591',NULL,NULL,'2027-01-09 16:30:33.435243','2027-01-09 16:31:34.447133','2027-01-09 16:30:34.448242',NULL);
INSERT INTO `hare_operation` VALUES (0x01A2FB4999D671E4A4EF015F14CE3998,'hare_test_released.hare_outbox','pause','later','ada',NULL,NULL,'2027-01-09 16:30:34.455323',NULL,'2027-01-09 16:30:34.460828','ada');
INSERT INTO `hare_operation` VALUES (0x01A2FB4999E173F28B98041804A3222A,'hare_test_released.hare_outbox','pause','mail.*','ada','the provider is down',NULL,'2027-01-09 16:30:34.465804',NULL,NULL,NULL);
INSERT INTO `hare_operation` VALUES (0x01A2FB4999E574C8838B99110F368F34,'hare_test_released.hare_outbox','pause','sms','ada',NULL,NULL,'2027-01-09 16:30:34.473303','2076-12-27 16:30:34.473303',NULL,NULL);
INSERT INTO `hare_operation` VALUES (0x01A2FB499AE47767B71994761A5E42ED,'hare_test_released.shipping_outbox#1842700528133115771','pause','label','ada','moving',NULL,'2027-01-09 16:30:34.725074',NULL,NULL,NULL);
INSERT INTO `hare_operation` VALUES (0x01A2FB499AF87661B8728D27AA53AECD,'hare_test_released.shipping_outbox','subscription',NULL,'ada','Created the subscription archive with the topics `sms`',0,'2027-01-09 16:30:34.744855',NULL,'2027-01-09 16:30:34.744855',NULL);
INSERT INTO `hare_operation` VALUES (0x01A2FB499E8972C5A33B263470C78715,'hare_test_released.invoices_outbox','subscription',NULL,'ada','Created the subscription former with the topics `paid`',0,'2027-01-09 16:30:35.657662',NULL,'2027-01-09 16:30:35.657662',NULL);
INSERT INTO `hare_operation` VALUES (0x01A2FB499EAE725A87D6B29ED5012D2C,'hare_test_released.invoices_outbox','subscription',NULL,'ada','Created the subscription unpaid with the topics `hare.failed.card`',0,'2027-01-09 16:30:35.695658',NULL,'2027-01-09 16:30:35.695658',NULL);
INSERT INTO `hare_operation` VALUES (0x01A2FB499F55723395D4AEB42FCEFE6D,'hare_test_released.invoices_outbox#1842700529382570439','resend',NULL,'ada','the event 01a2fb49-9ee0-7375-949f-f6ed721d75d8 (topic paid)',1,'2027-01-09 16:30:35.862016',NULL,'2027-01-09 16:30:35.862016',NULL);
INSERT INTO `hare_operation` VALUES (0x01A2FB499F81720F8AF8E5C1A2EC9324,'hare_test_released.invoices_outbox','subscription',NULL,'ada','Created the subscription partner with the topics `paid`, `due`',0,'2027-01-09 16:30:35.906256',NULL,'2027-01-09 16:30:35.906256',NULL);
INSERT INTO `hare_operation` VALUES (0x01A2FB49A141733D8A0FD581A592A8D7,'hare_test_released.bookings_outbox','subscription',NULL,'ada','Enabled the subscription revived, with its missed events',0,'2027-01-09 16:30:36.353986',NULL,'2027-01-09 16:30:36.353986',NULL);
INSERT INTO `hare_operation` VALUES (0x01A2FB49A14875F7BC77814A4E03F283,'hare_test_released.bookings_outbox','subscription',NULL,'ada','Requested a backfill of the subscription search',0,'2027-01-09 16:30:36.361061',NULL,'2027-01-09 16:30:36.361061',NULL);
INSERT INTO `hare_operation` VALUES (0x01A2FB49A17876918D9C73B036798A6C,'hare_test_released.bookings_outbox','pause','reports','ada',NULL,NULL,'2027-01-09 16:30:36.409432',NULL,NULL,NULL);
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
  KEY `hare_outbox_lane` (`ordering_key`,`published_at`,`sequence`)
) ENGINE=InnoDB AUTO_INCREMENT=310 DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_general_ci;
/*!40101 SET character_set_client = @saved_cs_client */;

/*!40000 ALTER TABLE `hare_outbox` DISABLE KEYS */;
INSERT INTO `hare_outbox` VALUES (1,0x01A2FB4994697186915686AB18C5B845,'library.loan.inserted','{\"model\":\"library.Loan\",\"operation\":\"insert\",\"pk\":1,\"changed\":null,\"before\":null,\"after\":{\"id\":1,\"status\":\"open\"},\"occurred_at\":\"2027-01-09T16:30:33.065961+00:00\"}','{}','library.Loan:1',NULL,'2027-01-09 16:30:33.066582',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-09 16:30:33.122626',NULL);
INSERT INTO `hare_outbox` VALUES (2,0x01A2FB49946B776D9AE2BF142E14F799,'paid','{\"number\":1,\"text\":\"Zoë\'s \\\"tea\\\" \\\\ 茶\"}','{}',NULL,'invoice:1','2027-01-09 16:30:33.069393',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-09 16:30:33.122626',NULL);
INSERT INTO `hare_outbox` VALUES (3,0x01A2FB4994AD74D1BBFA2C86E81962C2,'library.loan.updated','{\"model\":\"library.Loan\",\"operation\":\"update\",\"pk\":1,\"changed\":[\"status\"],\"before\":{\"id\":1,\"status\":\"open\"},\"after\":{\"id\":1,\"status\":\"returned\"},\"occurred_at\":\"2027-01-09T16:30:33.133317+00:00\"}','{}','library.Loan:1',NULL,'2027-01-09 16:30:33.133918',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_outbox` VALUES (4,0x01A2FB4994AE772FBE63943280F9A983,'blocking','{\"number\":1,\"text\":\"Zoë\'s \\\"tea\\\" \\\\ 茶\"}','{}','blocking',NULL,'2027-01-09 16:30:33.135854',1,1,'the receiver\'s answer: 422',NULL,NULL,NULL,NULL,0,0,NULL,'2027-01-09 16:30:33.192953');
INSERT INTO `hare_outbox` VALUES (5,0x01A2FB4994B27523A49AA928EA3BF990,'skipped','{\"number\":1,\"text\":\"Zoë\'s \\\"tea\\\" \\\\ 茶\"}','{}','skipped',NULL,'2027-01-09 16:30:33.139239',1,1,'the receiver\'s answer: 422',NULL,NULL,NULL,NULL,0,1,NULL,'2027-01-09 16:30:33.192953');
INSERT INTO `hare_outbox` VALUES (6,0x01A2FB4994B57470A2323FBEAC8B1461,'retried','{\"number\":1,\"text\":\"Zoë\'s \\\"tea\\\" \\\\ 茶\"}','{}','retried',NULL,'2027-01-09 16:30:33.142045',1,NULL,'the receiver\'s answer: 422','2027-01-09 16:31:33.314187',NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_outbox` VALUES (7,0x01A2FB4994B77001B4D74CF002542858,'blocking','{\"number\":2,\"text\":\"Zoë\'s \\\"tea\\\" \\\\ 茶\"}','{}','blocking',NULL,'2027-01-09 16:30:33.144347',0,1,NULL,'9999-01-01 00:00:00.000001',NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_outbox` VALUES (8,0x01A2FB4994B9716EB2ADC7DFF704302B,'skipped','{\"number\":2,\"text\":\"Zoë\'s \\\"tea\\\" \\\\ 茶\"}','{}','skipped',NULL,'2027-01-09 16:30:33.146695',0,2,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_outbox` VALUES (9,0x01A2FB4994BC71699A910127A7DC08E9,'retried','{\"number\":2,\"text\":\"Zoë\'s \\\"tea\\\" \\\\ 茶\"}','{}','retried',NULL,'2027-01-09 16:30:33.148840',0,NULL,NULL,'9999-01-01 00:00:00.000001',NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_outbox` VALUES (307,0x01A2FB4995AA727C982BF098CED4BD8B,'later','{\"number\":1,\"text\":\"Zoë\'s \\\"tea\\\" \\\\ 茶\"}','{\"hare-not-before-ms\":\"7258118400000\"}',NULL,NULL,'2027-01-09 16:30:33.387049',0,NULL,NULL,'2200-01-01 00:00:00.000000',NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_outbox` VALUES (308,0x01A2FB4995AC7058A736F20C7ED7BDD5,'paid','{\"number\":2,\"text\":\"Zoë\'s \\\"tea\\\" \\\\ 茶\"}','{\"tenant\":\"acme\"}',NULL,'invoice:2','2027-01-09 16:30:33.390986',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_outbox` VALUES (309,0x01A2FB49A1C371ED8F370EB6441EA34A,'leased','{\"number\":1,\"text\":\"Zoë\'s \\\"tea\\\" \\\\ 茶\"}','{\"hare-outbox-transaction-id\":\"01a2fb49-a1c4-7429-ad14-49389f84da45\"}','leased',NULL,'2027-01-09 16:30:36.484819',0,NULL,NULL,NULL,'2027-01-09 16:30:46.526282','released',0x01A2FB49A1E87731AA22273C6BE9C7D8,1,0,NULL,NULL);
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
INSERT INTO `hare_rate_limit` VALUES ('sms',1799512234675403);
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
INSERT INTO `hare_schedule` VALUES ('billing_outbox','pending',4,0x01A2FB499CED756BA308B5B04805B7BF,NULL,NULL,NULL,NULL);
INSERT INTO `hare_schedule` VALUES ('holds_outbox','pending',12,0x01A2FB499C9D772FB806B72190F12E7E,NULL,NULL,NULL,NULL);
INSERT INTO `hare_schedule` VALUES ('holds_outbox','replaced',15,0x01A2FB499CD4724E84198CA48235BBFA,NULL,NULL,NULL,NULL);
INSERT INTO `hare_schedule` VALUES ('holds_outbox','sent',11,0x01A2FB499C967213A1B59617624E1520,NULL,NULL,NULL,NULL);
INSERT INTO `hare_schedule` VALUES ('holds_outbox','undispatched',16,0x01A2FB499CE975FCB152756FC44F5605,NULL,NULL,NULL,NULL);
INSERT INTO `hare_schedule` VALUES ('recalls_outbox','loan:1',5,0x01A2FB499E0E7245AE6DA6EAADC69E5E,'[[3,\"01a2fb49-9dcb-70a4-a748-6d804b572f14\"],[4,\"01a2fb49-9df2-75fd-a88d-4aa8e1d615a1\"]]',0x01A2FB499DF275FDA88D4AA8E1D615A1,NULL,'[\"01a2fb49-9dcb-70a4-a748-6d804b572f14\"]');
INSERT INTO `hare_schedule` VALUES ('renewals_outbox','reindex',6,0x01A2FB499D067640BCF2F24BE4CEA073,NULL,NULL,'2096-12-22 16:30:35.267379',NULL);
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
  `disabled_at` datetime(6) DEFAULT NULL,
  `missed_since` datetime(6) DEFAULT NULL,
  `discard_before` datetime(6) DEFAULT NULL,
  `disabled_reason` longtext DEFAULT NULL,
  `recent_attempts` longtext DEFAULT NULL,
  PRIMARY KEY (`id`),
  UNIQUE KEY `hare_subscription_name` (`outbox`,`name`)
) ENGINE=InnoDB AUTO_INCREMENT=1842700530031677220 DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_general_ci;
/*!40101 SET character_set_client = @saved_cs_client */;

/*!40000 ALTER TABLE `hare_subscription` DISABLE KEYS */;
INSERT INTO `hare_subscription` VALUES (1842700528133115769,'shipping_outbox','courier','[\"label\"]',244304423615,'2027-01-09 16:30:34.507036','2027-01-09 16:30:34.705819','now',1,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842700528133115770,'shipping_outbox','sms','[\"sms\"]',97258110131,'2027-01-09 16:30:34.507036','2027-01-09 16:30:34.705819','now',1,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842700528133115771,'shipping_outbox','tracking','[\"library.parcel.*\",\"label\"]',74751902696,'2027-01-09 16:30:34.507036','2027-01-09 16:30:34.705819','now',1,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842700528373582813,'shipping_outbox','archive','[\"sms\"]',711385383067,'2027-01-09 16:30:34.740862',NULL,'retained',0,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842700528398121653,'fines_outbox','email','[\"notice\",\"reminder\"]',264554421491,'2027-01-09 16:30:34.765809',NULL,'now',1,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842700528569798138,'fines_outbox#names','mail','[]',1842700528398121653,'2027-01-09 16:30:34.932865',NULL,'former_name',1,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842700528577239374,'fines_outbox#changes','1842700528448201468','[]',1799512234938342,'2027-01-09 16:30:34.939159',NULL,'change',1,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842700528625811786,'holds_outbox','announce','[\"notice\"]',339723897805,'2027-01-09 16:30:34.988328','2027-01-09 16:30:35.238788','now',1,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842700528625811787,'holds_outbox','mail','[\"reminder\"]',457602864739,'2027-01-09 16:30:34.988328','2027-01-09 16:30:35.238788','now',1,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842700528625811788,'holds_outbox','prepare','[\"library.hold.inserted\",\"library.hold.updated\",\"library.hold.deleted\",\"library.hold.snapshot\"]',612781683939,'2027-01-09 16:30:34.988328','2027-01-09 16:30:35.238788','now',1,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842700528957648069,'recalls_outbox','alert','[\"hare.failed.print\"]',667218151169,'2027-01-09 16:30:35.311456',NULL,'now',1,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842700529000557704,'recalls_outbox','print','[\"letter\"]',599552938651,'2027-01-09 16:30:35.353740','2027-01-09 16:30:35.418356','now',1,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842700529098605822,'recalls_outbox','chase','[\"reminder\"]',646243167073,'2027-01-09 16:30:35.449455','2027-01-09 16:30:35.561708','now',1,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842700529241293039,'recalls_outbox','audit','[\"reminder\"]',576527767001,'2027-01-09 16:30:35.588478',NULL,'now',1,NULL,NULL,NULL,'{\"due_after_us\":1799512235587643,\"needs_all_rows\":true,\"position\":null,\"topics\":[\"reminder\"]}',NULL,NULL,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842700529325487300,'invoices_outbox','unpaid','[\"hare.failed.card\"]',489920329417,'2027-01-09 16:30:35.671043',NULL,'now',1,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842700529382570437,'invoices_outbox','archive','[\"paid\",\"due\"]',933169621732,'2027-01-09 16:30:35.726938','2027-01-09 16:30:35.840930','now',1,NULL,NULL,NULL,'{\"due_after_us\":1799512235914398,\"needs_all_rows\":false,\"position\":null,\"topics\":[\"due\"]}',NULL,NULL,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842700529382570438,'invoices_outbox','card','[\"charge\"]',125498669598,'2027-01-09 16:30:35.726938','2027-01-09 16:30:35.840930','now',1,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842700529382570439,'invoices_outbox','ledger','[\"paid\"]',976457981694,'2027-01-09 16:30:35.726938','2027-01-09 16:30:35.840930','now',1,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842700529532793499,'invoices_outbox','partner','[\"paid\",\"due\"]',591547397740,'2027-01-09 16:30:35.873656',NULL,'now',1,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842700529571475393,'invoices_outbox','customer','[\"paid\",\"due\"]',759825212788,'2027-01-09 16:30:35.910247',NULL,'now',1,NULL,NULL,NULL,'{\"due_after_us\":1799512235908406,\"needs_all_rows\":false,\"position\":null,\"topics\":[\"paid\",\"due\"]}',NULL,NULL,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842700529580031182,'invoices_outbox#changes','1842700529382570437','[]',1799512235917505,'2027-01-09 16:30:35.918590',NULL,'change',1,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842700529585080672,'invoices_outbox#changes','1842700529289798346','[]',1799512235922428,'2027-01-09 16:30:35.923104',NULL,'change',1,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842700529636687553,'bookings_outbox','branch-1','[\"library.booking.1.inserted\",\"library.booking.1.updated\",\"library.booking.1.deleted\",\"library.booking.1.snapshot\",\"public.1.*\"]',26177989103,'2027-01-09 16:30:35.977656','2027-01-09 16:30:36.252918','now',1,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842700529636687554,'bookings_outbox','branch-3','[\"library.booking.3.inserted\",\"library.booking.3.updated\",\"library.booking.3.deleted\",\"library.booking.3.snapshot\",\"public.3.*\"]',705740029773,'2027-01-09 16:30:35.977656','2027-01-09 16:30:36.252918','now',1,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842700529636687555,'bookings_outbox','hook','[\"public.1.*\"]',1029796341234,'2027-01-09 16:30:35.977656','2027-01-09 16:30:36.252918','now',1,NULL,NULL,NULL,NULL,'2027-01-09 16:30:36.167108','2027-01-09 16:30:36.065864',NULL,'failing','{\"enabled_at\":\"1970-01-01T00:00:00Z\",\"errors\":[{\"error\":\"status 500\",\"failed_at\":\"2027-01-09T16:30:36.161878309Z\"}],\"failing_for\":{\"nanos\":1000000,\"secs\":0},\"last_success_at\":null,\"retry_at\":\"2027-01-09T16:30:36.162878309Z\"}');
INSERT INTO `hare_subscription` VALUES (1842700529636687556,'bookings_outbox','revived','[\"public.1.*\"]',121052361743,'2027-01-09 16:30:35.977656','2027-01-09 16:30:36.252918','now',0,NULL,NULL,NULL,'{\"due_after_us\":1799512236349444,\"needs_all_rows\":true,\"position\":null,\"topics\":[\"public.1.*\"]}',NULL,'2027-01-09 16:30:36.065864',NULL,NULL,'{\"enabled_at\":\"2027-01-09T16:30:36.349444Z\",\"errors\":[],\"failing_for\":{\"nanos\":0,\"secs\":0},\"last_success_at\":null,\"retry_at\":\"1970-01-01T00:00:00Z\"}');
INSERT INTO `hare_subscription` VALUES (1842700529636687557,'bookings_outbox','search','[\"library.booking.*\"]',738668945505,'2027-01-09 16:30:35.977656','2027-01-09 16:30:36.252918','backfill',0,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842700530024332370,'bookings_outbox#changes','1842700529636687556','[]',1799512236351532,'2027-01-09 16:30:36.352010',NULL,'change',1,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842700530031677219,'bookings_outbox#changes','1842700529636687557','[]',1799512236358687,'2027-01-09 16:30:36.359198',NULL,'change',1,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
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
INSERT INTO `holds_outbox` VALUES (1,0x01A2FB499BFD718A8AD278C9FA13B6C5,'library.hold.inserted','{\"model\":\"library.Hold\",\"operation\":\"insert\",\"pk\":1,\"changed\":null,\"before\":null,\"after\":{\"id\":1,\"status\":\"placed\"},\"occurred_at\":\"2027-01-09T16:30:35.005229+00:00\"}','{\"user\":\"ada\"}','library.Hold:1',NULL,'2027-01-09 16:30:35.005925',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-09 16:30:35.017209',NULL);
INSERT INTO `holds_outbox` VALUES (2,0x01A2FB499C237779888F11890F269616,'library.hold.updated','{\"model\":\"library.Hold\",\"operation\":\"update\",\"pk\":1,\"changed\":[\"status\"],\"before\":{\"id\":1,\"status\":\"placed\"},\"after\":{\"id\":1,\"status\":\"ready\"},\"occurred_at\":\"2027-01-09T16:30:35.043828+00:00\"}','{\"user\":\"ada\",\"hare-cause-id\":\"01a2fb49-9bfd-718a-8ad2-78c9fa13b6c5\",\"hare-cause-depth\":1}','library.Hold:1',NULL,'2027-01-09 16:30:35.044634',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-09 16:30:35.058204',NULL);
INSERT INTO `holds_outbox` VALUES (3,0x01A2FB499C2575D69328501680A136E5,'notice','{\"hold\":1}','{\"user\":\"ada\",\"hare-cause-id\":\"01a2fb49-9bfd-718a-8ad2-78c9fa13b6c5\",\"hare-cause-depth\":1}',NULL,NULL,'2027-01-09 16:30:35.045936',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-09 16:30:35.058204',NULL);
INSERT INTO `holds_outbox` VALUES (4,0x01A2FB499C47720F9E3D0584E7F350B1,'receipt','1','{\"hare-cause-id\":\"01a2fb49-9c25-75d6-9328-501680a136e5\",\"hare-cause-depth\":2}',NULL,NULL,'2027-01-09 16:30:35.080266',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-09 16:30:35.087876',NULL);
INSERT INTO `holds_outbox` VALUES (5,0x01A2FB499C587654A8600CD463B83A9C,'library.patron.inserted','{\"model\":\"library.Patron\",\"operation\":\"insert\",\"pk\":1,\"changed\":null,\"before\":null,\"after\":{\"id\":1,\"name\":\"Max\"},\"occurred_at\":\"2027-01-09T16:30:35.096137+00:00\",\"hare_erased\":[\"email\"]}','{}','library.Patron:1',NULL,'2027-01-09 16:30:35.096408',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-09 16:30:35.128445',NULL);
INSERT INTO `holds_outbox` VALUES (6,0x01A2FB499C5D7672A19A20B126E9CEFF,'library.patron.updated','{\"model\":\"library.Patron\",\"operation\":\"update\",\"pk\":1,\"changed\":[\"name\"],\"before\":{\"id\":1,\"name\":\"Max\"},\"after\":{\"id\":1,\"name\":\"Maxine\"},\"occurred_at\":\"2027-01-09T16:30:35.101739+00:00\",\"hare_erased\":[\"email\"]}','{}','library.Patron:1',NULL,'2027-01-09 16:30:35.102376',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-09 16:30:35.128445',NULL);
INSERT INTO `holds_outbox` VALUES (7,0x01A2FB499C637584B716BB0F5F973033,'library.patron.inserted','{\"model\":\"library.Patron\",\"operation\":\"insert\",\"pk\":2,\"changed\":null,\"before\":null,\"after\":{\"id\":2,\"name\":\"Max\"},\"occurred_at\":\"2027-01-09T16:30:35.107725+00:00\",\"hare_erased\":[\"email\"]}','{}','library.Patron:2',NULL,'2027-01-09 16:30:35.108075',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-09 16:30:35.128445',NULL);
INSERT INTO `holds_outbox` VALUES (8,0x01A2FB499C6A7302AB96856795073470,'library.patron.updated','{\"model\":\"library.Patron\",\"operation\":\"update\",\"pk\":2,\"changed\":[\"email\"],\"before\":{\"id\":2,\"name\":\"Max\"},\"after\":{\"id\":2,\"name\":\"Max\"},\"occurred_at\":\"2027-01-09T16:30:35.114298+00:00\",\"hare_erased\":[\"email\"]}','{}','library.Patron:2',NULL,'2027-01-09 16:30:35.114636',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-09 16:30:35.128445',NULL);
INSERT INTO `holds_outbox` VALUES (9,0x01A2FB499C6D731EA6AACB60465B80AF,'library.patron.inserted','{\"model\":\"library.Patron\",\"operation\":\"insert\",\"pk\":3,\"changed\":null,\"before\":null,\"after\":{\"id\":3,\"name\":\"Max\"},\"occurred_at\":\"2027-01-09T16:30:35.117515+00:00\",\"hare_erased\":[\"email\"]}','{}','library.Patron:3',NULL,'2027-01-09 16:30:35.117759',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-09 16:30:35.128445',NULL);
INSERT INTO `holds_outbox` VALUES (10,0x01A2FB499C7171309D82DA36D80C583C,'library.patron.deleted','{\"model\":\"library.Patron\",\"operation\":\"delete\",\"pk\":3,\"changed\":null,\"before\":{\"id\":3,\"name\":\"Max\"},\"after\":null,\"occurred_at\":\"2027-01-09T16:30:35.121522+00:00\",\"hare_erased\":[\"email\"]}','{}','library.Patron:3',NULL,'2027-01-09 16:30:35.121780',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-09 16:30:35.128445',NULL);
INSERT INTO `holds_outbox` VALUES (11,0x01A2FB499C967213A1B59617624E1520,'reminder','{\"text\":\"sent\"}','{\"hare-not-before-ms\":\"1577836800000\"}',NULL,NULL,'2027-01-09 16:30:35.161353',0,NULL,NULL,'2020-01-01 00:00:00.000000',NULL,'hare:dispatched',NULL,0,0,'2027-01-09 16:30:35.186662',NULL);
INSERT INTO `holds_outbox` VALUES (12,0x01A2FB499C9D772FB806B72190F12E7E,'reminder','{\"text\":\"pending\"}','{\"hare-not-before-ms\":\"4102444800000\"}',NULL,NULL,'2027-01-09 16:30:35.168627',0,NULL,NULL,'2100-01-01 00:00:00.000000',NULL,'hare:dispatched',NULL,0,0,'2027-01-09 16:30:35.186662',NULL);
INSERT INTO `holds_outbox` VALUES (15,0x01A2FB499CD4724E84198CA48235BBFA,'reminder','{\"text\":\"replacement\"}','{\"hare-not-before-ms\":\"4102444800000\"}',NULL,NULL,'2027-01-09 16:30:35.224244',0,NULL,NULL,'2100-01-01 00:00:00.000000',NULL,'hare:dispatched',NULL,0,0,'2027-01-09 16:30:35.235644',NULL);
INSERT INTO `holds_outbox` VALUES (16,0x01A2FB499CE975FCB152756FC44F5605,'reminder','{\"text\":\"undispatched\"}','{\"hare-not-before-ms\":\"4102444800000\"}',NULL,NULL,'2027-01-09 16:30:35.243160',0,NULL,NULL,'2100-01-01 00:00:00.000000',NULL,NULL,NULL,0,0,NULL,NULL);
/*!40000 ALTER TABLE `holds_outbox` ENABLE KEYS */;
/*!40101 SET @saved_cs_client     = @@character_set_client */;
/*!40101 SET character_set_client = utf8mb4 */;
CREATE TABLE `invoices_outbox` (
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
  `tenant` varchar(40) NOT NULL,
  PRIMARY KEY (`sequence`),
  UNIQUE KEY `invoices_outbox_id` (`id`),
  UNIQUE KEY `invoices_outbox_idempotency_key` (`idempotency_key`),
  KEY `invoices_outbox_topic` (`topic`,`sequence`),
  KEY `invoices_outbox_pending` (`published_at`,`dead_lettered_at`,`next_attempt_at`,`sequence`),
  KEY `invoices_outbox_lane` (`ordering_key`,`published_at`,`sequence`)
) ENGINE=InnoDB AUTO_INCREMENT=7 DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_general_ci;
/*!40101 SET character_set_client = @saved_cs_client */;

/*!40000 ALTER TABLE `invoices_outbox` DISABLE KEYS */;
INSERT INTO `invoices_outbox` VALUES (1,0x01A2FB499EE07375949FF6ED721D75D8,'paid','1','{\"hare-outbox-transaction-id\":\"01a2fb49-9ee1-7116-951b-42933a92fc7d\"}','paid',NULL,'2027-01-09 16:30:35.745767',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-09 16:30:35.769670',NULL,'acme');
INSERT INTO `invoices_outbox` VALUES (2,0x01A2FB499EE3742684FBF8C0EA3F8336,'paid','2','{\"hare-outbox-transaction-id\":\"01a2fb49-9ee4-71c1-8920-3b4b747e6c0a\"}','paid',NULL,'2027-01-09 16:30:35.749036',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-09 16:30:35.769670',NULL,'acme');
INSERT INTO `invoices_outbox` VALUES (3,0x01A2FB499EE674339B867BC1C58E1A69,'due','3','{\"hare-not-before-ms\":\"4102444800000\",\"hare-outbox-transaction-id\":\"01a2fb49-9ee7-76b3-9781-2f14c717ecf8\"}','due',NULL,'2027-01-09 16:30:35.752191',0,NULL,NULL,'2100-01-01 00:00:00.000000',NULL,'hare:dispatched',NULL,0,0,'2027-01-09 16:30:35.769670',NULL,'acme');
INSERT INTO `invoices_outbox` VALUES (4,0x01A2FB499EEA74EEB4A247AC121B0D11,'charge','4','{\"hare-outbox-transaction-id\":\"01a2fb49-9eea-74ee-b4a2-47ade0ff9d09\"}','charge',NULL,'2027-01-09 16:30:35.755133',0,1,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-09 16:30:35.769670',NULL,'acme');
INSERT INTO `invoices_outbox` VALUES (5,0x01A2FB499F2170E69FC525BBB342308C,'hare.failed.card','{\"event_id\":\"01a2fb49-9eea-74ee-b4a2-47ac121b0d11\",\"sequence\":4,\"subscription\":\"card\",\"subscription_id\":1842700529382570438,\"topic\":\"charge\"}','{\"hare-cause-id\":\"01a2fb49-9eea-74ee-b4a2-47ac121b0d11\",\"hare-cause-depth\":1}',NULL,NULL,'2027-01-09 16:30:35.811274',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-09 16:30:35.829193',NULL,'acme');
INSERT INTO `invoices_outbox` VALUES (6,0x01A2FB499F9472ACB878BC51AEB28E18,'paid','5','{}','paid',NULL,'2027-01-09 16:30:35.925532',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL,'acme');
/*!40000 ALTER TABLE `invoices_outbox` ENABLE KEYS */;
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
INSERT INTO `recalls_outbox` VALUES (1,0x01A2FB499D677393A68544B3DC1FCF65,'letter','1','{\"hare-outbox-transaction-id\":\"01a2fb49-9d68-7426-ac62-a5447a573613\"}',NULL,NULL,'2027-01-09 16:30:35.369092',0,1,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-09 16:30:35.381269',NULL);
INSERT INTO `recalls_outbox` VALUES (2,0x01A2FB499D87772E8A7C8B6EE74B65CA,'hare.failed.print','{\"event_id\":\"01a2fb49-9d67-7393-a685-44b3dc1fcf65\",\"sequence\":1,\"subscription\":\"print\",\"subscription_id\":1842700529000557704,\"topic\":\"letter\"}','{\"hare-cause-id\":\"01a2fb49-9d67-7393-a685-44b3dc1fcf65\",\"hare-cause-depth\":1}',NULL,NULL,'2027-01-09 16:30:35.401488',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-09 16:30:35.409772',NULL);
INSERT INTO `recalls_outbox` VALUES (3,0x01A2FB499DCB70A4A7486D804B572F14,'reminder','1','{\"hare-not-before-ms\":\"1577836800000\",\"hare-outbox-transaction-id\":\"01a2fb49-9dcb-70a4-a748-6d816cf49a17\"}',NULL,NULL,'2027-01-09 16:30:35.469527',0,NULL,NULL,'2020-01-01 00:00:00.000000',NULL,'hare:dispatched',NULL,0,0,'2027-01-09 16:30:35.485847',NULL);
INSERT INTO `recalls_outbox` VALUES (4,0x01A2FB499DF275FDA88D4AA8E1D615A1,'reminder','2','{\"hare-cause-id\":\"01a2fb49-9dcb-70a4-a748-6d804b572f14\",\"hare-cause-depth\":1,\"hare-not-before-ms\":\"1577836800000\",\"hare-outbox-transaction-id\":\"01a2fb49-9df3-76df-9507-c61158a573f6\"}',NULL,NULL,'2027-01-09 16:30:35.511160',0,NULL,NULL,'2020-01-01 00:00:00.000000',NULL,'hare:dispatched',NULL,0,0,'2027-01-09 16:30:35.524971',NULL);
INSERT INTO `recalls_outbox` VALUES (5,0x01A2FB499E0E7245AE6DA6EAADC69E5E,'reminder','3','{\"hare-cause-id\":\"01a2fb49-9df2-75fd-a88d-4aa8e1d615a1\",\"hare-cause-depth\":0,\"hare-not-before-ms\":\"4102444800000\",\"hare-outbox-transaction-id\":\"01a2fb49-9e0f-71ac-996b-589d7268f20f\"}',NULL,NULL,'2027-01-09 16:30:35.538536',0,NULL,NULL,'2100-01-01 00:00:00.000000',NULL,'hare:dispatched',NULL,0,0,'2027-01-09 16:30:35.546484',NULL);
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
INSERT INTO `renewals_outbox` VALUES (1,0x01A2FB499CF772808527F872CB03C0BC,'library.renewal.inserted','{\"model\":\"library.Renewal\",\"operation\":\"insert\",\"pk\":1,\"changed\":null,\"before\":null,\"after\":{\"id\":1,\"days\":14},\"occurred_at\":\"2027-01-09T16:30:35.255157+00:00\"}','{\"hare-outbox-transaction-id\":\"01a2fb49-9cf4-760a-8dad-07fe856ebc1c\"}','library.Renewal:1',NULL,'2027-01-09 16:30:35.255964',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `renewals_outbox` VALUES (2,0x01A2FB499CFA761189D0029987212A27,'library.renewal.inserted','{\"model\":\"library.Renewal\",\"operation\":\"insert\",\"pk\":2,\"changed\":null,\"before\":null,\"after\":{\"id\":2,\"days\":14},\"occurred_at\":\"2027-01-09T16:30:35.258004+00:00\"}','{\"hare-outbox-transaction-id\":\"01a2fb49-9cf4-760a-8dad-07fe856ebc1c\"}','library.Renewal:2',NULL,'2027-01-09 16:30:35.258260',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `renewals_outbox` VALUES (3,0x01A2FB499CFA761189D0029AEE19999C,'receipt','2','{\"hare-outbox-transaction-id\":\"01a2fb49-9cf4-760a-8dad-07fe856ebc1c\"}',NULL,NULL,'2027-01-09 16:30:35.259016',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `renewals_outbox` VALUES (4,0x01A2FB499CFF74BEBCAAE04F78EFCAD3,'library.renewal.inserted','{\"model\":\"library.Renewal\",\"operation\":\"insert\",\"pk\":3,\"changed\":null,\"before\":null,\"after\":{\"id\":3,\"days\":14},\"occurred_at\":\"2027-01-09T16:30:35.263945+00:00\"}','{\"hare-outbox-transaction-id\":\"01a2fb49-9cfe-7582-8ea4-7c61c218ea0b\"}','library.Renewal:3',NULL,'2027-01-09 16:30:35.264528',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `renewals_outbox` VALUES (6,0x01A2FB499D067640BCF2F24BE4CEA073,'reindex','2','{\"hare-not-before-ms\":\"3376312235271\",\"hare-outbox-transaction-id\":\"01a2fb49-9d07-721a-9bc7-e704130d9386\"}','reindex',NULL,'2027-01-09 16:30:35.274285',0,NULL,NULL,'2076-12-27 16:30:35.271919',NULL,NULL,NULL,0,0,NULL,NULL);
/*!40000 ALTER TABLE `renewals_outbox` ENABLE KEYS */;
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
INSERT INTO `shipping_outbox` VALUES (2,0x01A2FB499A65701CB25C5216AA2F1BB6,'library.parcel.updated','{\"model\":\"library.Parcel\",\"operation\":\"update\",\"pk\":1,\"changed\":[\"status\"],\"before\":{\"id\":1,\"status\":\"packed\"},\"after\":{\"id\":1,\"status\":\"sent\"},\"occurred_at\":\"2027-01-09T16:30:34.597087+00:00\"}','{}','library.Parcel:1',NULL,'2027-01-09 16:30:34.597446',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-09 16:30:34.626161',NULL);
INSERT INTO `shipping_outbox` VALUES (3,0x01A2FB499A6672BE88C2837E659E40BC,'label','1','{}','a',NULL,'2027-01-09 16:30:34.600220',0,1,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-09 16:30:34.626161',NULL);
INSERT INTO `shipping_outbox` VALUES (4,0x01A2FB499A6B708FA0148E33A84085D2,'label','2','{}','a',NULL,'2027-01-09 16:30:34.604793',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-09 16:30:34.626161',NULL);
INSERT INTO `shipping_outbox` VALUES (5,0x01A2FB499A6F75CEA346A87D98A15FD5,'label','3','{}','b',NULL,'2027-01-09 16:30:34.608497',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-09 16:30:34.626161',NULL);
INSERT INTO `shipping_outbox` VALUES (6,0x01A2FB499A7371E4BE860DDF47014DB0,'sms','1','{}','c',NULL,'2027-01-09 16:30:34.612467',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-09 16:30:34.626161',NULL);
INSERT INTO `shipping_outbox` VALUES (7,0x01A2FB499A767358BA415B39CC741E4D,'sms','2','{}','c',NULL,'2027-01-09 16:30:34.615808',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-09 16:30:34.626161',NULL);
INSERT INTO `shipping_outbox` VALUES (8,0x01A2FB499AF9737DB8C924DCB6CA63D5,'label','4','{}','d',NULL,'2027-01-09 16:30:34.746133',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
/*!40000 ALTER TABLE `shipping_outbox` ENABLE KEYS */;
/*!40103 SET TIME_ZONE=@OLD_TIME_ZONE */;

/*!40101 SET SQL_MODE=@OLD_SQL_MODE */;
/*!40014 SET FOREIGN_KEY_CHECKS=@OLD_FOREIGN_KEY_CHECKS */;
/*!40014 SET UNIQUE_CHECKS=@OLD_UNIQUE_CHECKS */;
/*!40101 SET CHARACTER_SET_CLIENT=@OLD_CHARACTER_SET_CLIENT */;
/*!40101 SET CHARACTER_SET_RESULTS=@OLD_CHARACTER_SET_RESULTS */;
/*!40101 SET COLLATION_CONNECTION=@OLD_COLLATION_CONNECTION */;
/*!40111 SET SQL_NOTES=@OLD_SQL_NOTES */;

