# Rules for the example shop (docs/tutorial/shop.md). Its operator's page shows the series that begin with
# shop:, and all alerts. The windows are short, because the shop is scraped every second.
groups:
  - name: shop
    interval: 1s
    rules:
      - record: shop:orders_per_second
        expr: sum(rate(shop_orders_total[10s]))
      - record: shop:requests_per_second
        expr: sum(rate(shop_requests_total[10s]))
      # The balancer repeats these requests, so customers see far fewer errors.
      - record: shop:error_ratio
        expr: (sum(rate(shop_requests_total{status=~"5.."}[10s])) or vector(0)) / clamp_min(shop:requests_per_second, 0.001)
      # 0: down, 1: follower, 2: leader.
      - record: shop:member_state
        expr: etcd_server_is_leader + 1 or up{job=~".*keel.*"}
      - alert: ShopServiceHasNoSpare
        expr: min by (of) (shop_instances) == 1
        labels:
          severity: warning
        annotations:
          summary: >-
            Only one instance of the {{ $labels.of }} service runs. Read the last lines of the
            other one's log, and start it again.
      - alert: ShopServiceDown
        expr: min by (of) (shop_instances) == 0
        for: 3s
        labels:
          severity: critical
        annotations:
          summary: No instance of the {{ $labels.of }} service runs. Start one.
      - alert: ShopAgentDown
        expr: absent(shop_instances)
        for: 15s
        labels:
          severity: warning
        annotations:
          summary: The agent does not run, so the balancer's server list gets old. Start it again.
      - alert: ShopErrors
        expr: shop:error_ratio > 0.01
        for: 15s
        labels:
          severity: critical
        annotations:
          summary: >-
            {{ $value | humanizePercentage }} of the shop's requests fail. Run keelctl doctor, and
            search the services' logs for "error".
      - alert: ShopDeadLetters
        expr: max by (queue) (shop_dead_letters) > 0
        labels:
          severity: warning
        annotations:
          summary: >-
            Tasks of the {{ $labels.queue }} queue have failed too often. The operator's page shows
            why, and starts them again.
