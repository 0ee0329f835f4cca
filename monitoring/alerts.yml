# Prometheus alert rules for hare-seaorm relays. Add this file to `rule_files`, and adjust the
# thresholds and severities to your service.
#
# The rules group by `job`, because the outboxes of different services often have the same name.
# Every relay of an outbox reports the same backlog, so those rules take the maximum.
# A subscription is also a `receiver`. Rules about a relay sum over the label `subscription`, so that
# one incident raises one alert.
groups:
  - name: hare-seaorm
    rules:
      - alert: HareOutboxRelayUnhealthy
        expr: hare_outbox_healthy == 0
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: The relay for {{ $labels.outbox }} on {{ $labels.instance }} is unhealthy
          description: Check the database connection, the migrations and the relay's log.

      # After you retire an outbox, this alert fires for one day. Silence it for that time.
      - alert: HareOutboxRelayAbsent
        expr: |
          group by (job, outbox) (last_over_time(hare_outbox_healthy[1d]))
          unless group by (job, outbox) (hare_outbox_healthy)
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: No relay is running for {{ $labels.outbox }}
          description: Check that the relay's process is running and that Prometheus scrapes it.

      # The rule above needs a relay that has reported before. This one does not.
      - alert: HareOutboxMetricsAbsent
        expr: absent(hare_outbox_healthy)
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: No relay reports metrics
          description: Check the Cargo feature `metrics`, the exporter and the scrape targets.

      - alert: HareOutboxDeliveryLagging
        expr: max by (job, outbox, receiver) (hare_outbox_receiver_lag_seconds) > 300
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Delivery to {{ $labels.receiver }} is {{ $value | humanizeDuration }} behind
          description: Run `hare-outbox status --by-topic --table {{ $labels.outbox }}`.

      # A relay only notices an outage when it sends, so one relay's report is enough.
      - alert: HareOutboxReceiverUnavailable
        expr: min by (job, outbox, receiver) (hare_outbox_receiver_available) == 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The receiver {{ $labels.receiver }} is unavailable
          description: The log event `hare.receiver_unavailable` has the error.

      # Only relays with subscriptions report this. If none is running, `HareOutboxRelayAbsent` fires.
      - alert: HareOutboxSubscriptionUnserved
        expr: max by (job, outbox, subscription) (hare_outbox_subscription_unserved) == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: No relay serves the subscription {{ $labels.subscription }}
          description: Start a relay for it, or run `hare-outbox subscriptions remove`.

      # Relays take turns at a start, so their failures are added up. A single one does not fire.
      - alert: HareOutboxSubscriptionStartFailing
        expr: |
          sum by (job, outbox, subscription)
            (increase(hare_outbox_subscription_starts_failed_total[5m])) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: The subscription {{ $labels.subscription }} keeps failing to start
          description: The log event `hare.subscription_start_failed` has the error.

      # The gauge includes the dead letters of all subscriptions.
      - alert: HareOutboxDeadLetters
        expr: max by (job, outbox) (hare_outbox_dead_letters) > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "Dead letters in {{ $labels.outbox }}: {{ $value }}"
          description: Run `hare-outbox dead list --table {{ $labels.outbox }}`.

      # `for` is longer than the range, so that a single failure does not fire the alert.
      - alert: HareOutboxPollsFailing
        expr: sum without (subscription) (increase(hare_outbox_polls_failed_total[5m])) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: Polls of {{ $labels.outbox }} keep failing on {{ $labels.instance }}
          description: The log event `hare.poll_failed` has the error.

      - alert: HareOutboxLeasesLost
        expr: sum without (subscription) (increase(hare_outbox_leases_lost_total[15m])) > 0
        labels:
          severity: warning
        annotations:
          summary: The relay for {{ $labels.outbox }} on {{ $labels.instance }} lost leases
          description: Events may be delivered twice. Look for process stalls and a slow database.

      - alert: HareOutboxBacklogGrowing
        expr: |
          max by (job, outbox) (hare_outbox_pending > 1000 and deriv(hare_outbox_pending[10m]) > 0)
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: The backlog of {{ $labels.outbox }} keeps growing
          description: Run `hare-outbox status --by-topic --table {{ $labels.outbox }}`.
