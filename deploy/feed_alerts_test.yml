# Tests of the feed's alerts, in the form of alerts_test.yml.
rule_files:
  - feed_alerts.yml
evaluation_interval: 30s
tests:
  - name: KeelFeedBehind
    interval: 1m
    input_series:
      - series: 'keel_feed_lag_seconds{job="bad-feed", instance="bad"}'
        values: 0+60x30
      # This feed ends after each start, so every second scrape fails.
      - series: 'keel_feed_lag_seconds{job="restarting-feed", instance="bad"}'
        values: 600 stale 600 stale 600 stale 600 stale 600 stale 600 stale
      # A short delay is no reason for an alert, and neither is a second feed that waits.
      - series: 'keel_feed_lag_seconds{job="good-feed", instance="good"}'
        values: 0x7 70 130 190 0x20
      - series: 'keel_feed_lag_seconds{job="good-feed", instance="waiting"}'
        values: 0+60x30
    alert_rule_test:
      - eval_time: 10m30s
        alertname: KeelFeedBehind
        exp_alerts:
          - exp_labels:
              severity: warning
              job: bad-feed
            exp_annotations:
              summary: >-
                The reports of bad-feed are more than 6m 0s old. If keel_feed_copying is 1, wait for
                the copy. Otherwise the feed's log says which side fails.
          - exp_labels:
              severity: warning
              job: restarting-feed
            exp_annotations:
              summary: >-
                The reports of restarting-feed are more than 10m 0s old. If keel_feed_copying is 1,
                wait for the copy. Otherwise the feed's log says which side fails.
  - name: KeelFeedAbsent
    interval: 1m
    input_series:
      - series: 'up{job="bad-feed", instance="bad"}'
        values: 1x3 0x16 stale
      - series: 'keel_feed_lag_seconds{job="bad-feed", instance="bad"}'
        values: 0x3 stale
      - series: 'up{job="good-feed", instance="good"}'
        values: 1x20 stale
      - series: 'keel_feed_lag_seconds{job="good-feed", instance="good"}'
        values: 0x20 stale
      - series: 'up{job="good-feed", instance="second"}'
        values: 0x20 stale
    alert_rule_test:
      - eval_time: 3m
        alertname: KeelFeedAbsent
      - eval_time: 10m
        alertname: KeelFeedAbsent
        exp_alerts:
          - exp_labels:
              severity: warning
              job: bad-feed
            exp_annotations:
              summary: >-
                bad-feed reports no lag, so the reports may be getting old. Read its log (journalctl
                -u 'keel-feed@*'). After a restore, it waits for --accept-cluster.
      # Prometheus has forgotten all feeds, as it does with deleted pods.
      - eval_time: 25m
        alertname: KeelFeedAbsent
        exp_alerts:
          - exp_labels:
              severity: warning
            exp_annotations:
              summary: >-
                The feed reports no lag, so the reports may be getting old. Read its log (journalctl
                -u 'keel-feed@*'). After a restore, it waits for --accept-cluster.
