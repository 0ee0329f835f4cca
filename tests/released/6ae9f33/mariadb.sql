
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
INSERT INTO `billing_outbox` VALUES (1,0x01A2CD5249FB72F0A6A22609C89F314C,'invoice','1','{}','acme','1','2026-12-31 18:17:31.902622',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2026-12-31 18:17:31.944680',NULL,'acme',NULL);
INSERT INTO `billing_outbox` VALUES (2,0x01A2CD524A02710190C63DE0F3D07552,'invoice','1','{}','Acme','1','2026-12-31 18:17:31.909475',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL,'Acme','yes');
INSERT INTO `billing_outbox` VALUES (3,0x01A2CD524A2D76E6B428F1B0FA411727,'invoice','2','{}','acme','2','2026-12-31 18:17:31.951109',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL,'acme',NULL);
INSERT INTO `billing_outbox` VALUES (4,0x01A2CD52527B7661ABD85BB5572024E4,'overdue','1','{}',NULL,NULL,'2026-12-31 18:17:34.078864',0,NULL,NULL,'2100-01-01 00:00:00.000000',NULL,NULL,NULL,0,0,NULL,NULL,'acme',NULL);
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
INSERT INTO `fines_outbox` VALUES (1,0x01A2CD525068724E8B774E6B0F199280,'notice','1','{}','a',NULL,'2026-12-31 18:17:33.546179',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,1,'2026-12-31 18:17:33.573743',NULL);
INSERT INTO `fines_outbox` VALUES (3,0x01A2CD5250BB7347BF7E399D94B47BC4,'receipt','3','{}','b',NULL,'2026-12-31 18:17:33.628084',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2026-12-31 18:17:33.644573',NULL);
INSERT INTO `fines_outbox` VALUES (4,0x01A2CD5250BE77E9B78AF557982CE627,'reminder','4','{}','c',NULL,'2026-12-31 18:17:33.631921',0,NULL,NULL,'2100-01-01 00:00:00.000000',NULL,'hare:dispatched',NULL,0,0,'2026-12-31 18:17:33.644573',NULL);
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
INSERT INTO `hare_attempt` VALUES (0x01A2CD52495F7391918807C5DDBA6018,0x01A2CD52491672F596E06D665D2E54D7,1,'2026-12-31 18:17:31.744493','vm:28339:a3306dad','the receiver\'s answer: 422');
INSERT INTO `hare_attempt` VALUES (0x01A2CD52495F7391918807C6002E4D66,0x01A2CD52491A7751BB7920C1FD1AFD1B,1,'2026-12-31 18:17:31.744493','vm:28339:a3306dad','the receiver\'s answer: 422');
INSERT INTO `hare_attempt` VALUES (0x01A2CD5249EC70548C2CCF48F4874B0D,0x01A2CD52491F70918FF1221A7E5164B6,1,'2026-12-31 18:17:31.884976','vm:28339:29edc447','the receiver\'s answer: 422');
INSERT INTO `hare_attempt` VALUES (0x01A2CD524FE272F1BAD1C11E308BF5C1,0x01A2CD524F7477AE93E4E4D351A4E9B4,1,'2026-12-31 18:17:33.411487','hare:subscription:1841910838476937481:vm:28339:459da55a','no such address');
INSERT INTO `hare_attempt` VALUES (0x01A2CD524FE272F1BAD1C11F6B410A0B,0x01A2CD524F7F7511AAF5A1A2D8FD4EC3,1,'2026-12-31 18:17:33.411487','hare:subscription:1841910838476937481:vm:28339:459da55a','no such address');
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
INSERT INTO `hare_delivery` VALUES (1,1841910838818954488,0x01A2CD525068724E8B774E6B0F199280,'notice','a','2026-12-31 18:17:33.546179',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_delivery` VALUES (1,1841910838826441973,0x01A2CD525068724E8B774E6B0F199280,'notice','a','2026-12-31 18:17:33.546179',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2026-12-31 18:17:33.600857',NULL);
INSERT INTO `hare_delivery` VALUES (1,1841910839038043407,0x01A2CD52513B726ABF96938F398CA740,'library.hold.inserted','library.Hold:1','2026-12-31 18:17:33.756102',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2026-12-31 18:17:33.821910',NULL);
INSERT INTO `hare_delivery` VALUES (2,1841910838476937483,0x01A2CD524F7275D090FB003A37D76922,'library.parcel.updated','library.Parcel:1','2026-12-31 18:17:33.299521',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2026-12-31 18:17:33.367332',NULL);
INSERT INTO `hare_delivery` VALUES (2,1841910839038043407,0x01A2CD52517470CC9357D46395706A92,'library.hold.updated','library.Hold:1','2026-12-31 18:17:33.813334',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2026-12-31 18:17:33.858787',NULL);
INSERT INTO `hare_delivery` VALUES (3,1841910838476937481,0x01A2CD524F7477AE93E4E4D351A4E9B4,'label','a','2026-12-31 18:17:33.302043',1,1,'no such address',NULL,NULL,NULL,NULL,0,0,NULL,'2026-12-31 18:17:33.404189');
INSERT INTO `hare_delivery` VALUES (3,1841910838476937483,0x01A2CD524F7477AE93E4E4D351A4E9B4,'label','a','2026-12-31 18:17:33.302043',0,1,NULL,NULL,NULL,NULL,NULL,0,0,'2026-12-31 18:17:33.367332',NULL);
INSERT INTO `hare_delivery` VALUES (3,1841910838826441973,0x01A2CD5250BB7347BF7E399D94B47BC4,'receipt','b','2026-12-31 18:17:33.628084',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2026-12-31 18:17:33.660861',NULL);
INSERT INTO `hare_delivery` VALUES (3,1841910839038043405,0x01A2CD5251787652AADD12EAD0603E2E,'notice',NULL,'2026-12-31 18:17:33.816880',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2026-12-31 18:17:33.876199',NULL);
INSERT INTO `hare_delivery` VALUES (4,1841910838476937481,0x01A2CD524F797479A693B2998348B15D,'label','a','2026-12-31 18:17:33.307502',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_delivery` VALUES (4,1841910838476937483,0x01A2CD524F797479A693B2998348B15D,'label','a','2026-12-31 18:17:33.307502',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2026-12-31 18:17:33.367332',NULL);
INSERT INTO `hare_delivery` VALUES (4,1841910838818954488,0x01A2CD5250BE77E9B78AF557982CE627,'reminder','c','2026-12-31 18:17:33.631921',0,NULL,NULL,'2100-01-01 00:00:00.000000',NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_delivery` VALUES (5,1841910838476937481,0x01A2CD524F7F7511AAF5A1A2D8FD4EC3,'label','b','2026-12-31 18:17:33.312360',1,NULL,'no such address','2026-12-31 18:18:32.981565',NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_delivery` VALUES (5,1841910838476937483,0x01A2CD524F7F7511AAF5A1A2D8FD4EC3,'label','b','2026-12-31 18:17:33.312360',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2026-12-31 18:17:33.367332',NULL);
INSERT INTO `hare_delivery` VALUES (6,1841910838476937482,0x01A2CD524F83703DACF8232C9D9A525B,'sms','c','2026-12-31 18:17:33.316943',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2026-12-31 18:17:33.392796',NULL);
INSERT INTO `hare_delivery` VALUES (7,1841910838476937482,0x01A2CD524F87739087D57DBBEC480827,'sms','c','2026-12-31 18:17:33.320751',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_delivery` VALUES (11,1841910839038043406,0x01A2CD525209705AB135A863D077A44B,'reminder',NULL,'2026-12-31 18:17:33.965594',0,NULL,NULL,'2020-01-01 00:00:00.000000',NULL,NULL,NULL,0,0,'2026-12-31 18:17:34.013796',NULL);
INSERT INTO `hare_delivery` VALUES (12,1841910839038043406,0x01A2CD525210710CBF590443A44FA215,'reminder',NULL,'2026-12-31 18:17:33.970745',0,NULL,NULL,'2100-01-01 00:00:00.000000',NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_delivery` VALUES (15,1841910839038043406,0x01A2CD52525671478C6BAE979A3A82B6,'reminder',NULL,'2026-12-31 18:17:34.041017',0,NULL,NULL,'2100-01-01 00:00:00.000000',NULL,NULL,NULL,0,0,NULL,NULL);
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
INSERT INTO `hare_history` VALUES (1,0x01A2CD524A4F70C098FBB642519FDD53,'library.reader.snapshot','{\"model\":\"library.Reader\",\"operation\":\"snapshot\",\"pk\":1,\"changed\":null,\"before\":null,\"after\":{\"id\":1,\"name\":\"Zoe\"},\"occurred_at\":\"2026-12-31T18:17:31.982990+00:00\"}','{}','library.Reader:1',NULL,'2026-12-31 18:17:31.984047',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_history` VALUES (2,0x01A2CD524A5776388A779D1B4F22635D,'library.reader.updated','{\"model\":\"library.Reader\",\"operation\":\"update\",\"pk\":1,\"changed\":[\"name\"],\"before\":{\"id\":1,\"name\":\"Zoe\"},\"after\":{\"id\":1,\"name\":\"Zoë\"},\"occurred_at\":\"2026-12-31T18:17:31.991661+00:00\"}','{\"user\":\"ada\"}','library.Reader:1',NULL,'2026-12-31 18:17:31.992360',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_history` VALUES (3,0x01A2CD524A5E77F1B99FB6B1DA09A95D,'library.reader.inserted','{\"model\":\"library.Reader\",\"operation\":\"insert\",\"pk\":2,\"changed\":null,\"before\":null,\"after\":{\"id\":2,\"name\":\"Max\"},\"occurred_at\":\"2026-12-31T18:17:31.998834+00:00\"}','{}','library.Reader:2',NULL,'2026-12-31 18:17:31.999193',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_history` VALUES (4,0x01A2CD524A68732E815E49145CFDD9BC,'library.reader.deleted','{\"model\":\"library.Reader\",\"operation\":\"delete\",\"pk\":2,\"changed\":null,\"before\":{\"id\":2,\"name\":\"Max\"},\"after\":null,\"occurred_at\":\"2026-12-31T18:17:32.008831+00:00\"}','{}','library.Reader:2',NULL,'2026-12-31 18:17:32.009166',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_history` VALUES (5,0x01A2CD524A6C775696BF655FE4A1B5C4,'library.reader.inserted','{\"changed\":null,\"model\":\"library.Reader\",\"occurred_at\":\"2026-12-31T18:17:32.012901+00:00\",\"operation\":\"insert\",\"pk\":3}','{}','library.Reader:3',NULL,'2026-12-31 18:17:32.013223',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_history` VALUES (6,0x01A2CD524A72753E9C80C7603219F134,'library.reader.deleted','{\"changed\":null,\"model\":\"library.Reader\",\"occurred_at\":\"2026-12-31T18:17:32.018280+00:00\",\"operation\":\"delete\",\"pk\":3}','{}','library.Reader:3',NULL,'2026-12-31 18:17:32.018627',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_history` VALUES (7,0x01A2CD52513B726ABF96938F398CA740,'library.hold.inserted','{\"model\":\"library.Hold\",\"operation\":\"insert\",\"pk\":1,\"changed\":null,\"before\":null,\"after\":{\"id\":1,\"status\":\"placed\"},\"occurred_at\":\"2026-12-31T18:17:33.755439+00:00\"}','{\"user\":\"ada\"}','library.Hold:1',NULL,'2026-12-31 18:17:33.756889',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_history` VALUES (8,0x01A2CD52517470CC9357D46395706A92,'library.hold.updated','{\"model\":\"library.Hold\",\"operation\":\"update\",\"pk\":1,\"changed\":[\"status\"],\"before\":{\"id\":1,\"status\":\"placed\"},\"after\":{\"id\":1,\"status\":\"ready\"},\"occurred_at\":\"2026-12-31T18:17:33.812349+00:00\"}','{\"user\":\"ada\",\"hare-cause-id\":\"01a2cd52-513b-726a-bf96-938f398ca740\",\"hare-cause-depth\":1}','library.Hold:1',NULL,'2026-12-31 18:17:33.814051',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_history` VALUES (9,0x01A2CD5251C773068954C2B6A4B70C16,'library.patron.inserted','{\"model\":\"library.Patron\",\"operation\":\"insert\",\"pk\":1,\"changed\":null,\"before\":null,\"after\":{\"id\":1,\"name\":\"Max\"},\"occurred_at\":\"2026-12-31T18:17:33.895961+00:00\",\"hare_erased\":[\"email\"]}','{}','library.Patron:1',NULL,'2026-12-31 18:17:33.897281',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_history` VALUES (10,0x01A2CD5251CF7066880FFB6B81ECDDF2,'library.patron.updated','{\"model\":\"library.Patron\",\"operation\":\"update\",\"pk\":1,\"changed\":[\"name\"],\"before\":{\"id\":1,\"name\":\"Max\"},\"after\":{\"id\":1,\"name\":\"Maxine\"},\"occurred_at\":\"2026-12-31T18:17:33.903014+00:00\",\"hare_erased\":[\"email\"]}','{}','library.Patron:1',NULL,'2026-12-31 18:17:33.904121',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_history` VALUES (11,0x01A2CD5251D375A8A08ECFC237594DA5,'library.patron.inserted','{\"model\":\"library.Patron\",\"operation\":\"insert\",\"pk\":2,\"changed\":null,\"before\":null,\"after\":{\"id\":2,\"name\":\"Max\"},\"occurred_at\":\"2026-12-31T18:17:33.907867+00:00\",\"hare_erased\":[\"email\"]}','{}','library.Patron:2',NULL,'2026-12-31 18:17:33.908608',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_history` VALUES (12,0x01A2CD5251D97058856918EE3387608F,'library.patron.updated','{\"model\":\"library.Patron\",\"operation\":\"update\",\"pk\":2,\"changed\":[\"email\"],\"before\":{\"id\":2,\"name\":\"Max\"},\"after\":{\"id\":2,\"name\":\"Max\"},\"occurred_at\":\"2026-12-31T18:17:33.913769+00:00\",\"hare_erased\":[\"email\"]}','{}','library.Patron:2',NULL,'2026-12-31 18:17:33.914582',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_history` VALUES (13,0x01A2CD5251DD70A0B70150FCD0362479,'library.patron.inserted','{\"model\":\"library.Patron\",\"operation\":\"insert\",\"pk\":3,\"changed\":null,\"before\":null,\"after\":{\"id\":3,\"name\":\"Max\"},\"occurred_at\":\"2026-12-31T18:17:33.917345+00:00\",\"hare_erased\":[\"email\"]}','{}','library.Patron:3',NULL,'2026-12-31 18:17:33.917934',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_history` VALUES (14,0x01A2CD5251E275C1BA9B50E151BA2D59,'library.patron.deleted','{\"model\":\"library.Patron\",\"operation\":\"delete\",\"pk\":3,\"changed\":null,\"before\":{\"id\":3,\"name\":\"Max\"},\"after\":null,\"occurred_at\":\"2026-12-31T18:17:33.922002+00:00\",\"hare_erased\":[\"email\"]}','{}','library.Patron:3',NULL,'2026-12-31 18:17:33.922558',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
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
INSERT INTO `hare_horizon` VALUES ('fines_outbox','receipt','2026-12-31 18:17:33.551340');
INSERT INTO `hare_horizon` VALUES ('shipping_outbox','library.parcel.inserted','2026-12-31 18:17:33.210534');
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
INSERT INTO `hare_inbox` VALUES ('billing','0190163d-8694-739b-aea5-966c26f8ad91','2026-12-31 18:17:31.956035');
INSERT INTO `hare_inbox` VALUES ('mail','0190163d-8694-739b-aea5-966c26f8ad91','2026-12-31 18:17:31.959334');
INSERT INTO `hare_inbox` VALUES ('prepare','01a2cd52-513b-726a-bf96-938f398ca740','2026-12-31 18:17:33.805795');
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
INSERT INTO `hare_operation` VALUES (0x01A2CD524A88771D9773D50ABE54C407,'hare_test_released.hare_outbox','replay','paid','vm:28339:6c7e1186',NULL,NULL,'2026-12-31 18:17:32.041445','2026-12-31 18:18:33.056729','2026-12-31 18:17:33.117273',NULL);
INSERT INTO `hare_operation` VALUES (0x01A2CD524EC371D9B1FD9B9E2A1B7188,'hare_test_released.hare_outbox','pause','later','ada',NULL,NULL,'2026-12-31 18:17:33.124253',NULL,'2026-12-31 18:17:33.130817','ada');
INSERT INTO `hare_operation` VALUES (0x01A2CD524ECF70FAA6137102D2CD7E29,'hare_test_released.hare_outbox','pause','mail.*','ada','the provider is down',NULL,'2026-12-31 18:17:33.136432',NULL,NULL,NULL);
INSERT INTO `hare_operation` VALUES (0x01A2CD524ED57499A830B88C681D2229,'hare_test_released.hare_outbox','pause','sms','ada',NULL,NULL,'2026-12-31 18:17:33.141804','2076-12-18 18:17:33.141804',NULL,NULL);
INSERT INTO `hare_operation` VALUES (0x01A2CD52501D7678A7F27FC19C1C827E,'hare_test_released.shipping_outbox#1841910838476937483','pause','label','ada','moving',NULL,'2026-12-31 18:17:33.470335',NULL,NULL,NULL);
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
INSERT INTO `hare_outbox` VALUES (1,0x01A2CD5248E07637B7DEE0B2C2564B7A,'library.loan.inserted','{\"model\":\"library.Loan\",\"operation\":\"insert\",\"pk\":1,\"changed\":null,\"before\":null,\"after\":{\"id\":1,\"status\":\"open\"},\"occurred_at\":\"2026-12-31T18:17:31.616191+00:00\"}','{}','library.Loan:1',NULL,'2026-12-31 18:17:31.617361',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2026-12-31 18:17:31.654859',NULL);
INSERT INTO `hare_outbox` VALUES (2,0x01A2CD5248E377E2A6998CDD8CECB8EB,'paid','{\"number\":1,\"text\":\"Zoë\'s \\\"tea\\\" \\\\ 茶\"}','{}',NULL,'invoice:1','2026-12-31 18:17:31.621793',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2026-12-31 18:17:31.654859',NULL);
INSERT INTO `hare_outbox` VALUES (3,0x01A2CD52491477989F76F0476E1D1911,'library.loan.updated','{\"model\":\"library.Loan\",\"operation\":\"update\",\"pk\":1,\"changed\":[\"status\"],\"before\":{\"id\":1,\"status\":\"open\"},\"after\":{\"id\":1,\"status\":\"returned\"},\"occurred_at\":\"2026-12-31T18:17:31.668842+00:00\"}','{}','library.Loan:1',NULL,'2026-12-31 18:17:31.669196',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_outbox` VALUES (4,0x01A2CD52491672F596E06D665D2E54D7,'blocking','{\"number\":1,\"text\":\"Zoë\'s \\\"tea\\\" \\\\ 茶\"}','{}','blocking',NULL,'2026-12-31 18:17:31.671894',1,1,'the receiver\'s answer: 422',NULL,NULL,NULL,NULL,0,0,NULL,'2026-12-31 18:17:31.737979');
INSERT INTO `hare_outbox` VALUES (5,0x01A2CD52491A7751BB7920C1FD1AFD1B,'skipped','{\"number\":1,\"text\":\"Zoë\'s \\\"tea\\\" \\\\ 茶\"}','{}','skipped',NULL,'2026-12-31 18:17:31.675521',1,1,'the receiver\'s answer: 422',NULL,NULL,NULL,NULL,0,1,NULL,'2026-12-31 18:17:31.737979');
INSERT INTO `hare_outbox` VALUES (6,0x01A2CD52491F70918FF1221A7E5164B6,'retried','{\"number\":1,\"text\":\"Zoë\'s \\\"tea\\\" \\\\ 茶\"}','{}','retried',NULL,'2026-12-31 18:17:31.681850',1,NULL,'the receiver\'s answer: 422','2026-12-31 18:18:31.881143',NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_outbox` VALUES (7,0x01A2CD52492577C6ADE8945F3ECEB03F,'blocking','{\"number\":2,\"text\":\"Zoë\'s \\\"tea\\\" \\\\ 茶\"}','{}','blocking',NULL,'2026-12-31 18:17:31.686147',0,1,NULL,'9999-01-01 00:00:00.000001',NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_outbox` VALUES (8,0x01A2CD524929705E9EC7C71105642AE0,'skipped','{\"number\":2,\"text\":\"Zoë\'s \\\"tea\\\" \\\\ 茶\"}','{}','skipped',NULL,'2026-12-31 18:17:31.690572',0,2,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_outbox` VALUES (9,0x01A2CD52492D753385F70D62EF21AE5E,'retried','{\"number\":2,\"text\":\"Zoë\'s \\\"tea\\\" \\\\ 茶\"}','{}','retried',NULL,'2026-12-31 18:17:31.694891',0,NULL,NULL,'9999-01-01 00:00:00.000001',NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_outbox` VALUES (307,0x01A2CD524A3971A8930E4FB62FE40A6B,'later','{\"number\":1,\"text\":\"Zoë\'s \\\"tea\\\" \\\\ 茶\"}','{}',NULL,NULL,'2026-12-31 18:17:31.963227',0,NULL,NULL,'2200-01-01 00:00:00.000000',NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_outbox` VALUES (308,0x01A2CD524A3E70CBBE4B95C6769590CB,'paid','{\"number\":2,\"text\":\"Zoë\'s \\\"tea\\\" \\\\ 茶\"}','{\"tenant\":\"acme\"}',NULL,'invoice:2','2026-12-31 18:17:31.968910',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_outbox` VALUES (309,0x01A2CD525282770FBA828EAB00996678,'leased','{\"number\":1,\"text\":\"Zoë\'s \\\"tea\\\" \\\\ 茶\"}','{}','leased',NULL,'2026-12-31 18:17:34.083807',0,NULL,NULL,NULL,'2026-12-31 18:17:44.126757','released',0x01A2CD5252A17234B76E9BE8C48D8C92,1,0,NULL,NULL);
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
INSERT INTO `hare_rate_limit` VALUES ('sms',1798741053388423);
/*!40000 ALTER TABLE `hare_rate_limit` ENABLE KEYS */;
/*!40101 SET @saved_cs_client     = @@character_set_client */;
/*!40101 SET character_set_client = utf8mb4 */;
CREATE TABLE `hare_schedule` (
  `outbox` varchar(255) CHARACTER SET utf8mb4 COLLATE utf8mb4_nopad_bin NOT NULL,
  `schedule_key` varchar(255) CHARACTER SET utf8mb4 COLLATE utf8mb4_nopad_bin NOT NULL,
  `sequence` bigint(20) DEFAULT NULL,
  `event_id` binary(16) DEFAULT NULL,
  PRIMARY KEY (`outbox`,`schedule_key`),
  KEY `hare_schedule_event` (`outbox`,`sequence`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_general_ci;
/*!40101 SET character_set_client = @saved_cs_client */;

/*!40000 ALTER TABLE `hare_schedule` DISABLE KEYS */;
INSERT INTO `hare_schedule` VALUES ('billing_outbox','pending',4,0x01A2CD52527B7661ABD85BB5572024E4);
INSERT INTO `hare_schedule` VALUES ('holds_outbox','pending',12,0x01A2CD525210710CBF590443A44FA215);
INSERT INTO `hare_schedule` VALUES ('holds_outbox','replaced',15,0x01A2CD52525671478C6BAE979A3A82B6);
INSERT INTO `hare_schedule` VALUES ('holds_outbox','sent',11,0x01A2CD525209705AB135A863D077A44B);
INSERT INTO `hare_schedule` VALUES ('holds_outbox','undispatched',16,0x01A2CD525274722CBA6DF9304C3B4130);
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
) ENGINE=InnoDB AUTO_INCREMENT=1841910839038043408 DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_general_ci;
/*!40101 SET character_set_client = @saved_cs_client */;

/*!40000 ALTER TABLE `hare_subscription` DISABLE KEYS */;
INSERT INTO `hare_subscription` VALUES (1841910838476937481,'shipping_outbox','courier','[\"label\"]',434316511246,'2026-12-31 18:17:33.201759','2026-12-31 18:17:33.448982','now',1,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1841910838476937482,'shipping_outbox','sms','[\"sms\"]',431303554733,'2026-12-31 18:17:33.201759','2026-12-31 18:17:33.448982','now',1,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1841910838476937483,'shipping_outbox','tracking','[\"library.parcel.*\",\"label\"]',624556735931,'2026-12-31 18:17:33.201759','2026-12-31 18:17:33.448982','now',1,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1841910838772235260,'shipping_outbox','archive','[\"sms\"]',720769870345,'2026-12-31 18:17:33.489871',NULL,'retained',0,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1841910838818954488,'fines_outbox','email','[\"notice\",\"reminder\"]',954485224936,'2026-12-31 18:17:33.534868',NULL,'now',1,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1841910838969521385,'fines_outbox#names','mail','[]',1841910838818954488,'2026-12-31 18:17:33.683857',NULL,'former_name',1,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1841910838977772515,'fines_outbox#changes','1841910838826441973','[]',1798741053689191,'2026-12-31 18:17:33.691744',NULL,'change',1,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1841910839038043405,'holds_outbox','announce','[\"notice\"]',1034822320622,'2026-12-31 18:17:33.748863','2026-12-31 18:17:34.065265','now',1,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1841910839038043406,'holds_outbox','mail','[\"reminder\"]',185376737095,'2026-12-31 18:17:33.748863','2026-12-31 18:17:34.065265','now',1,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1841910839038043407,'holds_outbox','prepare','[\"library.hold.inserted\",\"library.hold.updated\",\"library.hold.deleted\",\"library.hold.snapshot\"]',5642839117,'2026-12-31 18:17:33.748863','2026-12-31 18:17:34.065265','now',1,NULL,NULL,NULL);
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
INSERT INTO `holds_outbox` VALUES (1,0x01A2CD52513B726ABF96938F398CA740,'library.hold.inserted','{\"model\":\"library.Hold\",\"operation\":\"insert\",\"pk\":1,\"changed\":null,\"before\":null,\"after\":{\"id\":1,\"status\":\"placed\"},\"occurred_at\":\"2026-12-31T18:17:33.755439+00:00\"}','{\"user\":\"ada\"}','library.Hold:1',NULL,'2026-12-31 18:17:33.756102',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2026-12-31 18:17:33.781607',NULL);
INSERT INTO `holds_outbox` VALUES (2,0x01A2CD52517470CC9357D46395706A92,'library.hold.updated','{\"model\":\"library.Hold\",\"operation\":\"update\",\"pk\":1,\"changed\":[\"status\"],\"before\":{\"id\":1,\"status\":\"placed\"},\"after\":{\"id\":1,\"status\":\"ready\"},\"occurred_at\":\"2026-12-31T18:17:33.812349+00:00\"}','{\"user\":\"ada\",\"hare-cause-id\":\"01a2cd52-513b-726a-bf96-938f398ca740\",\"hare-cause-depth\":1}','library.Hold:1',NULL,'2026-12-31 18:17:33.813334',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2026-12-31 18:17:33.838343',NULL);
INSERT INTO `holds_outbox` VALUES (3,0x01A2CD5251787652AADD12EAD0603E2E,'notice','{\"hold\":1}','{\"user\":\"ada\",\"hare-cause-id\":\"01a2cd52-513b-726a-bf96-938f398ca740\",\"hare-cause-depth\":1}',NULL,NULL,'2026-12-31 18:17:33.816880',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2026-12-31 18:17:33.838343',NULL);
INSERT INTO `holds_outbox` VALUES (4,0x01A2CD5251AF73CE91306703F29BF654,'receipt','1','{\"hare-cause-id\":\"01a2cd52-5178-7652-aadd-12ead0603e2e\",\"hare-cause-depth\":2}',NULL,NULL,'2026-12-31 18:17:33.872200',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2026-12-31 18:17:33.886718',NULL);
INSERT INTO `holds_outbox` VALUES (5,0x01A2CD5251C773068954C2B6A4B70C16,'library.patron.inserted','{\"model\":\"library.Patron\",\"operation\":\"insert\",\"pk\":1,\"changed\":null,\"before\":null,\"after\":{\"id\":1,\"name\":\"Max\"},\"occurred_at\":\"2026-12-31T18:17:33.895961+00:00\",\"hare_erased\":[\"email\"]}','{}','library.Patron:1',NULL,'2026-12-31 18:17:33.896665',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2026-12-31 18:17:33.930118',NULL);
INSERT INTO `holds_outbox` VALUES (6,0x01A2CD5251CF7066880FFB6B81ECDDF2,'library.patron.updated','{\"model\":\"library.Patron\",\"operation\":\"update\",\"pk\":1,\"changed\":[\"name\"],\"before\":{\"id\":1,\"name\":\"Max\"},\"after\":{\"id\":1,\"name\":\"Maxine\"},\"occurred_at\":\"2026-12-31T18:17:33.903014+00:00\",\"hare_erased\":[\"email\"]}','{}','library.Patron:1',NULL,'2026-12-31 18:17:33.903687',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2026-12-31 18:17:33.930118',NULL);
INSERT INTO `holds_outbox` VALUES (7,0x01A2CD5251D375A8A08ECFC237594DA5,'library.patron.inserted','{\"model\":\"library.Patron\",\"operation\":\"insert\",\"pk\":2,\"changed\":null,\"before\":null,\"after\":{\"id\":2,\"name\":\"Max\"},\"occurred_at\":\"2026-12-31T18:17:33.907867+00:00\",\"hare_erased\":[\"email\"]}','{}','library.Patron:2',NULL,'2026-12-31 18:17:33.908171',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2026-12-31 18:17:33.930118',NULL);
INSERT INTO `holds_outbox` VALUES (8,0x01A2CD5251D97058856918EE3387608F,'library.patron.updated','{\"model\":\"library.Patron\",\"operation\":\"update\",\"pk\":2,\"changed\":[\"email\"],\"before\":{\"id\":2,\"name\":\"Max\"},\"after\":{\"id\":2,\"name\":\"Max\"},\"occurred_at\":\"2026-12-31T18:17:33.913769+00:00\",\"hare_erased\":[\"email\"]}','{}','library.Patron:2',NULL,'2026-12-31 18:17:33.914145',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2026-12-31 18:17:33.930118',NULL);
INSERT INTO `holds_outbox` VALUES (9,0x01A2CD5251DD70A0B70150FCD0362479,'library.patron.inserted','{\"model\":\"library.Patron\",\"operation\":\"insert\",\"pk\":3,\"changed\":null,\"before\":null,\"after\":{\"id\":3,\"name\":\"Max\"},\"occurred_at\":\"2026-12-31T18:17:33.917345+00:00\",\"hare_erased\":[\"email\"]}','{}','library.Patron:3',NULL,'2026-12-31 18:17:33.917638',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2026-12-31 18:17:33.930118',NULL);
INSERT INTO `holds_outbox` VALUES (10,0x01A2CD5251E275C1BA9B50E151BA2D59,'library.patron.deleted','{\"model\":\"library.Patron\",\"operation\":\"delete\",\"pk\":3,\"changed\":null,\"before\":{\"id\":3,\"name\":\"Max\"},\"after\":null,\"occurred_at\":\"2026-12-31T18:17:33.922002+00:00\",\"hare_erased\":[\"email\"]}','{}','library.Patron:3',NULL,'2026-12-31 18:17:33.922257',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2026-12-31 18:17:33.930118',NULL);
INSERT INTO `holds_outbox` VALUES (11,0x01A2CD525209705AB135A863D077A44B,'reminder','{\"text\":\"sent\"}','{}',NULL,NULL,'2026-12-31 18:17:33.965594',0,NULL,NULL,'2020-01-01 00:00:00.000000',NULL,'hare:dispatched',NULL,0,0,'2026-12-31 18:17:33.991617',NULL);
INSERT INTO `holds_outbox` VALUES (12,0x01A2CD525210710CBF590443A44FA215,'reminder','{\"text\":\"pending\"}','{}',NULL,NULL,'2026-12-31 18:17:33.970745',0,NULL,NULL,'2100-01-01 00:00:00.000000',NULL,'hare:dispatched',NULL,0,0,'2026-12-31 18:17:33.991617',NULL);
INSERT INTO `holds_outbox` VALUES (15,0x01A2CD52525671478C6BAE979A3A82B6,'reminder','{\"text\":\"replacement\"}','{}',NULL,NULL,'2026-12-31 18:17:34.041017',0,NULL,NULL,'2100-01-01 00:00:00.000000',NULL,'hare:dispatched',NULL,0,0,'2026-12-31 18:17:34.062523',NULL);
INSERT INTO `holds_outbox` VALUES (16,0x01A2CD525274722CBA6DF9304C3B4130,'reminder','{\"text\":\"undispatched\"}','{}',NULL,NULL,'2026-12-31 18:17:34.071899',0,NULL,NULL,'2100-01-01 00:00:00.000000',NULL,NULL,NULL,0,0,NULL,NULL);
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
CREATE TABLE `seaql_migrations` (
  `version` varchar(255) NOT NULL,
  `applied_at` bigint(20) NOT NULL,
  PRIMARY KEY (`version`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_general_ci;
/*!40101 SET character_set_client = @saved_cs_client */;

/*!40000 ALTER TABLE `seaql_migrations` DISABLE KEYS */;
INSERT INTO `seaql_migrations` VALUES ('fines',1798741053);
INSERT INTO `seaql_migrations` VALUES ('holds',1798741053);
INSERT INTO `seaql_migrations` VALUES ('m20261201_000001_hare_create_outbox',1798741051);
INSERT INTO `seaql_migrations` VALUES ('m20261201_000002_hare_create_inbox',1798741051);
INSERT INTO `seaql_migrations` VALUES ('m20261221_000001_hare_leave_room',1798741051);
INSERT INTO `seaql_migrations` VALUES ('m20261222_000001_hare_index_previous',1798741051);
INSERT INTO `seaql_migrations` VALUES ('m20261222_000002_hare_create_operation',1798741051);
INSERT INTO `seaql_migrations` VALUES ('m20261222_000003_hare_create_history',1798741051);
INSERT INTO `seaql_migrations` VALUES ('m20261222_000004_hare_create_attempt',1798741051);
INSERT INTO `seaql_migrations` VALUES ('m20261222_000005_hare_drop_topic_index',1798741051);
INSERT INTO `seaql_migrations` VALUES ('m20261226_000001_hare_create_horizon',1798741051);
INSERT INTO `seaql_migrations` VALUES ('m20261226_000002_hare_create_history_horizon',1798741051);
INSERT INTO `seaql_migrations` VALUES ('m20261227_000001_hare_create_rate_limit',1798741053);
INSERT INTO `seaql_migrations` VALUES ('m20261227_000002_hare_create_subscription',1798741053);
INSERT INTO `seaql_migrations` VALUES ('m20261230_000001_hare_create_schedule',1798741053);
INSERT INTO `seaql_migrations` VALUES ('shipping',1798741053);
INSERT INTO `seaql_migrations` VALUES ('tables',1798741051);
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
INSERT INTO `shipping_outbox` VALUES (2,0x01A2CD524F7275D090FB003A37D76922,'library.parcel.updated','{\"model\":\"library.Parcel\",\"operation\":\"update\",\"pk\":1,\"changed\":[\"status\"],\"before\":{\"id\":1,\"status\":\"packed\"},\"after\":{\"id\":1,\"status\":\"sent\"},\"occurred_at\":\"2026-12-31T18:17:33.298844+00:00\"}','{}','library.Parcel:1',NULL,'2026-12-31 18:17:33.299521',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2026-12-31 18:17:33.335188',NULL);
INSERT INTO `shipping_outbox` VALUES (3,0x01A2CD524F7477AE93E4E4D351A4E9B4,'label','1','{}','a',NULL,'2026-12-31 18:17:33.302043',0,1,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2026-12-31 18:17:33.335188',NULL);
INSERT INTO `shipping_outbox` VALUES (4,0x01A2CD524F797479A693B2998348B15D,'label','2','{}','a',NULL,'2026-12-31 18:17:33.307502',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2026-12-31 18:17:33.335188',NULL);
INSERT INTO `shipping_outbox` VALUES (5,0x01A2CD524F7F7511AAF5A1A2D8FD4EC3,'label','3','{}','b',NULL,'2026-12-31 18:17:33.312360',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2026-12-31 18:17:33.335188',NULL);
INSERT INTO `shipping_outbox` VALUES (6,0x01A2CD524F83703DACF8232C9D9A525B,'sms','1','{}','c',NULL,'2026-12-31 18:17:33.316943',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2026-12-31 18:17:33.335188',NULL);
INSERT INTO `shipping_outbox` VALUES (7,0x01A2CD524F87739087D57DBBEC480827,'sms','2','{}','c',NULL,'2026-12-31 18:17:33.320751',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2026-12-31 18:17:33.335188',NULL);
INSERT INTO `shipping_outbox` VALUES (8,0x01A2CD5250367477A4CAC6AAEB09C793,'label','4','{}','d',NULL,'2026-12-31 18:17:33.495512',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
/*!40000 ALTER TABLE `shipping_outbox` ENABLE KEYS */;
/*!40103 SET TIME_ZONE=@OLD_TIME_ZONE */;

/*!40101 SET SQL_MODE=@OLD_SQL_MODE */;
/*!40014 SET FOREIGN_KEY_CHECKS=@OLD_FOREIGN_KEY_CHECKS */;
/*!40014 SET UNIQUE_CHECKS=@OLD_UNIQUE_CHECKS */;
/*!40101 SET CHARACTER_SET_CLIENT=@OLD_CHARACTER_SET_CLIENT */;
/*!40101 SET CHARACTER_SET_RESULTS=@OLD_CHARACTER_SET_RESULTS */;
/*!40101 SET COLLATION_CONNECTION=@OLD_COLLATION_CONNECTION */;
/*!40111 SET SQL_NOTES=@OLD_SQL_NOTES */;

