# Run with `promtool test rules monitoring/alerts_test.yml`. Series have one sample per minute.
rule_files:
  - alerts.yml
evaluation_interval: 1m

tests:
  - name: only a relay that stays unhealthy fires
    interval: 1m
    input_series:
      - series: hare_outbox_healthy{job="shop", instance="a", outbox="orders"}
        values: 1 0 0 0 0 1
      - series: hare_outbox_healthy{job="shop", instance="b", outbox="orders"}
        values: 1 1 0 0 1 1
    alert_rule_test:
      - { alertname: HareOutboxRelayUnhealthy, eval_time: 2m, exp_alerts: [] }
      - alertname: HareOutboxRelayUnhealthy
        eval_time: 3m
        exp_alerts:
          - exp_labels: { severity: critical, job: shop, instance: a, outbox: orders }
            exp_annotations:
              summary: The relay for orders on a is unhealthy
              description: Check the database connection, the migrations and the relay's log.
      - { alertname: HareOutboxRelayUnhealthy, eval_time: 5m, exp_alerts: [] }

  - name: an outbox without relays fires, and one whose relay was replaced does not
    interval: 1m
    input_series:
      - series: hare_outbox_healthy{job="shop", instance="a", outbox="orders"}
        values: 1 1 stale
      - series: hare_outbox_healthy{job="billing", instance="old", outbox="orders"}
        values: 1 1 stale
      - series: hare_outbox_healthy{job="billing", instance="new", outbox="orders"}
        values: _x4 1x30
    alert_rule_test:
      - { alertname: HareOutboxRelayAbsent, eval_time: 6m, exp_alerts: [] }
      - alertname: HareOutboxRelayAbsent
        eval_time: 7m
        exp_alerts:
          - exp_labels: { severity: critical, job: shop, outbox: orders }
            exp_annotations:
              summary: No relay is running for orders
              description: Check that the relay's process is running and that Prometheus scrapes it.
      - { alertname: HareOutboxMetricsAbsent, eval_time: 30m, exp_alerts: [] }

  - name: missing metrics fire until a relay reports
    interval: 1m
    input_series:
      - series: hare_outbox_healthy{job="shop", instance="a", outbox="orders"}
        values: _x20 1
    alert_rule_test:
      - { alertname: HareOutboxMetricsAbsent, eval_time: 14m, exp_alerts: [] }
      - alertname: HareOutboxMetricsAbsent
        eval_time: 15m
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: No relay reports metrics
              description: Check the Cargo feature `metrics`, the exporter and the scrape targets.
      - { alertname: HareOutboxMetricsAbsent, eval_time: 20m, exp_alerts: [] }

  - name: lag fires once per receiver, and is not summed across relays
    interval: 1m
    input_series:
      - series: hare_outbox_receiver_lag_seconds{job="shop", instance="a", outbox="orders", receiver="mail"}
        values: 0+60x15
      - series: hare_outbox_receiver_lag_seconds{job="shop", instance="b", outbox="orders", receiver="mail"}
        values: 0+60x15
      - series: hare_outbox_receiver_lag_seconds{job="shop", instance="a", outbox="orders", receiver="search"}
        values: 200x15
      - series: hare_outbox_receiver_lag_seconds{job="shop", instance="b", outbox="orders", receiver="search"}
        values: 200x15
    alert_rule_test:
      - { alertname: HareOutboxDeliveryLagging, eval_time: 10m, exp_alerts: [] }
      - alertname: HareOutboxDeliveryLagging
        eval_time: 11m
        exp_alerts:
          - exp_labels: { severity: warning, job: shop, outbox: orders, receiver: mail }
            exp_annotations:
              summary: Delivery to mail is 11m 0s behind
              description: Run `hare-outbox status --by-topic --table orders`.

  - name: a long outage fires even if only one relay sees it, and a short one does not
    interval: 1m
    input_series:
      - series: hare_outbox_receiver_available{job="shop", instance="a", outbox="orders", receiver="mail"}
        values: 1 0x6 1
      - series: hare_outbox_receiver_available{job="shop", instance="b", outbox="orders", receiver="mail"}
        values: 1x8
      - series: hare_outbox_receiver_available{job="shop", instance="a", outbox="orders", receiver="search"}
        values: 1x3 0x4
    alert_rule_test:
      - { alertname: HareOutboxReceiverUnavailable, eval_time: 5m, exp_alerts: [] }
      - alertname: HareOutboxReceiverUnavailable
        eval_time: 6m
        exp_alerts:
          - exp_labels: { severity: warning, job: shop, outbox: orders, receiver: mail }
            exp_annotations:
              summary: The receiver mail is unavailable
              description: The log event `hare.receiver_unavailable` has the error.
      - { alertname: HareOutboxReceiverUnavailable, eval_time: 8m, exp_alerts: [] }

  - name: dead letters fire until they are removed
    interval: 1m
    input_series:
      - series: hare_outbox_dead_letters{job="shop", instance="a", outbox="orders"}
        values: 0 0 3 3 0
      - series: hare_outbox_dead_letters{job="shop", instance="b", outbox="orders"}
        values: 0 0 3 3 0
    alert_rule_test:
      - { alertname: HareOutboxDeadLetters, eval_time: 1m, exp_alerts: [] }
      - alertname: HareOutboxDeadLetters
        eval_time: 3m
        exp_alerts:
          - exp_labels: { severity: warning, job: shop, outbox: orders }
            exp_annotations:
              summary: "Dead letters in orders: 3"
              description: Run `hare-outbox dead list --table orders`.
      - { alertname: HareOutboxDeadLetters, eval_time: 4m, exp_alerts: [] }

  - name: repeated poll failures fire, and a single burst does not
    interval: 1m
    input_series:
      - series: hare_outbox_polls_failed_total{job="shop", instance="a", outbox="orders"}
        values: 0+1x15
      - series: hare_outbox_polls_failed_total{job="shop", instance="b", outbox="orders"}
        values: 0 20x14
    alert_rule_test:
      - { alertname: HareOutboxPollsFailing, eval_time: 10m, exp_alerts: [] }
      - alertname: HareOutboxPollsFailing
        eval_time: 11m
        exp_alerts:
          - exp_labels: { severity: warning, job: shop, instance: a, outbox: orders }
            exp_annotations:
              summary: Polls of orders keep failing on a
              description: The log event `hare.poll_failed` has the error.

  - name: the first lost lease fires, and a restart does not
    interval: 1m
    input_series:
      - series: hare_outbox_leases_lost_total{job="shop", instance="a", outbox="orders"}
        values: 0 0 0 1x20
      - series: hare_outbox_leases_lost_total{job="shop", instance="b", outbox="orders"}
        values: 5 5 0x20
    alert_rule_test:
      - { alertname: HareOutboxLeasesLost, eval_time: 2m, exp_alerts: [] }
      - alertname: HareOutboxLeasesLost
        eval_time: 3m
        exp_alerts:
          - exp_labels: { severity: warning, job: shop, instance: a, outbox: orders }
            exp_annotations:
              summary: The relay for orders on a lost leases
              description: Events may be delivered twice. Look for process stalls and a slow database.
      - { alertname: HareOutboxLeasesLost, eval_time: 20m, exp_alerts: [] }

  - name: a large and growing backlog fires, and a small, steady or draining one does not
    interval: 1m
    input_series:
      - series: hare_outbox_pending{job="shop", instance="a", outbox="orders"}
        values: 2000+100x35
      - series: hare_outbox_pending{job="shop", instance="a", outbox="small"}
        values: 0+10x35
      - series: hare_outbox_pending{job="shop", instance="a", outbox="steady"}
        values: 5000x35
      - series: hare_outbox_pending{job="shop", instance="a", outbox="draining"}
        values: 0 90000-1000x34
    alert_rule_test:
      - { alertname: HareOutboxBacklogGrowing, eval_time: 30m, exp_alerts: [] }
      - alertname: HareOutboxBacklogGrowing
        eval_time: 31m
        exp_alerts:
          - exp_labels: { severity: warning, job: shop, outbox: orders }
            exp_annotations:
              summary: The backlog of orders keeps growing
              description: Run `hare-outbox status --by-topic --table orders`.

  - name: an unserved subscription fires once until it is served, and a short gap does not
    interval: 1m
    input_series:
      - series: hare_outbox_subscription_unserved{job="shop", instance="a", outbox="orders", subscription="mail"}
        values: 0 1x6 0
      - series: hare_outbox_subscription_unserved{job="shop", instance="b", outbox="orders", subscription="mail"}
        values: _ 1x6 0
      - series: hare_outbox_subscription_unserved{job="shop", instance="a", outbox="orders", subscription="search"}
        values: 0x2 1x3 0x1
      - series: hare_outbox_subscription_unserved{job="shop", instance="a", outbox="orders", subscription="audit"}
        values: 0x8
    alert_rule_test:
      - { alertname: HareOutboxSubscriptionUnserved, eval_time: 5m, exp_alerts: [] }
      - alertname: HareOutboxSubscriptionUnserved
        eval_time: 6m
        exp_alerts:
          - exp_labels: { severity: warning, job: shop, outbox: orders, subscription: mail }
            exp_annotations:
              summary: No relay serves the subscription mail
              description: Start a relay for it, or run `hare-outbox subscriptions remove`.
      - { alertname: HareOutboxSubscriptionUnserved, eval_time: 8m, exp_alerts: [] }

  - name: a start that keeps failing fires once until it succeeds, and a single failure does not
    interval: 1m
    input_series:
      - series: hare_outbox_subscription_starts_failed_total{job="shop", instance="a", outbox="orders", subscription="search"}
        values: 1+1x4 5x15
      - series: hare_outbox_subscription_starts_failed_total{job="shop", instance="b", outbox="orders", subscription="search"}
        values: _x4 1+1x8 9x7
      - series: hare_outbox_subscription_starts_failed_total{job="shop", instance="a", outbox="orders", subscription="mail"}
        values: 1 2x19
    alert_rule_test:
      - { alertname: HareOutboxSubscriptionStartFailing, eval_time: 10m, exp_alerts: [] }
      - alertname: HareOutboxSubscriptionStartFailing
        eval_time: 11m
        exp_alerts:
          - exp_labels: { severity: warning, job: shop, outbox: orders, subscription: search }
            exp_annotations:
              summary: The subscription search keeps failing to start
              description: The log event `hare.subscription_start_failed` has the error.
      - { alertname: HareOutboxSubscriptionStartFailing, eval_time: 19m, exp_alerts: [] }

  - name: a relay whose subscriptions fail together fires once
    interval: 1m
    input_series:
      - series: hare_outbox_polls_failed_total{job="shop", instance="a", outbox="orders"}
        values: 0x15
      - series: hare_outbox_polls_failed_total{job="shop", instance="a", outbox="orders", subscription="mail"}
        values: 0+1x15
      - series: hare_outbox_polls_failed_total{job="shop", instance="a", outbox="orders", subscription="search"}
        values: 0+1x15
      - series: hare_outbox_leases_lost_total{job="shop", instance="a", outbox="orders"}
        values: 0x15
      - series: hare_outbox_leases_lost_total{job="shop", instance="a", outbox="orders", subscription="mail"}
        values: 0 1x14
      - series: hare_outbox_leases_lost_total{job="shop", instance="a", outbox="orders", subscription="search"}
        values: 0 2x14
    alert_rule_test:
      - alertname: HareOutboxPollsFailing
        eval_time: 11m
        exp_alerts:
          - exp_labels: { severity: warning, job: shop, instance: a, outbox: orders }
            exp_annotations:
              summary: Polls of orders keep failing on a
              description: The log event `hare.poll_failed` has the error.
      - alertname: HareOutboxLeasesLost
        eval_time: 2m
        exp_alerts:
          - exp_labels: { severity: warning, job: shop, instance: a, outbox: orders }
            exp_annotations:
              summary: The relay for orders on a lost leases
              description: Events may be delivered twice. Look for process stalls and a slow database.
