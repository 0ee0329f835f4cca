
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
INSERT INTO `billing_outbox` VALUES (1,0x01A2B770C54C725A997B2F79D67C6CBF,'invoice','1','{}','acme','1','2026-12-27 12:19:10.798674',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2026-12-27 12:19:10.826229',NULL,'acme',NULL);
INSERT INTO `billing_outbox` VALUES (2,0x01A2B770C5517031BA59132EB67752C5,'invoice','1','{}','Acme','1','2026-12-27 12:19:10.803384',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL,'Acme','yes');
INSERT INTO `billing_outbox` VALUES (3,0x01A2B770C56D77A79E8764741233CBC4,'invoice','2','{}','acme','2','2026-12-27 12:19:10.830388',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL,'acme',NULL);
/*!40000 ALTER TABLE `billing_outbox` ENABLE KEYS */;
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
INSERT INTO `hare_attempt` VALUES (0x01A2B770C4CA71A58B284E7AFF6A8F5C,0x01A2B770C49F71C9A25461345CA75ED0,1,'2026-12-27 12:19:10.667050','vm:19766:732bf66f','the receiver\'s answer: 422');
INSERT INTO `hare_attempt` VALUES (0x01A2B770C4CA71A58B284E7BD9609499,0x01A2B770C4A372C2ABFCE50CD826D840,1,'2026-12-27 12:19:10.667050','vm:19766:732bf66f','the receiver\'s answer: 422');
INSERT INTO `hare_attempt` VALUES (0x01A2B770C54075FBB9DD78D21F0F84A4,0x01A2B770C4A671F58C09D802A5BE120C,1,'2026-12-27 12:19:10.785044','vm:19766:4c813bfe','the receiver\'s answer: 422');
INSERT INTO `hare_attempt` VALUES (0x01A2B770CA8C75A78FEFC7EC8C964894,0x01A2B770CA42767AB5CEFE6F2073533C,1,'2026-12-27 12:19:12.141623','hare:subscription:1:vm:19766:bc15c00e','no such address');
INSERT INTO `hare_attempt` VALUES (0x01A2B770CA8C75A78FEFC7ED3346D7F4,0x01A2B770CA4A7547A4B5BB762BE705E5,1,'2026-12-27 12:19:12.141623','hare:subscription:1:vm:19766:bc15c00e','no such address');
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
INSERT INTO `hare_delivery` VALUES (2,3,0x01A2B770CA41769E96E0974FDDD6CBF4,'library.parcel.updated','library.Parcel:1','2026-12-27 12:19:12.065655',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2026-12-27 12:19:12.115594',NULL);
INSERT INTO `hare_delivery` VALUES (3,1,0x01A2B770CA42767AB5CEFE6F2073533C,'label','a','2026-12-27 12:19:12.068000',1,1,'no such address',NULL,NULL,NULL,NULL,0,0,NULL,'2026-12-27 12:19:12.131370');
INSERT INTO `hare_delivery` VALUES (3,3,0x01A2B770CA42767AB5CEFE6F2073533C,'label','a','2026-12-27 12:19:12.068000',0,1,NULL,NULL,NULL,NULL,NULL,0,0,'2026-12-27 12:19:12.115594',NULL);
INSERT INTO `hare_delivery` VALUES (4,1,0x01A2B770CA4676C69620B6C113AB13B8,'label','a','2026-12-27 12:19:12.071496',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_delivery` VALUES (4,3,0x01A2B770CA4676C69620B6C113AB13B8,'label','a','2026-12-27 12:19:12.071496',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2026-12-27 12:19:12.115594',NULL);
INSERT INTO `hare_delivery` VALUES (5,1,0x01A2B770CA4A7547A4B5BB762BE705E5,'label','b','2026-12-27 12:19:12.074942',1,NULL,'no such address','2026-12-27 12:20:12.683107',NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_delivery` VALUES (5,3,0x01A2B770CA4A7547A4B5BB762BE705E5,'label','b','2026-12-27 12:19:12.074942',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2026-12-27 12:19:12.115594',NULL);
INSERT INTO `hare_delivery` VALUES (6,2,0x01A2B770CA4D7633909F6E7D5F7F8F4A,'sms','c','2026-12-27 12:19:12.078932',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2026-12-27 12:19:12.148667',NULL);
INSERT INTO `hare_delivery` VALUES (7,2,0x01A2B770CA517416A79B42E43EE56CC0,'sms','c','2026-12-27 12:19:12.081756',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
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
INSERT INTO `hare_history` VALUES (1,0x01A2B770C5847673BE7AC99AF4868443,'library.reader.snapshot','{\"model\":\"library.Reader\",\"operation\":\"snapshot\",\"pk\":1,\"changed\":null,\"before\":null,\"after\":{\"id\":1,\"name\":\"Zoe\"},\"occurred_at\":\"2026-12-27T12:19:10.852497+00:00\"}','{}','library.Reader:1',NULL,'2026-12-27 12:19:10.853275',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_history` VALUES (2,0x01A2B770C58A7389B586C25A6AB7D875,'library.reader.updated','{\"model\":\"library.Reader\",\"operation\":\"update\",\"pk\":1,\"changed\":[\"name\"],\"before\":{\"id\":1,\"name\":\"Zoe\"},\"after\":{\"id\":1,\"name\":\"Zoë\"},\"occurred_at\":\"2026-12-27T12:19:10.858177+00:00\"}','{\"user\":\"ada\"}','library.Reader:1',NULL,'2026-12-27 12:19:10.858670',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_history` VALUES (3,0x01A2B770C58E733DAB452C515C3A5871,'library.reader.inserted','{\"model\":\"library.Reader\",\"operation\":\"insert\",\"pk\":2,\"changed\":null,\"before\":null,\"after\":{\"id\":2,\"name\":\"Max\"},\"occurred_at\":\"2026-12-27T12:19:10.862738+00:00\"}','{}','library.Reader:2',NULL,'2026-12-27 12:19:10.862954',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_history` VALUES (4,0x01A2B770C59573EF856E1AE366E269B9,'library.reader.deleted','{\"model\":\"library.Reader\",\"operation\":\"delete\",\"pk\":2,\"changed\":null,\"before\":{\"id\":2,\"name\":\"Max\"},\"after\":null,\"occurred_at\":\"2026-12-27T12:19:10.869875+00:00\"}','{}','library.Reader:2',NULL,'2026-12-27 12:19:10.870100',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_history` VALUES (5,0x01A2B770C5997675B14F7C5A048114A8,'library.reader.inserted','{\"changed\":null,\"model\":\"library.Reader\",\"occurred_at\":\"2026-12-27T12:19:10.873020+00:00\",\"operation\":\"insert\",\"pk\":3}','{}','library.Reader:3',NULL,'2026-12-27 12:19:10.873233',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_history` VALUES (6,0x01A2B770C59C70D7BA631D94D57675A1,'library.reader.deleted','{\"changed\":null,\"model\":\"library.Reader\",\"occurred_at\":\"2026-12-27T12:19:10.876322+00:00\",\"operation\":\"delete\",\"pk\":3}','{}','library.Reader:3',NULL,'2026-12-27 12:19:10.876552',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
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
INSERT INTO `hare_horizon` VALUES ('shipping_outbox','library.parcel.inserted','2026-12-27 12:19:11.993804');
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
INSERT INTO `hare_inbox` VALUES ('billing','0190163d-8694-739b-aea5-966c26f8ad91','2026-12-27 12:19:10.833840');
INSERT INTO `hare_inbox` VALUES ('mail','0190163d-8694-739b-aea5-966c26f8ad91','2026-12-27 12:19:10.836151');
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
INSERT INTO `hare_operation` VALUES (0x01A2B770C5AB76D090364780C52EE757,'hare_test_released.hare_outbox','replay','paid','vm:19766:82ddeda7',NULL,NULL,'2026-12-27 12:19:10.892234','2026-12-27 12:20:11.902933','2026-12-27 12:19:11.905376',NULL);
INSERT INTO `hare_operation` VALUES (0x01A2B770C9A6773B8BC6E4AE7E6BAB4D,'hare_test_released.hare_outbox','pause','later','ada',NULL,NULL,'2026-12-27 12:19:11.911164',NULL,'2026-12-27 12:19:11.917699','ada');
INSERT INTO `hare_operation` VALUES (0x01A2B770C9B276A194C9EAF76C96DCE8,'hare_test_released.hare_outbox','pause','mail.*','ada','the provider is down',NULL,'2026-12-27 12:19:11.923296',NULL,NULL,NULL);
INSERT INTO `hare_operation` VALUES (0x01A2B770C9B77162B3ADB740BFF5B390,'hare_test_released.hare_outbox','pause','sms','ada',NULL,NULL,'2026-12-27 12:19:11.928162','2076-12-14 12:19:11.928162',NULL,NULL);
INSERT INTO `hare_operation` VALUES (0x01A2B770CAC2712290EB92CEAF8276B5,'hare_test_released.shipping_outbox#3','pause','label','ada','moving',NULL,'2026-12-27 12:19:12.194733',NULL,NULL,NULL);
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
INSERT INTO `hare_outbox` VALUES (1,0x01A2B770C474715BB5C7E08DC2C8C3C5,'library.loan.inserted','{\"model\":\"library.Loan\",\"operation\":\"insert\",\"pk\":1,\"changed\":null,\"before\":null,\"after\":{\"id\":1,\"status\":\"open\"},\"occurred_at\":\"2026-12-27T12:19:10.580625+00:00\"}','{}','library.Loan:1',NULL,'2026-12-27 12:19:10.581471',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2026-12-27 12:19:10.610213',NULL);
INSERT INTO `hare_outbox` VALUES (2,0x01A2B770C47672E2A3A212DC112D65C3,'paid','{\"number\":1,\"text\":\"Zoë\'s \\\"tea\\\" \\\\ 茶\"}','{}',NULL,'invoice:1','2026-12-27 12:19:10.584759',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2026-12-27 12:19:10.610213',NULL);
INSERT INTO `hare_outbox` VALUES (3,0x01A2B770C49D75B6AC87AFFD655A3171,'library.loan.updated','{\"model\":\"library.Loan\",\"operation\":\"update\",\"pk\":1,\"changed\":[\"status\"],\"before\":{\"id\":1,\"status\":\"open\"},\"after\":{\"id\":1,\"status\":\"returned\"},\"occurred_at\":\"2026-12-27T12:19:10.621765+00:00\"}','{}','library.Loan:1',NULL,'2026-12-27 12:19:10.622284',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_outbox` VALUES (4,0x01A2B770C49F71C9A25461345CA75ED0,'blocking','{\"number\":1,\"text\":\"Zoë\'s \\\"tea\\\" \\\\ 茶\"}','{}','blocking',NULL,'2026-12-27 12:19:10.624759',1,1,'the receiver\'s answer: 422',NULL,NULL,NULL,NULL,0,0,NULL,'2026-12-27 12:19:10.660480');
INSERT INTO `hare_outbox` VALUES (5,0x01A2B770C4A372C2ABFCE50CD826D840,'skipped','{\"number\":1,\"text\":\"Zoë\'s \\\"tea\\\" \\\\ 茶\"}','{}','skipped',NULL,'2026-12-27 12:19:10.628212',1,1,'the receiver\'s answer: 422',NULL,NULL,NULL,NULL,0,1,NULL,'2026-12-27 12:19:10.660480');
INSERT INTO `hare_outbox` VALUES (6,0x01A2B770C4A671F58C09D802A5BE120C,'retried','{\"number\":1,\"text\":\"Zoë\'s \\\"tea\\\" \\\\ 茶\"}','{}','retried',NULL,'2026-12-27 12:19:10.631064',1,NULL,'the receiver\'s answer: 422','2026-12-27 12:20:10.781870',NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_outbox` VALUES (7,0x01A2B770C4A97655A054F1BD8B517D12,'blocking','{\"number\":2,\"text\":\"Zoë\'s \\\"tea\\\" \\\\ 茶\"}','{}','blocking',NULL,'2026-12-27 12:19:10.634157',0,1,NULL,'9999-01-01 00:00:00.000001',NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_outbox` VALUES (8,0x01A2B770C4AC7696989124493D222516,'skipped','{\"number\":2,\"text\":\"Zoë\'s \\\"tea\\\" \\\\ 茶\"}','{}','skipped',NULL,'2026-12-27 12:19:10.637388',0,2,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_outbox` VALUES (9,0x01A2B770C4AF7556AD34CBAC1473437C,'retried','{\"number\":2,\"text\":\"Zoë\'s \\\"tea\\\" \\\\ 茶\"}','{}','retried',NULL,'2026-12-27 12:19:10.639870',0,NULL,NULL,'9999-01-01 00:00:00.000001',NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_outbox` VALUES (307,0x01A2B770C5767734B2127722A09D298A,'later','{\"number\":1,\"text\":\"Zoë\'s \\\"tea\\\" \\\\ 茶\"}','{}',NULL,NULL,'2026-12-27 12:19:10.839263',0,NULL,NULL,'2200-01-01 00:00:00.000000',NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_outbox` VALUES (308,0x01A2B770C57974B6920F5A57E21760F3,'paid','{\"number\":2,\"text\":\"Zoë\'s \\\"tea\\\" \\\\ 茶\"}','{\"tenant\":\"acme\"}',NULL,'invoice:2','2026-12-27 12:19:10.842579',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_outbox` VALUES (309,0x01A2B770CADB76F6B38CD078EB7CE93E,'leased','{\"number\":1,\"text\":\"Zoë\'s \\\"tea\\\" \\\\ 茶\"}','{}','leased',NULL,'2026-12-27 12:19:12.220142',0,NULL,NULL,NULL,'2026-12-27 12:19:22.240120','released',0x01A2B770CAE8704182D906A5991BC7DD,1,0,NULL,NULL);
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
INSERT INTO `hare_rate_limit` VALUES ('sms',1798373952146281);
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
) ENGINE=InnoDB AUTO_INCREMENT=5 DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_general_ci;
/*!40101 SET character_set_client = @saved_cs_client */;

/*!40000 ALTER TABLE `hare_subscription` DISABLE KEYS */;
INSERT INTO `hare_subscription` VALUES (1,'shipping_outbox','courier','[\"label\"]',677986408779,'2026-12-27 12:19:11.987679','2026-12-27 12:19:12.179299','now',1,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (2,'shipping_outbox','sms','[\"sms\"]',540285626173,'2026-12-27 12:19:11.987679','2026-12-27 12:19:12.179299','now',1,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (3,'shipping_outbox','tracking','[\"library.parcel.*\",\"label\"]',605676777186,'2026-12-27 12:19:11.987679','2026-12-27 12:19:12.179299','now',1,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (4,'shipping_outbox','archive','[\"sms\"]',972504911691,'2026-12-27 12:19:12.212591',NULL,'retained',0,NULL,NULL,NULL);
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
INSERT INTO `seaql_migrations` VALUES ('m20261201_000001_hare_create_outbox',1798373950);
INSERT INTO `seaql_migrations` VALUES ('m20261201_000002_hare_create_inbox',1798373950);
INSERT INTO `seaql_migrations` VALUES ('m20261221_000001_hare_leave_room',1798373950);
INSERT INTO `seaql_migrations` VALUES ('m20261222_000001_hare_index_previous',1798373950);
INSERT INTO `seaql_migrations` VALUES ('m20261222_000002_hare_create_operation',1798373950);
INSERT INTO `seaql_migrations` VALUES ('m20261222_000003_hare_create_history',1798373950);
INSERT INTO `seaql_migrations` VALUES ('m20261222_000004_hare_create_attempt',1798373950);
INSERT INTO `seaql_migrations` VALUES ('m20261222_000005_hare_drop_topic_index',1798373950);
INSERT INTO `seaql_migrations` VALUES ('m20261226_000001_hare_create_horizon',1798373950);
INSERT INTO `seaql_migrations` VALUES ('m20261226_000002_hare_create_history_horizon',1798373950);
INSERT INTO `seaql_migrations` VALUES ('m20261227_000001_hare_create_rate_limit',1798373951);
INSERT INTO `seaql_migrations` VALUES ('m20261227_000002_hare_create_subscription',1798373951);
INSERT INTO `seaql_migrations` VALUES ('shipping',1798373951);
INSERT INTO `seaql_migrations` VALUES ('tables',1798373950);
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
INSERT INTO `shipping_outbox` VALUES (2,0x01A2B770CA41769E96E0974FDDD6CBF4,'library.parcel.updated','{\"model\":\"library.Parcel\",\"operation\":\"update\",\"pk\":1,\"changed\":[\"status\"],\"before\":{\"id\":1,\"status\":\"packed\"},\"after\":{\"id\":1,\"status\":\"sent\"},\"occurred_at\":\"2026-12-27T12:19:12.065102+00:00\"}','{}','library.Parcel:1',NULL,'2026-12-27 12:19:12.065655',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2026-12-27 12:19:12.091770',NULL);
INSERT INTO `shipping_outbox` VALUES (3,0x01A2B770CA42767AB5CEFE6F2073533C,'label','1','{}','a',NULL,'2026-12-27 12:19:12.068000',0,1,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2026-12-27 12:19:12.091770',NULL);
INSERT INTO `shipping_outbox` VALUES (4,0x01A2B770CA4676C69620B6C113AB13B8,'label','2','{}','a',NULL,'2026-12-27 12:19:12.071496',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2026-12-27 12:19:12.091770',NULL);
INSERT INTO `shipping_outbox` VALUES (5,0x01A2B770CA4A7547A4B5BB762BE705E5,'label','3','{}','b',NULL,'2026-12-27 12:19:12.074942',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2026-12-27 12:19:12.091770',NULL);
INSERT INTO `shipping_outbox` VALUES (6,0x01A2B770CA4D7633909F6E7D5F7F8F4A,'sms','1','{}','c',NULL,'2026-12-27 12:19:12.078932',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2026-12-27 12:19:12.091770',NULL);
INSERT INTO `shipping_outbox` VALUES (7,0x01A2B770CA517416A79B42E43EE56CC0,'sms','2','{}','c',NULL,'2026-12-27 12:19:12.081756',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2026-12-27 12:19:12.091770',NULL);
INSERT INTO `shipping_outbox` VALUES (8,0x01A2B770CAD87444BEE8FB4C434D0B82,'label','4','{}','d',NULL,'2026-12-27 12:19:12.217090',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
/*!40000 ALTER TABLE `shipping_outbox` ENABLE KEYS */;
/*!40103 SET TIME_ZONE=@OLD_TIME_ZONE */;

/*!40101 SET SQL_MODE=@OLD_SQL_MODE */;
/*!40014 SET FOREIGN_KEY_CHECKS=@OLD_FOREIGN_KEY_CHECKS */;
/*!40014 SET UNIQUE_CHECKS=@OLD_UNIQUE_CHECKS */;
/*!40101 SET CHARACTER_SET_CLIENT=@OLD_CHARACTER_SET_CLIENT */;
/*!40101 SET CHARACTER_SET_RESULTS=@OLD_CHARACTER_SET_RESULTS */;
/*!40101 SET COLLATION_CONNECTION=@OLD_COLLATION_CONNECTION */;
/*!40111 SET SQL_NOTES=@OLD_SQL_NOTES */;

