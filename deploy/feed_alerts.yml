# Alerts for `keelctl feed`. Load them only where a feed should run, because one fires if there is none.
# Each SQL schema needs a job of its own, whose name contains "feed", but not "keel", which alerts.yml
# takes for a cluster. A second feed into the same schema belongs to the same job. promtool tests the
# alerts with feed_alerts_test.yml.
groups:
  - name: keel-feed
    rules:
      # Unlike a long `for`, the window is not reset by the gaps of a feed that restarts again and again.
      - alert: KeelFeedBehind
        expr: min by (job) (min_over_time(keel_feed_lag_seconds[5m])) > 60
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: >-
            The reports of {{ $labels.job }} are more than {{ $value | humanizeDuration }} old. If
            keel_feed_copying is 1, wait for the copy. Otherwise the feed's log says which side fails.
      # The first part names the job that has lost the metric. The second part fires if no job is left.
      - alert: KeelFeedAbsent
        expr: >-
          (count by (job) (up{job=~".*feed.*"}) unless count by (job) (keel_feed_lag_seconds))
          or on () absent(keel_feed_lag_seconds)
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: >-
            {{ or $labels.job "The feed" }} reports no lag, so the reports may be getting old. Read
            its log (journalctl -u 'keel-feed@*'). After a restore, it waits for --accept-cluster.
