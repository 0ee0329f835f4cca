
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
INSERT INTO `billing_outbox` VALUES (1,0x01A2E7329C1A75DFADB7A4DB285E0678,'invoice','1','{}','acme','1','2027-01-05 18:53:03.387940',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-05 18:53:03.423653',NULL,'acme',NULL);
INSERT INTO `billing_outbox` VALUES (2,0x01A2E7329C21755C8077290CD00118C4,'invoice','1','{}','Acme','1','2027-01-05 18:53:03.396501',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL,'Acme','yes');
INSERT INTO `billing_outbox` VALUES (3,0x01A2E7329C4371C199E009C28C189D8C,'invoice','2','{}','acme','2','2027-01-05 18:53:03.428083',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL,'acme',NULL);
INSERT INTO `billing_outbox` VALUES (4,0x01A2E732A8A77799AA79F19AECA0C65E,'overdue','1','{\"hare-not-before-ms\":\"4102444800000\"}',NULL,NULL,'2027-01-05 18:53:06.604119',0,NULL,NULL,'2100-01-01 00:00:00.000000',NULL,NULL,NULL,0,0,NULL,NULL,'acme',NULL);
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
INSERT INTO `fines_outbox` VALUES (1,0x01A2E732A49C75A2BB96036B71F872CF,'notice','1','{}','a',NULL,'2027-01-05 18:53:05.565022',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,1,'2027-01-05 18:53:05.607685',NULL);
INSERT INTO `fines_outbox` VALUES (3,0x01A2E732A5277583AFD0A21A0C11C8D4,'receipt','3','{}','b',NULL,'2027-01-05 18:53:05.704250',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-05 18:53:05.731471',NULL);
INSERT INTO `fines_outbox` VALUES (4,0x01A2E732A52C74938C5EEAE895D8DEB6,'reminder','4','{\"hare-not-before-ms\":\"4102444800000\"}','c',NULL,'2027-01-05 18:53:05.710445',0,NULL,NULL,'2100-01-01 00:00:00.000000',NULL,'hare:dispatched',NULL,0,0,'2027-01-05 18:53:05.731471',NULL);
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
INSERT INTO `hare_attempt` VALUES (0x01A2E7329B78732E90BC198FDBE48F58,0x01A2E7329B3F7257987BCCB4BBFB2A15,1,'2027-01-05 18:53:03.225003','vm:27044:df132b09','the receiver\'s answer: 422');
INSERT INTO `hare_attempt` VALUES (0x01A2E7329B78732E90BC1990DB6957FB,0x01A2E7329B45779195035D70D77B2BC0,1,'2027-01-05 18:53:03.225003','vm:27044:df132b09','the receiver\'s answer: 422');
INSERT INTO `hare_attempt` VALUES (0x01A2E7329C0572459A7103C926171E77,0x01A2E7329B4977119EF0364DB5D47355,1,'2027-01-05 18:53:03.371229','vm:27044:e2db8b49','the receiver\'s answer: 422');
INSERT INTO `hare_attempt` VALUES (0x01A2E732A35B76CE97E7B632680213B8,0x01A2E732A27F7684A45BAC4FD255AC18,1,'2027-01-05 18:53:05.244148','hare:subscription:1842355389265765352:vm:27044:fdf23209','no such address');
INSERT INTO `hare_attempt` VALUES (0x01A2E732A35B76CE97E7B63369580822,0x01A2E732A2977724843CC20D9AA549BD,1,'2027-01-05 18:53:05.244148','hare:subscription:1842355389265765352:vm:27044:fdf23209','no such address');
INSERT INTO `hare_attempt` VALUES (0x01A2E732AC2C7579A92EAA4B410451E6,0x01A2E732ABD6756CB3FA5CACC6A398A8,1,'2027-01-05 18:53:07.502993','hare:subscription:1842355391886064374:vm:27044:7943cff3','out of paper');
INSERT INTO `hare_attempt` VALUES (0x01A2E732ACE176BCA8EF87FCFBA7C2E1,0x01A2E732AC8E7332B24A46DE0023C34D,1,'2027-01-05 18:53:07.683625','hare:subscription:1842355392070199390:vm:27044:d3e9f09f','the mailbox is full');
INSERT INTO `hare_attempt` VALUES (0x01A2E732AF24743682B3A8403AA67219,0x01A2E732AE8771B8ACA6D12B5C6D451F,1,'2027-01-05 18:53:08.260767','hare:subscription:1842355392563259661:vm:27044:077d4b21','declined');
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
INSERT INTO `hare_delivery` VALUES (1,1842355389949306202,0x01A2E732A49C75A2BB96036B71F872CF,'notice','a','2027-01-05 18:53:05.565022',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_delivery` VALUES (1,1842355389990780476,0x01A2E732A49C75A2BB96036B71F872CF,'notice','a','2027-01-05 18:53:05.565022',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-05 18:53:05.652442',NULL);
INSERT INTO `hare_delivery` VALUES (1,1842355390535575643,0x01A2E732A6BF75CCB0A00B8435AC7785,'library.hold.inserted','library.Hold:1','2027-01-05 18:53:06.112259',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-05 18:53:06.193490',NULL);
INSERT INTO `hare_delivery` VALUES (1,1842355391886064374,0x01A2E732ABD6756CB3FA5CACC6A398A8,'letter',NULL,'2027-01-05 18:53:07.420515',1,1,'out of paper',NULL,NULL,NULL,NULL,0,0,NULL,'2027-01-05 18:53:07.497193');
INSERT INTO `hare_delivery` VALUES (1,1842355392460646282,0x01A2E732AE70733CB51F4914E006C549,'paid','paid','2027-01-05 18:53:08.084159',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_delivery` VALUES (1,1842355392563259660,0x01A2E732AE70733CB51F4914E006C549,'paid','paid','2027-01-05 18:53:08.084159',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-05 18:53:08.199094',NULL);
INSERT INTO `hare_delivery` VALUES (1,1842355392563259662,0x01A2E732AE70733CB51F4914E006C549,'paid','paid','2027-01-05 18:53:08.084159',0,NULL,NULL,'2027-01-05 18:53:08.326390',NULL,NULL,NULL,1,0,NULL,NULL);
INSERT INTO `hare_delivery` VALUES (2,1842355389265765354,0x01A2E732A278704DA688E4FE1A112A03,'library.parcel.updated','library.Parcel:1','2027-01-05 18:53:05.016591',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-05 18:53:05.151565',NULL);
INSERT INTO `hare_delivery` VALUES (2,1842355390535575643,0x01A2E732A7057321B0883D6FD1CF130C,'library.hold.updated','library.Hold:1','2027-01-05 18:53:06.181838',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-05 18:53:06.244915',NULL);
INSERT INTO `hare_delivery` VALUES (2,1842355391857240637,0x01A2E732AC27720383C35B8F8292D5E6,'hare.failed.print',NULL,'2027-01-05 18:53:07.497882',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_delivery` VALUES (2,1842355392460646282,0x01A2E732AE7970D5BDBB1E9F951976AA,'paid','paid','2027-01-05 18:53:08.090273',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_delivery` VALUES (2,1842355392563259660,0x01A2E732AE7970D5BDBB1E9F951976AA,'paid','paid','2027-01-05 18:53:08.090273',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-05 18:53:08.199094',NULL);
INSERT INTO `hare_delivery` VALUES (2,1842355392563259662,0x01A2E732AE7970D5BDBB1E9F951976AA,'paid','paid','2027-01-05 18:53:08.090273',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-05 18:53:08.228955',NULL);
INSERT INTO `hare_delivery` VALUES (3,1842355389265765352,0x01A2E732A27F7684A45BAC4FD255AC18,'label','a','2027-01-05 18:53:05.027190',1,1,'no such address',NULL,NULL,NULL,NULL,0,0,NULL,'2027-01-05 18:53:05.219359');
INSERT INTO `hare_delivery` VALUES (3,1842355389265765354,0x01A2E732A27F7684A45BAC4FD255AC18,'label','a','2027-01-05 18:53:05.027190',0,1,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-05 18:53:05.151565',NULL);
INSERT INTO `hare_delivery` VALUES (3,1842355389990780476,0x01A2E732A5277583AFD0A21A0C11C8D4,'receipt','b','2027-01-05 18:53:05.704250',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-05 18:53:05.760142',NULL);
INSERT INTO `hare_delivery` VALUES (3,1842355390535575641,0x01A2E732A70674F18A3483260A82779D,'notice',NULL,'2027-01-05 18:53:06.183102',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-05 18:53:06.274418',NULL);
INSERT INTO `hare_delivery` VALUES (3,1842355392070199390,0x01A2E732AC8E7332B24A46DE0023C34D,'reminder',NULL,'2027-01-05 18:53:07.600740',1,NULL,'the mailbox is full','2027-01-05 19:56:01.796669',NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_delivery` VALUES (3,1842355392871937128,0x01A2E732AE83758192B6A08C4AC699E1,'due','due','2027-01-05 18:53:08.100508',0,NULL,NULL,'2100-01-01 00:00:00.000000',NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_delivery` VALUES (4,1842355389265765352,0x01A2E732A28774189DA2A785EA732118,'label','a','2027-01-05 18:53:05.033843',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_delivery` VALUES (4,1842355389265765354,0x01A2E732A28774189DA2A785EA732118,'label','a','2027-01-05 18:53:05.033843',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-05 18:53:05.151565',NULL);
INSERT INTO `hare_delivery` VALUES (4,1842355389949306202,0x01A2E732A52C74938C5EEAE895D8DEB6,'reminder','c','2027-01-05 18:53:05.710445',0,NULL,NULL,'2100-01-01 00:00:00.000000',NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_delivery` VALUES (4,1842355392070199390,0x01A2E732ACCB713C8A0A7AC456F50EFC,'reminder',NULL,'2027-01-05 18:53:07.663882',0,NULL,NULL,'2020-01-01 00:00:00.000000',NULL,NULL,NULL,0,0,'2027-01-05 18:53:07.751973',NULL);
INSERT INTO `hare_delivery` VALUES (4,1842355392563259661,0x01A2E732AE8771B8ACA6D12B5C6D451F,'charge','charge','2027-01-05 18:53:08.104363',1,1,'declined',NULL,NULL,NULL,NULL,0,0,NULL,'2027-01-05 18:53:08.250288');
INSERT INTO `hare_delivery` VALUES (5,1842355389265765352,0x01A2E732A2977724843CC20D9AA549BD,'label','b','2027-01-05 18:53:05.048816',1,NULL,'no such address','2027-01-05 18:53:59.958613',NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_delivery` VALUES (5,1842355389265765354,0x01A2E732A2977724843CC20D9AA549BD,'label','b','2027-01-05 18:53:05.048816',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-05 18:53:05.151565',NULL);
INSERT INTO `hare_delivery` VALUES (5,1842355392070199390,0x01A2E732AD1571CD81AA0D409453A639,'reminder',NULL,'2027-01-05 18:53:07.743106',0,NULL,NULL,'2100-01-01 00:00:00.000000',NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_delivery` VALUES (5,1842355392514374142,0x01A2E732AF177432A51A44445AB481DE,'hare.failed.card',NULL,'2027-01-05 18:53:08.251416',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_delivery` VALUES (6,1842355389265765353,0x01A2E732A29E707FB2D6E4EE380AAE66,'sms','c','2027-01-05 18:53:05.055597',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-05 18:53:05.209818',NULL);
INSERT INTO `hare_delivery` VALUES (7,1842355389265765353,0x01A2E732A2A77474967DD5E80030AF3D,'sms','c','2027-01-05 18:53:05.064299',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_delivery` VALUES (11,1842355390535575642,0x01A2E732A7FA72F583928B6CC8073B92,'reminder',NULL,'2027-01-05 18:53:06.430935',0,NULL,NULL,'2020-01-01 00:00:00.000000',NULL,NULL,NULL,0,0,'2027-01-05 18:53:06.507547',NULL);
INSERT INTO `hare_delivery` VALUES (12,1842355390535575642,0x01A2E732A802710BA15A6F19B7C3D5BF,'reminder',NULL,'2027-01-05 18:53:06.439357',0,NULL,NULL,'2100-01-01 00:00:00.000000',NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_delivery` VALUES (15,1842355390535575642,0x01A2E732A8777053A4CC797BB2B31877,'reminder',NULL,'2027-01-05 18:53:06.558951',0,NULL,NULL,'2100-01-01 00:00:00.000000',NULL,NULL,NULL,0,0,NULL,NULL);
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
INSERT INTO `hare_history` VALUES (1,0x01A2E7329C6375D6B3F056472DEE23CA,'library.reader.snapshot','{\"model\":\"library.Reader\",\"operation\":\"snapshot\",\"pk\":1,\"changed\":null,\"before\":null,\"after\":{\"id\":1,\"name\":\"Zoe\"},\"occurred_at\":\"2027-01-05T18:53:03.459537+00:00\"}','{}','library.Reader:1',NULL,'2027-01-05 18:53:03.460356',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_history` VALUES (2,0x01A2E7329C6971C5B6798619F5E4919A,'library.reader.updated','{\"model\":\"library.Reader\",\"operation\":\"update\",\"pk\":1,\"changed\":[\"name\"],\"before\":{\"id\":1,\"name\":\"Zoe\"},\"after\":{\"id\":1,\"name\":\"Zoë\"},\"occurred_at\":\"2027-01-05T18:53:03.465318+00:00\"}','{\"user\":\"ada\"}','library.Reader:1',NULL,'2027-01-05 18:53:03.466106',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_history` VALUES (3,0x01A2E7329C6F73348FD38FA5CB7A0662,'library.reader.inserted','{\"model\":\"library.Reader\",\"operation\":\"insert\",\"pk\":2,\"changed\":null,\"before\":null,\"after\":{\"id\":2,\"name\":\"Max\"},\"occurred_at\":\"2027-01-05T18:53:03.471057+00:00\"}','{}','library.Reader:2',NULL,'2027-01-05 18:53:03.477463',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_history` VALUES (4,0x01A2E7329C7D75C597E3F917C4599BCD,'library.reader.deleted','{\"model\":\"library.Reader\",\"operation\":\"delete\",\"pk\":2,\"changed\":null,\"before\":{\"id\":2,\"name\":\"Max\"},\"after\":null,\"occurred_at\":\"2027-01-05T18:53:03.485455+00:00\"}','{}','library.Reader:2',NULL,'2027-01-05 18:53:03.485800',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_history` VALUES (5,0x01A2E7329C80766B989C2B0471F1B30F,'library.reader.inserted','{\"changed\":null,\"model\":\"library.Reader\",\"occurred_at\":\"2027-01-05T18:53:03.488771+00:00\",\"operation\":\"insert\",\"pk\":3}','{}','library.Reader:3',NULL,'2027-01-05 18:53:03.488948',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_history` VALUES (6,0x01A2E7329C837222B3A8416E40CE5E77,'library.reader.deleted','{\"changed\":null,\"model\":\"library.Reader\",\"occurred_at\":\"2027-01-05T18:53:03.491633+00:00\",\"operation\":\"delete\",\"pk\":3}','{}','library.Reader:3',NULL,'2027-01-05 18:53:03.491768',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_history` VALUES (7,0x01A2E732A6BF75CCB0A00B8435AC7785,'library.hold.inserted','{\"model\":\"library.Hold\",\"operation\":\"insert\",\"pk\":1,\"changed\":null,\"before\":null,\"after\":{\"id\":1,\"status\":\"placed\"},\"occurred_at\":\"2027-01-05T18:53:06.111778+00:00\"}','{\"user\":\"ada\"}','library.Hold:1',NULL,'2027-01-05 18:53:06.112516',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_history` VALUES (8,0x01A2E732A7057321B0883D6FD1CF130C,'library.hold.updated','{\"model\":\"library.Hold\",\"operation\":\"update\",\"pk\":1,\"changed\":[\"status\"],\"before\":{\"id\":1,\"status\":\"placed\"},\"after\":{\"id\":1,\"status\":\"ready\"},\"occurred_at\":\"2027-01-05T18:53:06.181329+00:00\"}','{\"user\":\"ada\",\"hare-cause-id\":\"01a2e732-a6bf-75cc-b0a0-0b8435ac7785\",\"hare-cause-depth\":1}','library.Hold:1',NULL,'2027-01-05 18:53:06.182206',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_history` VALUES (9,0x01A2E732A78370C2AD81F59050C00FD1,'library.patron.inserted','{\"model\":\"library.Patron\",\"operation\":\"insert\",\"pk\":1,\"changed\":null,\"before\":null,\"after\":{\"id\":1,\"name\":\"Max\"},\"occurred_at\":\"2027-01-05T18:53:06.307132+00:00\",\"hare_erased\":[\"email\"]}','{}','library.Patron:1',NULL,'2027-01-05 18:53:06.311353',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_history` VALUES (10,0x01A2E732A7907644A121574D1A23A400,'library.patron.updated','{\"model\":\"library.Patron\",\"operation\":\"update\",\"pk\":1,\"changed\":[\"name\"],\"before\":{\"id\":1,\"name\":\"Max\"},\"after\":{\"id\":1,\"name\":\"Maxine\"},\"occurred_at\":\"2027-01-05T18:53:06.320504+00:00\",\"hare_erased\":[\"email\"]}','{}','library.Patron:1',NULL,'2027-01-05 18:53:06.321165',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_history` VALUES (11,0x01A2E732A79775D0BC7BF2716AA8D41C,'library.patron.inserted','{\"model\":\"library.Patron\",\"operation\":\"insert\",\"pk\":2,\"changed\":null,\"before\":null,\"after\":{\"id\":2,\"name\":\"Max\"},\"occurred_at\":\"2027-01-05T18:53:06.327741+00:00\",\"hare_erased\":[\"email\"]}','{}','library.Patron:2',NULL,'2027-01-05 18:53:06.328694',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_history` VALUES (12,0x01A2E732A7A57635A64A0F7E65A96845,'library.patron.updated','{\"model\":\"library.Patron\",\"operation\":\"update\",\"pk\":2,\"changed\":[\"email\"],\"before\":{\"id\":2,\"name\":\"Max\"},\"after\":{\"id\":2,\"name\":\"Max\"},\"occurred_at\":\"2027-01-05T18:53:06.341083+00:00\",\"hare_erased\":[\"email\"]}','{}','library.Patron:2',NULL,'2027-01-05 18:53:06.341899',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_history` VALUES (13,0x01A2E732A7AA7770B4AF6646C36ABED4,'library.patron.inserted','{\"model\":\"library.Patron\",\"operation\":\"insert\",\"pk\":3,\"changed\":null,\"before\":null,\"after\":{\"id\":3,\"name\":\"Max\"},\"occurred_at\":\"2027-01-05T18:53:06.346202+00:00\",\"hare_erased\":[\"email\"]}','{}','library.Patron:3',NULL,'2027-01-05 18:53:06.347221',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_history` VALUES (14,0x01A2E732A7B37232B8DBE3B933EB85EA,'library.patron.deleted','{\"model\":\"library.Patron\",\"operation\":\"delete\",\"pk\":3,\"changed\":null,\"before\":{\"id\":3,\"name\":\"Max\"},\"after\":null,\"occurred_at\":\"2027-01-05T18:53:06.355052+00:00\",\"hare_erased\":[\"email\"]}','{}','library.Patron:3',NULL,'2027-01-05 18:53:06.355663',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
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
INSERT INTO `hare_horizon` VALUES ('fines_outbox','receipt','2027-01-05 18:53:05.573131');
INSERT INTO `hare_horizon` VALUES ('shipping_outbox','library.parcel.inserted','2027-01-05 18:53:04.866175');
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
INSERT INTO `hare_inbox` VALUES ('billing','0190163d-8694-739b-aea5-966c26f8ad91','2027-01-05 18:53:03.431787');
INSERT INTO `hare_inbox` VALUES ('mail','0190163d-8694-739b-aea5-966c26f8ad91','2027-01-05 18:53:03.434652');
INSERT INTO `hare_inbox` VALUES ('prepare','01a2e732-a6bf-75cc-b0a0-0b8435ac7785','2027-01-05 18:53:06.177503');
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
INSERT INTO `hare_migration` VALUES ('m20261201_000001_hare_create_outbox',1799175186);
INSERT INTO `hare_migration` VALUES ('m20261201_000002_hare_create_inbox',1799175186);
INSERT INTO `hare_migration` VALUES ('m20261221_000001_hare_leave_room',1799175186);
INSERT INTO `hare_migration` VALUES ('m20261222_000001_hare_index_previous',1799175186);
INSERT INTO `hare_migration` VALUES ('m20261222_000002_hare_create_operation',1799175186);
INSERT INTO `hare_migration` VALUES ('m20261222_000003_hare_create_history',1799175186);
INSERT INTO `hare_migration` VALUES ('m20261222_000004_hare_create_attempt',1799175186);
INSERT INTO `hare_migration` VALUES ('m20261222_000005_hare_drop_topic_index',1799175186);
INSERT INTO `hare_migration` VALUES ('m20261226_000001_hare_create_horizon',1799175186);
INSERT INTO `hare_migration` VALUES ('m20261226_000002_hare_create_history_horizon',1799175186);
INSERT INTO `hare_migration` VALUES ('m20261227_000001_hare_create_rate_limit',1799175186);
INSERT INTO `hare_migration` VALUES ('m20261227_000002_hare_create_subscription',1799175187);
INSERT INTO `hare_migration` VALUES ('m20261230_000001_hare_create_schedule',1799175187);
INSERT INTO `hare_migration` VALUES ('m20270101_000001_hare_extend_schedule',1799175187);
INSERT INTO `hare_migration` VALUES ('m20270101_000002_hare_drop_history_lane',1799175186);
INSERT INTO `hare_migration` VALUES ('m20270101_000003_hare_vacuum_outbox',1799175186);
INSERT INTO `hare_migration` VALUES ('m20270101_000004_hare_vacuum_delivery',1799175187);
INSERT INTO `hare_migration` VALUES ('m20270103_000001_hare_add_earlier_causes',1799175187);
INSERT INTO `hare_migration` VALUES ('m20270103_000002_hare_add_pending_copy',1799175187);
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
INSERT INTO `hare_operation` VALUES (0x01A2E7329C8D762FA3A11E789632187D,'hare_test_released.hare_outbox','replay','paid','vm:27044:02ea3f76',NULL,NULL,'2027-01-05 18:53:03.502055','2027-01-05 18:54:04.514582','2027-01-05 18:53:04.519664',NULL);
INSERT INTO `hare_operation` VALUES (0x01A2E732A08B776AA8EFA4664BC61CE9,'hare_test_released.hare_outbox','pause','later','ada',NULL,NULL,'2027-01-05 18:53:04.524147',NULL,'2027-01-05 18:53:04.529884','ada');
INSERT INTO `hare_operation` VALUES (0x01A2E732A0977041A795A111F06DE1AF,'hare_test_released.hare_outbox','pause','mail.*','ada','the provider is down',NULL,'2027-01-05 18:53:04.535939',NULL,NULL,NULL);
INSERT INTO `hare_operation` VALUES (0x01A2E732A0A071C8A2DEBC6145059F88,'hare_test_released.hare_outbox','pause','sms','ada',NULL,NULL,'2027-01-05 18:53:04.544347','2076-12-23 18:53:04.544347',NULL,NULL);
INSERT INTO `hare_operation` VALUES (0x01A2E732A3BD70ED8158CC1A6635C8FC,'hare_test_released.shipping_outbox#1842355389265765354','pause','label','ada','moving',NULL,'2027-01-05 18:53:05.342020',NULL,NULL,NULL);
INSERT INTO `hare_operation` VALUES (0x01A2E732A3DE71E28C1CE3D8ABE6BD37,'hare_test_released.shipping_outbox','subscription',NULL,'ada','Created the subscription archive with the topics `sms`',0,'2027-01-05 18:53:05.375120',NULL,'2027-01-05 18:53:05.375120',NULL);
INSERT INTO `hare_operation` VALUES (0x01A2E732AE1270F3941855B7C0867C79,'hare_test_released.invoices_outbox','subscription',NULL,'ada','Created the subscription former with the topics `paid`',0,'2027-01-05 18:53:07.987121',NULL,'2027-01-05 18:53:07.987121',NULL);
INSERT INTO `hare_operation` VALUES (0x01A2E732AE4C7591A3EB7D593772D362,'hare_test_released.invoices_outbox','subscription',NULL,'ada','Created the subscription unpaid with the topics `hare.failed.card`',0,'2027-01-05 18:53:08.044775',NULL,'2027-01-05 18:53:08.044775',NULL);
INSERT INTO `hare_operation` VALUES (0x01A2E732AF6B70F28D26501D7BC4398E,'hare_test_released.invoices_outbox#1842355392563259662','resend',NULL,'ada','the event 01a2e732-ae70-733c-b51f-4914e006c549 (topic paid)',1,'2027-01-05 18:53:08.331777',NULL,'2027-01-05 18:53:08.331777',NULL);
INSERT INTO `hare_operation` VALUES (0x01A2E732AFAC72CBAEE7B1F84859630C,'hare_test_released.invoices_outbox','subscription',NULL,'ada','Created the subscription partner with the topics `paid`, `due`',0,'2027-01-05 18:53:08.399622',NULL,'2027-01-05 18:53:08.399622',NULL);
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
INSERT INTO `hare_outbox` VALUES (1,0x01A2E7329B0B7401BBBF2699BBEDEEDF,'library.loan.inserted','{\"model\":\"library.Loan\",\"operation\":\"insert\",\"pk\":1,\"changed\":null,\"before\":null,\"after\":{\"id\":1,\"status\":\"open\"},\"occurred_at\":\"2027-01-05T18:53:03.115352+00:00\"}','{}','library.Loan:1',NULL,'2027-01-05 18:53:03.116009',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-05 18:53:03.154365',NULL);
INSERT INTO `hare_outbox` VALUES (2,0x01A2E7329B0D755CB044BCD28ABAD582,'paid','{\"number\":1,\"text\":\"Zoë\'s \\\"tea\\\" \\\\ 茶\"}','{}',NULL,'invoice:1','2027-01-05 18:53:03.123717',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,'2027-01-05 18:53:03.154365',NULL);
INSERT INTO `hare_outbox` VALUES (3,0x01A2E7329B3D7384B3CBFA66BFDB85C2,'library.loan.updated','{\"model\":\"library.Loan\",\"operation\":\"update\",\"pk\":1,\"changed\":[\"status\"],\"before\":{\"id\":1,\"status\":\"open\"},\"after\":{\"id\":1,\"status\":\"returned\"},\"occurred_at\":\"2027-01-05T18:53:03.165752+00:00\"}','{}','library.Loan:1',NULL,'2027-01-05 18:53:03.166149',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_outbox` VALUES (4,0x01A2E7329B3F7257987BCCB4BBFB2A15,'blocking','{\"number\":1,\"text\":\"Zoë\'s \\\"tea\\\" \\\\ 茶\"}','{}','blocking',NULL,'2027-01-05 18:53:03.170972',1,1,'the receiver\'s answer: 422',NULL,NULL,NULL,NULL,0,0,NULL,'2027-01-05 18:53:03.220472');
INSERT INTO `hare_outbox` VALUES (5,0x01A2E7329B45779195035D70D77B2BC0,'skipped','{\"number\":1,\"text\":\"Zoë\'s \\\"tea\\\" \\\\ 茶\"}','{}','skipped',NULL,'2027-01-05 18:53:03.174251',1,1,'the receiver\'s answer: 422',NULL,NULL,NULL,NULL,0,1,NULL,'2027-01-05 18:53:03.220472');
INSERT INTO `hare_outbox` VALUES (6,0x01A2E7329B4977119EF0364DB5D47355,'retried','{\"number\":1,\"text\":\"Zoë\'s \\\"tea\\\" \\\\ 茶\"}','{}','retried',NULL,'2027-01-05 18:53:03.178418',1,NULL,'the receiver\'s answer: 422','2027-01-05 18:54:03.363345',NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_outbox` VALUES (7,0x01A2E7329B4F75CBB3E30FE5EB5A789E,'blocking','{\"number\":2,\"text\":\"Zoë\'s \\\"tea\\\" \\\\ 茶\"}','{}','blocking',NULL,'2027-01-05 18:53:03.183704',0,1,NULL,'9999-01-01 00:00:00.000001',NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_outbox` VALUES (8,0x01A2E7329B5175A6934C76BC3A6D6E0B,'skipped','{\"number\":2,\"text\":\"Zoë\'s \\\"tea\\\" \\\\ 茶\"}','{}','skipped',NULL,'2027-01-05 18:53:03.185828',0,2,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_outbox` VALUES (9,0x01A2E7329B52733EB29DB2B582087505,'retried','{\"number\":2,\"text\":\"Zoë\'s \\\"tea\\\" \\\\ 茶\"}','{}','retried',NULL,'2027-01-05 18:53:03.187352',0,NULL,NULL,'9999-01-01 00:00:00.000001',NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_outbox` VALUES (307,0x01A2E7329C4C74C7B41D5ABE2ECEFB71,'later','{\"number\":1,\"text\":\"Zoë\'s \\\"tea\\\" \\\\ 茶\"}','{\"hare-not-before-ms\":\"7258118400000\"}',NULL,NULL,'2027-01-05 18:53:03.438311',0,NULL,NULL,'2200-01-01 00:00:00.000000',NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_outbox` VALUES (308,0x01A2E7329C50743ABFAB6B7B6B8ECD44,'paid','{\"number\":2,\"text\":\"Zoë\'s \\\"tea\\\" \\\\ 茶\"}','{\"tenant\":\"acme\"}',NULL,'invoice:2','2027-01-05 18:53:03.441992',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `hare_outbox` VALUES (309,0x01A2E732AFC77683AF01DEF381064ED5,'leased','{\"number\":1,\"text\":\"Zoë\'s \\\"tea\\\" \\\\ 茶\"}','{\"hare-outbox-transaction-id\":\"01a2e732-afc8-73df-b154-ace2e132f4b9\"}','leased',NULL,'2027-01-05 18:53:08.424832',0,NULL,NULL,NULL,'2027-01-05 18:53:18.466330','released',0x01A2E732AFE4719FA10BAE88F980B768,1,0,NULL,NULL);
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
INSERT INTO `hare_rate_limit` VALUES ('sms',1799175185205110);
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
INSERT INTO `hare_schedule` VALUES ('billing_outbox','pending',4,0x01A2E732A8A77799AA79F19AECA0C65E,NULL,NULL,NULL,NULL);
INSERT INTO `hare_schedule` VALUES ('holds_outbox','pending',12,0x01A2E732A802710BA15A6F19B7C3D5BF,NULL,NULL,NULL,NULL);
INSERT INTO `hare_schedule` VALUES ('holds_outbox','replaced',15,0x01A2E732A8777053A4CC797BB2B31877,NULL,NULL,NULL,NULL);
INSERT INTO `hare_schedule` VALUES ('holds_outbox','sent',11,0x01A2E732A7FA72F583928B6CC8073B92,NULL,NULL,NULL,NULL);
INSERT INTO `hare_schedule` VALUES ('holds_outbox','undispatched',16,0x01A2E732A89C776DBC9304B662EE2D7F,NULL,NULL,NULL,NULL);
INSERT INTO `hare_schedule` VALUES ('recalls_outbox','loan:1',5,0x01A2E732AD1571CD81AA0D409453A639,'[[3,\"01a2e732-ac8e-7332-b24a-46de0023c34d\"],[4,\"01a2e732-accb-713c-8a0a-7ac456f50efc\"]]',0x01A2E732ACCB713C8A0A7AC456F50EFC,NULL,'[\"01a2e732-ac8e-7332-b24a-46de0023c34d\"]');
INSERT INTO `hare_schedule` VALUES ('renewals_outbox','reindex',6,0x01A2E732AB5C708989957EBA30B4717D,NULL,NULL,'2096-12-18 18:53:07.288741',NULL);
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
) ENGINE=InnoDB AUTO_INCREMENT=1842355392937861966 DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_general_ci;
/*!40101 SET character_set_client = @saved_cs_client */;

/*!40000 ALTER TABLE `hare_subscription` DISABLE KEYS */;
INSERT INTO `hare_subscription` VALUES (1842355389265765352,'shipping_outbox','courier','[\"label\"]',639112626182,'2027-01-05 18:53:04.835520','2027-01-05 18:53:05.309382','now',1,NULL,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842355389265765353,'shipping_outbox','sms','[\"sms\"]',920139011911,'2027-01-05 18:53:04.835520','2027-01-05 18:53:05.309382','now',1,NULL,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842355389265765354,'shipping_outbox','tracking','[\"library.parcel.*\",\"label\"]',479507576173,'2027-01-05 18:53:04.835520','2027-01-05 18:53:05.309382','now',1,NULL,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842355389815451823,'shipping_outbox','archive','[\"sms\"]',85732784413,'2027-01-05 18:53:05.367509',NULL,'retained',0,NULL,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842355389949306202,'fines_outbox','email','[\"notice\",\"reminder\"]',880181348023,'2027-01-05 18:53:05.504077',NULL,'now',1,NULL,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842355390244239720,'fines_outbox#names','mail','[]',1842355389949306202,'2027-01-05 18:53:05.787593',NULL,'former_name',1,NULL,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842355390250322659,'fines_outbox#changes','1842355389990780476','[]',1799175185791296,'2027-01-05 18:53:05.792717',NULL,'change',1,NULL,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842355390535575641,'holds_outbox','announce','[\"notice\"]',889386644297,'2027-01-05 18:53:06.084925','2027-01-05 18:53:06.585459','now',1,NULL,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842355390535575642,'holds_outbox','mail','[\"reminder\"]',605864280889,'2027-01-05 18:53:06.084925','2027-01-05 18:53:06.585459','now',1,NULL,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842355390535575643,'holds_outbox','prepare','[\"library.hold.inserted\",\"library.hold.updated\",\"library.hold.deleted\",\"library.hold.snapshot\"]',862493926492,'2027-01-05 18:53:06.084925','2027-01-05 18:53:06.585459','now',1,NULL,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842355391857240637,'recalls_outbox','alert','[\"hare.failed.print\"]',489940631062,'2027-01-05 18:53:07.362129',NULL,'now',1,NULL,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842355391886064374,'recalls_outbox','print','[\"letter\"]',999472720444,'2027-01-05 18:53:07.391251','2027-01-05 18:53:07.553546','now',1,NULL,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842355392070199390,'recalls_outbox','chase','[\"reminder\"]',616284448187,'2027-01-05 18:53:07.572978','2027-01-05 18:53:07.799300','now',1,NULL,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842355392341679088,'recalls_outbox','audit','[\"reminder\"]',654875809666,'2027-01-05 18:53:07.836045',NULL,'now',1,NULL,NULL,NULL,'{\"due_after_us\":1799175187834101,\"needs_all_rows\":true,\"position\":null,\"topics\":[\"reminder\"]}');
INSERT INTO `hare_subscription` VALUES (1842355392514374142,'invoices_outbox','unpaid','[\"hare.failed.card\"]',827516394957,'2027-01-05 18:53:08.008694',NULL,'now',1,NULL,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842355392563259660,'invoices_outbox','archive','[\"paid\",\"due\"]',991410622281,'2027-01-05 18:53:08.056821','2027-01-05 18:53:08.299820','now',1,NULL,NULL,NULL,'{\"due_after_us\":1799175188411772,\"needs_all_rows\":false,\"position\":null,\"topics\":[\"due\"]}');
INSERT INTO `hare_subscription` VALUES (1842355392563259661,'invoices_outbox','card','[\"charge\"]',479168662895,'2027-01-05 18:53:08.056821','2027-01-05 18:53:08.299820','now',1,NULL,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842355392563259662,'invoices_outbox','ledger','[\"paid\"]',335794360904,'2027-01-05 18:53:08.056821','2027-01-05 18:53:08.299820','now',1,NULL,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842355392871937128,'invoices_outbox','partner','[\"paid\",\"due\"]',1000301370740,'2027-01-05 18:53:08.356413',NULL,'now',1,NULL,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842355392927982079,'invoices_outbox','customer','[\"paid\",\"due\"]',445392886261,'2027-01-05 18:53:08.406852',NULL,'now',1,NULL,NULL,NULL,'{\"due_after_us\":1799175188405098,\"needs_all_rows\":false,\"position\":null,\"topics\":[\"paid\",\"due\"]}');
INSERT INTO `hare_subscription` VALUES (1842355392935602631,'invoices_outbox#changes','1842355392563259660','[]',1799175188413462,'2027-01-05 18:53:08.413950',NULL,'change',1,NULL,NULL,NULL,NULL);
INSERT INTO `hare_subscription` VALUES (1842355392937861965,'invoices_outbox#changes','1842355392460646282','[]',1799175188415692,'2027-01-05 18:53:08.415945',NULL,'change',1,NULL,NULL,NULL,NULL);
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
INSERT INTO `holds_outbox` VALUES (1,0x01A2E732A6BF75CCB0A00B8435AC7785,'library.hold.inserted','{\"model\":\"library.Hold\",\"operation\":\"insert\",\"pk\":1,\"changed\":null,\"before\":null,\"after\":{\"id\":1,\"status\":\"placed\"},\"occurred_at\":\"2027-01-05T18:53:06.111778+00:00\"}','{\"user\":\"ada\"}','library.Hold:1',NULL,'2027-01-05 18:53:06.112259',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-05 18:53:06.140800',NULL);
INSERT INTO `holds_outbox` VALUES (2,0x01A2E732A7057321B0883D6FD1CF130C,'library.hold.updated','{\"model\":\"library.Hold\",\"operation\":\"update\",\"pk\":1,\"changed\":[\"status\"],\"before\":{\"id\":1,\"status\":\"placed\"},\"after\":{\"id\":1,\"status\":\"ready\"},\"occurred_at\":\"2027-01-05T18:53:06.181329+00:00\"}','{\"user\":\"ada\",\"hare-cause-id\":\"01a2e732-a6bf-75cc-b0a0-0b8435ac7785\",\"hare-cause-depth\":1}','library.Hold:1',NULL,'2027-01-05 18:53:06.181838',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-05 18:53:06.212916',NULL);
INSERT INTO `holds_outbox` VALUES (3,0x01A2E732A70674F18A3483260A82779D,'notice','{\"hold\":1}','{\"user\":\"ada\",\"hare-cause-id\":\"01a2e732-a6bf-75cc-b0a0-0b8435ac7785\",\"hare-cause-depth\":1}',NULL,NULL,'2027-01-05 18:53:06.183102',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-05 18:53:06.212916',NULL);
INSERT INTO `holds_outbox` VALUES (4,0x01A2E732A7547462B1FD32BB589D760B,'receipt','1','{\"hare-cause-id\":\"01a2e732-a706-74f1-8a34-83260a82779d\",\"hare-cause-depth\":2}',NULL,NULL,'2027-01-05 18:53:06.263546',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-05 18:53:06.283657',NULL);
INSERT INTO `holds_outbox` VALUES (5,0x01A2E732A78370C2AD81F59050C00FD1,'library.patron.inserted','{\"model\":\"library.Patron\",\"operation\":\"insert\",\"pk\":1,\"changed\":null,\"before\":null,\"after\":{\"id\":1,\"name\":\"Max\"},\"occurred_at\":\"2027-01-05T18:53:06.307132+00:00\",\"hare_erased\":[\"email\"]}','{}','library.Patron:1',NULL,'2027-01-05 18:53:06.307459',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-05 18:53:06.370631',NULL);
INSERT INTO `holds_outbox` VALUES (6,0x01A2E732A7907644A121574D1A23A400,'library.patron.updated','{\"model\":\"library.Patron\",\"operation\":\"update\",\"pk\":1,\"changed\":[\"name\"],\"before\":{\"id\":1,\"name\":\"Max\"},\"after\":{\"id\":1,\"name\":\"Maxine\"},\"occurred_at\":\"2027-01-05T18:53:06.320504+00:00\",\"hare_erased\":[\"email\"]}','{}','library.Patron:1',NULL,'2027-01-05 18:53:06.320850',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-05 18:53:06.370631',NULL);
INSERT INTO `holds_outbox` VALUES (7,0x01A2E732A79775D0BC7BF2716AA8D41C,'library.patron.inserted','{\"model\":\"library.Patron\",\"operation\":\"insert\",\"pk\":2,\"changed\":null,\"before\":null,\"after\":{\"id\":2,\"name\":\"Max\"},\"occurred_at\":\"2027-01-05T18:53:06.327741+00:00\",\"hare_erased\":[\"email\"]}','{}','library.Patron:2',NULL,'2027-01-05 18:53:06.328383',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-05 18:53:06.370631',NULL);
INSERT INTO `holds_outbox` VALUES (8,0x01A2E732A7A57635A64A0F7E65A96845,'library.patron.updated','{\"model\":\"library.Patron\",\"operation\":\"update\",\"pk\":2,\"changed\":[\"email\"],\"before\":{\"id\":2,\"name\":\"Max\"},\"after\":{\"id\":2,\"name\":\"Max\"},\"occurred_at\":\"2027-01-05T18:53:06.341083+00:00\",\"hare_erased\":[\"email\"]}','{}','library.Patron:2',NULL,'2027-01-05 18:53:06.341652',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-05 18:53:06.370631',NULL);
INSERT INTO `holds_outbox` VALUES (9,0x01A2E732A7AA7770B4AF6646C36ABED4,'library.patron.inserted','{\"model\":\"library.Patron\",\"operation\":\"insert\",\"pk\":3,\"changed\":null,\"before\":null,\"after\":{\"id\":3,\"name\":\"Max\"},\"occurred_at\":\"2027-01-05T18:53:06.346202+00:00\",\"hare_erased\":[\"email\"]}','{}','library.Patron:3',NULL,'2027-01-05 18:53:06.346770',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-05 18:53:06.370631',NULL);
INSERT INTO `holds_outbox` VALUES (10,0x01A2E732A7B37232B8DBE3B933EB85EA,'library.patron.deleted','{\"model\":\"library.Patron\",\"operation\":\"delete\",\"pk\":3,\"changed\":null,\"before\":{\"id\":3,\"name\":\"Max\"},\"after\":null,\"occurred_at\":\"2027-01-05T18:53:06.355052+00:00\",\"hare_erased\":[\"email\"]}','{}','library.Patron:3',NULL,'2027-01-05 18:53:06.355367',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-05 18:53:06.370631',NULL);
INSERT INTO `holds_outbox` VALUES (11,0x01A2E732A7FA72F583928B6CC8073B92,'reminder','{\"text\":\"sent\"}','{\"hare-not-before-ms\":\"1577836800000\"}',NULL,NULL,'2027-01-05 18:53:06.430935',0,NULL,NULL,'2020-01-01 00:00:00.000000',NULL,'hare:dispatched',NULL,0,0,'2027-01-05 18:53:06.477998',NULL);
INSERT INTO `holds_outbox` VALUES (12,0x01A2E732A802710BA15A6F19B7C3D5BF,'reminder','{\"text\":\"pending\"}','{\"hare-not-before-ms\":\"4102444800000\"}',NULL,NULL,'2027-01-05 18:53:06.439357',0,NULL,NULL,'2100-01-01 00:00:00.000000',NULL,'hare:dispatched',NULL,0,0,'2027-01-05 18:53:06.477998',NULL);
INSERT INTO `holds_outbox` VALUES (15,0x01A2E732A8777053A4CC797BB2B31877,'reminder','{\"text\":\"replacement\"}','{\"hare-not-before-ms\":\"4102444800000\"}',NULL,NULL,'2027-01-05 18:53:06.558951',0,NULL,NULL,'2100-01-01 00:00:00.000000',NULL,'hare:dispatched',NULL,0,0,'2027-01-05 18:53:06.578946',NULL);
INSERT INTO `holds_outbox` VALUES (16,0x01A2E732A89C776DBC9304B662EE2D7F,'reminder','{\"text\":\"undispatched\"}','{\"hare-not-before-ms\":\"4102444800000\"}',NULL,NULL,'2027-01-05 18:53:06.593043',0,NULL,NULL,'2100-01-01 00:00:00.000000',NULL,NULL,NULL,0,0,NULL,NULL);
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
INSERT INTO `invoices_outbox` VALUES (1,0x01A2E732AE70733CB51F4914E006C549,'paid','1','{\"hare-outbox-transaction-id\":\"01a2e732-ae73-7622-96e4-5914df02ad0e\"}','paid',NULL,'2027-01-05 18:53:08.084159',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-05 18:53:08.142141',NULL,'acme');
INSERT INTO `invoices_outbox` VALUES (2,0x01A2E732AE7970D5BDBB1E9F951976AA,'paid','2','{\"hare-outbox-transaction-id\":\"01a2e732-ae79-70d5-bdbb-1ea0863ae915\"}','paid',NULL,'2027-01-05 18:53:08.090273',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-05 18:53:08.142141',NULL,'acme');
INSERT INTO `invoices_outbox` VALUES (3,0x01A2E732AE83758192B6A08C4AC699E1,'due','3','{\"hare-not-before-ms\":\"4102444800000\",\"hare-outbox-transaction-id\":\"01a2e732-ae83-7581-92b6-a08d8e3ba810\"}','due',NULL,'2027-01-05 18:53:08.100508',0,NULL,NULL,'2100-01-01 00:00:00.000000',NULL,'hare:dispatched',NULL,0,0,'2027-01-05 18:53:08.142141',NULL,'acme');
INSERT INTO `invoices_outbox` VALUES (4,0x01A2E732AE8771B8ACA6D12B5C6D451F,'charge','4','{\"hare-outbox-transaction-id\":\"01a2e732-ae87-71b8-aca6-d12c2e2a71fc\"}','charge',NULL,'2027-01-05 18:53:08.104363',0,1,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-05 18:53:08.142141',NULL,'acme');
INSERT INTO `invoices_outbox` VALUES (5,0x01A2E732AF177432A51A44445AB481DE,'hare.failed.card','{\"event_id\":\"01a2e732-ae87-71b8-aca6-d12b5c6d451f\",\"sequence\":4,\"subscription\":\"card\",\"subscription_id\":1842355392563259661,\"topic\":\"charge\"}','{\"hare-cause-id\":\"01a2e732-ae87-71b8-aca6-d12b5c6d451f\",\"hare-cause-depth\":1}',NULL,NULL,'2027-01-05 18:53:08.251416',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-05 18:53:08.282089',NULL,'acme');
INSERT INTO `invoices_outbox` VALUES (6,0x01A2E732AFC073F2953F8B6454FF2D5C,'paid','5','{}','paid',NULL,'2027-01-05 18:53:08.417040',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL,'acme');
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
INSERT INTO `recalls_outbox` VALUES (1,0x01A2E732ABD6756CB3FA5CACC6A398A8,'letter','1','{\"hare-outbox-transaction-id\":\"01a2e732-abdb-7492-8427-12611cb625a5\"}',NULL,NULL,'2027-01-05 18:53:07.420515',0,1,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-05 18:53:07.455407',NULL);
INSERT INTO `recalls_outbox` VALUES (2,0x01A2E732AC27720383C35B8F8292D5E6,'hare.failed.print','{\"event_id\":\"01a2e732-abd6-756c-b3fa-5cacc6a398a8\",\"sequence\":1,\"subscription\":\"print\",\"subscription_id\":1842355391886064374,\"topic\":\"letter\"}','{\"hare-cause-id\":\"01a2e732-abd6-756c-b3fa-5cacc6a398a8\",\"hare-cause-depth\":1}',NULL,NULL,'2027-01-05 18:53:07.497882',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-05 18:53:07.525061',NULL);
INSERT INTO `recalls_outbox` VALUES (3,0x01A2E732AC8E7332B24A46DE0023C34D,'reminder','1','{\"hare-not-before-ms\":\"1577836800000\",\"hare-outbox-transaction-id\":\"01a2e732-ac8f-70f7-9d73-feccb06be2ef\"}',NULL,NULL,'2027-01-05 18:53:07.600740',0,NULL,NULL,'2020-01-01 00:00:00.000000',NULL,'hare:dispatched',NULL,0,0,'2027-01-05 18:53:07.627474',NULL);
INSERT INTO `recalls_outbox` VALUES (4,0x01A2E732ACCB713C8A0A7AC456F50EFC,'reminder','2','{\"hare-cause-id\":\"01a2e732-ac8e-7332-b24a-46de0023c34d\",\"hare-cause-depth\":1,\"hare-not-before-ms\":\"1577836800000\",\"hare-outbox-transaction-id\":\"01a2e732-accc-726b-b664-4ca8a4810dbc\"}',NULL,NULL,'2027-01-05 18:53:07.663882',0,NULL,NULL,'2020-01-01 00:00:00.000000',NULL,'hare:dispatched',NULL,0,0,'2027-01-05 18:53:07.697008',NULL);
INSERT INTO `recalls_outbox` VALUES (5,0x01A2E732AD1571CD81AA0D409453A639,'reminder','3','{\"hare-cause-id\":\"01a2e732-accb-713c-8a0a-7ac456f50efc\",\"hare-cause-depth\":0,\"hare-not-before-ms\":\"4102444800000\",\"hare-outbox-transaction-id\":\"01a2e732-ad17-77e1-be17-1c093221955d\"}',NULL,NULL,'2027-01-05 18:53:07.743106',0,NULL,NULL,'2100-01-01 00:00:00.000000',NULL,'hare:dispatched',NULL,0,0,'2027-01-05 18:53:07.767543',NULL);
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
INSERT INTO `renewals_outbox` VALUES (1,0x01A2E732AB437420A9FBCDBD9F129AA1,'library.renewal.inserted','{\"model\":\"library.Renewal\",\"operation\":\"insert\",\"pk\":1,\"changed\":null,\"before\":null,\"after\":{\"id\":1,\"days\":14},\"occurred_at\":\"2027-01-05T18:53:07.267528+00:00\"}','{\"hare-outbox-transaction-id\":\"01a2e732-ab3c-718e-8953-cbfa39ca5875\"}','library.Renewal:1',NULL,'2027-01-05 18:53:07.268592',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `renewals_outbox` VALUES (2,0x01A2E732AB48731C8BE996F2F143FAB7,'library.renewal.inserted','{\"model\":\"library.Renewal\",\"operation\":\"insert\",\"pk\":2,\"changed\":null,\"before\":null,\"after\":{\"id\":2,\"days\":14},\"occurred_at\":\"2027-01-05T18:53:07.272104+00:00\"}','{\"hare-outbox-transaction-id\":\"01a2e732-ab3c-718e-8953-cbfa39ca5875\"}','library.Renewal:2',NULL,'2027-01-05 18:53:07.272710',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `renewals_outbox` VALUES (3,0x01A2E732AB497405AC15DC56834B3CB2,'receipt','2','{\"hare-outbox-transaction-id\":\"01a2e732-ab3c-718e-8953-cbfa39ca5875\"}',NULL,NULL,'2027-01-05 18:53:07.274471',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `renewals_outbox` VALUES (4,0x01A2E732AB5571E1B10736E597D84D64,'library.renewal.inserted','{\"model\":\"library.Renewal\",\"operation\":\"insert\",\"pk\":3,\"changed\":null,\"before\":null,\"after\":{\"id\":3,\"days\":14},\"occurred_at\":\"2027-01-05T18:53:07.285436+00:00\"}','{\"hare-outbox-transaction-id\":\"01a2e732-ab53-7293-aded-619aa265ff56\"}','library.Renewal:3',NULL,'2027-01-05 18:53:07.285919',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
INSERT INTO `renewals_outbox` VALUES (6,0x01A2E732AB5C708989957EBA30B4717D,'reindex','2','{\"hare-not-before-ms\":\"3375975187293\",\"hare-outbox-transaction-id\":\"01a2e732-ab5d-7699-83e9-522e377aec42\"}','reindex',NULL,'2027-01-05 18:53:07.296823',0,NULL,NULL,'2076-12-23 18:53:07.293760',NULL,NULL,NULL,0,0,NULL,NULL);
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
INSERT INTO `seaql_migrations` VALUES ('fines',1799175185);
INSERT INTO `seaql_migrations` VALUES ('holds',1799175186);
INSERT INTO `seaql_migrations` VALUES ('invoices',1799175187);
INSERT INTO `seaql_migrations` VALUES ('recalls',1799175187);
INSERT INTO `seaql_migrations` VALUES ('renewals',1799175187);
INSERT INTO `seaql_migrations` VALUES ('shipping',1799175184);
INSERT INTO `seaql_migrations` VALUES ('tables',1799175182);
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
INSERT INTO `shipping_outbox` VALUES (2,0x01A2E732A278704DA688E4FE1A112A03,'library.parcel.updated','{\"model\":\"library.Parcel\",\"operation\":\"update\",\"pk\":1,\"changed\":[\"status\"],\"before\":{\"id\":1,\"status\":\"packed\"},\"after\":{\"id\":1,\"status\":\"sent\"},\"occurred_at\":\"2027-01-05T18:53:05.016177+00:00\"}','{}','library.Parcel:1',NULL,'2027-01-05 18:53:05.016591',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-05 18:53:05.087928',NULL);
INSERT INTO `shipping_outbox` VALUES (3,0x01A2E732A27F7684A45BAC4FD255AC18,'label','1','{}','a',NULL,'2027-01-05 18:53:05.027190',0,1,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-05 18:53:05.087928',NULL);
INSERT INTO `shipping_outbox` VALUES (4,0x01A2E732A28774189DA2A785EA732118,'label','2','{}','a',NULL,'2027-01-05 18:53:05.033843',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-05 18:53:05.087928',NULL);
INSERT INTO `shipping_outbox` VALUES (5,0x01A2E732A2977724843CC20D9AA549BD,'label','3','{}','b',NULL,'2027-01-05 18:53:05.048816',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-05 18:53:05.087928',NULL);
INSERT INTO `shipping_outbox` VALUES (6,0x01A2E732A29E707FB2D6E4EE380AAE66,'sms','1','{}','c',NULL,'2027-01-05 18:53:05.055597',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-05 18:53:05.087928',NULL);
INSERT INTO `shipping_outbox` VALUES (7,0x01A2E732A2A77474967DD5E80030AF3D,'sms','2','{}','c',NULL,'2027-01-05 18:53:05.064299',0,NULL,NULL,NULL,NULL,'hare:dispatched',NULL,0,0,'2027-01-05 18:53:05.087928',NULL);
INSERT INTO `shipping_outbox` VALUES (8,0x01A2E732A3E5731DB93F277B1E1DA2F6,'label','4','{}','d',NULL,'2027-01-05 18:53:05.384185',0,NULL,NULL,NULL,NULL,NULL,NULL,0,0,NULL,NULL);
/*!40000 ALTER TABLE `shipping_outbox` ENABLE KEYS */;
/*!40103 SET TIME_ZONE=@OLD_TIME_ZONE */;

/*!40101 SET SQL_MODE=@OLD_SQL_MODE */;
/*!40014 SET FOREIGN_KEY_CHECKS=@OLD_FOREIGN_KEY_CHECKS */;
/*!40014 SET UNIQUE_CHECKS=@OLD_UNIQUE_CHECKS */;
/*!40101 SET CHARACTER_SET_CLIENT=@OLD_CHARACTER_SET_CLIENT */;
/*!40101 SET CHARACTER_SET_RESULTS=@OLD_CHARACTER_SET_RESULTS */;
/*!40101 SET COLLATION_CONNECTION=@OLD_COLLATION_CONNECTION */;
/*!40111 SET SQL_NOTES=@OLD_SQL_NOTES */;

