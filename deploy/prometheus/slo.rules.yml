# Are promises kept? The objectives of `dronedispatch slo` as far as metrics can tell (docs/operations/slo.md), with an error budget
# over 30 days and alerts on how fast it burns.
#
# Each alert looks at two windows: the long one says that it matters, the short one that it has not stopped. The
# factors are those of the Google SRE Workbook (chapter 5): 14.4 spends 2 % of the budget in an hour, 6 spends 5 % in six hours,
# 3 spends 10 % in a day, 1 spends 10 % in three days.
groups:
  - name: slo_budgets
    rules:
      # 99 of 100 requests are answered below 500.
      - record: slo:error_budget:ratio
        expr: vector(0.01)
        labels: { slo: "answered" }
      # 99 of 100 answers begin within a second.
      - record: slo:error_budget:ratio
        expr: vector(0.01)
        labels: { slo: "within 1 s" }
      # 95 of 100 orders get a drone within 40 s.
      - record: slo:error_budget:ratio
        expr: vector(0.05)
        labels: { slo: "assigned in 40 s" }
      # 95 of 100 orders are delivered within 180 s.
      - record: slo:error_budget:ratio
        expr: vector(0.05)
        labels: { slo: "delivered in 180 s" }

  - name: slo_errors_5m
    rules:
      - record: slo:error_ratio:rate5m
        expr: |-
          sum(rate(lb_requests_total{class="5xx"}[5m]))
          / (sum(rate(lb_requests_total[5m])) > 0)
        labels: { slo: "answered" }
      - record: slo:error_ratio:rate5m
        expr: |-
          1 - sum(rate(lb_upstream_seconds_bucket{le=~"1|1.0"}[5m]))
          / (sum(rate(lb_upstream_seconds_count[5m])) > 0)
        labels: { slo: "within 1 s" }
      - record: slo:error_ratio:rate5m
        expr: |-
          1 - sum(rate(dispatcher_assign_seconds_bucket{le=~"40|40.0"}[5m]))
          / (sum(rate(dispatcher_assign_seconds_count[5m])) > 0)
        labels: { slo: "assigned in 40 s" }
      - record: slo:error_ratio:rate5m
        expr: |-
          1 - sum(rate(dispatcher_deliver_seconds_bucket{le=~"180|180.0"}[5m]))
          / (sum(rate(dispatcher_deliver_seconds_count[5m])) > 0)
        labels: { slo: "delivered in 180 s" }

  - name: slo_errors_30m
    rules:
      - record: slo:error_ratio:rate30m
        expr: |-
          sum(rate(lb_requests_total{class="5xx"}[30m]))
          / (sum(rate(lb_requests_total[30m])) > 0)
        labels: { slo: "answered" }
      - record: slo:error_ratio:rate30m
        expr: |-
          1 - sum(rate(lb_upstream_seconds_bucket{le=~"1|1.0"}[30m]))
          / (sum(rate(lb_upstream_seconds_count[30m])) > 0)
        labels: { slo: "within 1 s" }
      - record: slo:error_ratio:rate30m
        expr: |-
          1 - sum(rate(dispatcher_assign_seconds_bucket{le=~"40|40.0"}[30m]))
          / (sum(rate(dispatcher_assign_seconds_count[30m])) > 0)
        labels: { slo: "assigned in 40 s" }
      - record: slo:error_ratio:rate30m
        expr: |-
          1 - sum(rate(dispatcher_deliver_seconds_bucket{le=~"180|180.0"}[30m]))
          / (sum(rate(dispatcher_deliver_seconds_count[30m])) > 0)
        labels: { slo: "delivered in 180 s" }

  - name: slo_errors_1h
    rules:
      - record: slo:error_ratio:rate1h
        expr: |-
          sum(rate(lb_requests_total{class="5xx"}[1h]))
          / (sum(rate(lb_requests_total[1h])) > 0)
        labels: { slo: "answered" }
      - record: slo:error_ratio:rate1h
        expr: |-
          1 - sum(rate(lb_upstream_seconds_bucket{le=~"1|1.0"}[1h]))
          / (sum(rate(lb_upstream_seconds_count[1h])) > 0)
        labels: { slo: "within 1 s" }
      - record: slo:error_ratio:rate1h
        expr: |-
          1 - sum(rate(dispatcher_assign_seconds_bucket{le=~"40|40.0"}[1h]))
          / (sum(rate(dispatcher_assign_seconds_count[1h])) > 0)
        labels: { slo: "assigned in 40 s" }
      - record: slo:error_ratio:rate1h
        expr: |-
          1 - sum(rate(dispatcher_deliver_seconds_bucket{le=~"180|180.0"}[1h]))
          / (sum(rate(dispatcher_deliver_seconds_count[1h])) > 0)
        labels: { slo: "delivered in 180 s" }

  - name: slo_errors_2h
    rules:
      - record: slo:error_ratio:rate2h
        expr: |-
          sum(rate(lb_requests_total{class="5xx"}[2h]))
          / (sum(rate(lb_requests_total[2h])) > 0)
        labels: { slo: "answered" }
      - record: slo:error_ratio:rate2h
        expr: |-
          1 - sum(rate(lb_upstream_seconds_bucket{le=~"1|1.0"}[2h]))
          / (sum(rate(lb_upstream_seconds_count[2h])) > 0)
        labels: { slo: "within 1 s" }
      - record: slo:error_ratio:rate2h
        expr: |-
          1 - sum(rate(dispatcher_assign_seconds_bucket{le=~"40|40.0"}[2h]))
          / (sum(rate(dispatcher_assign_seconds_count[2h])) > 0)
        labels: { slo: "assigned in 40 s" }
      - record: slo:error_ratio:rate2h
        expr: |-
          1 - sum(rate(dispatcher_deliver_seconds_bucket{le=~"180|180.0"}[2h]))
          / (sum(rate(dispatcher_deliver_seconds_count[2h])) > 0)
        labels: { slo: "delivered in 180 s" }

  - name: slo_errors_6h
    rules:
      - record: slo:error_ratio:rate6h
        expr: |-
          sum(rate(lb_requests_total{class="5xx"}[6h]))
          / (sum(rate(lb_requests_total[6h])) > 0)
        labels: { slo: "answered" }
      - record: slo:error_ratio:rate6h
        expr: |-
          1 - sum(rate(lb_upstream_seconds_bucket{le=~"1|1.0"}[6h]))
          / (sum(rate(lb_upstream_seconds_count[6h])) > 0)
        labels: { slo: "within 1 s" }
      - record: slo:error_ratio:rate6h
        expr: |-
          1 - sum(rate(dispatcher_assign_seconds_bucket{le=~"40|40.0"}[6h]))
          / (sum(rate(dispatcher_assign_seconds_count[6h])) > 0)
        labels: { slo: "assigned in 40 s" }
      - record: slo:error_ratio:rate6h
        expr: |-
          1 - sum(rate(dispatcher_deliver_seconds_bucket{le=~"180|180.0"}[6h]))
          / (sum(rate(dispatcher_deliver_seconds_count[6h])) > 0)
        labels: { slo: "delivered in 180 s" }

  - name: slo_errors_1d
    rules:
      - record: slo:error_ratio:rate1d
        expr: |-
          sum(rate(lb_requests_total{class="5xx"}[1d]))
          / (sum(rate(lb_requests_total[1d])) > 0)
        labels: { slo: "answered" }
      - record: slo:error_ratio:rate1d
        expr: |-
          1 - sum(rate(lb_upstream_seconds_bucket{le=~"1|1.0"}[1d]))
          / (sum(rate(lb_upstream_seconds_count[1d])) > 0)
        labels: { slo: "within 1 s" }
      - record: slo:error_ratio:rate1d
        expr: |-
          1 - sum(rate(dispatcher_assign_seconds_bucket{le=~"40|40.0"}[1d]))
          / (sum(rate(dispatcher_assign_seconds_count[1d])) > 0)
        labels: { slo: "assigned in 40 s" }
      - record: slo:error_ratio:rate1d
        expr: |-
          1 - sum(rate(dispatcher_deliver_seconds_bucket{le=~"180|180.0"}[1d]))
          / (sum(rate(dispatcher_deliver_seconds_count[1d])) > 0)
        labels: { slo: "delivered in 180 s" }

  - name: slo_errors_3d
    rules:
      - record: slo:error_ratio:rate3d
        expr: |-
          sum(rate(lb_requests_total{class="5xx"}[3d]))
          / (sum(rate(lb_requests_total[3d])) > 0)
        labels: { slo: "answered" }
      - record: slo:error_ratio:rate3d
        expr: |-
          1 - sum(rate(lb_upstream_seconds_bucket{le=~"1|1.0"}[3d]))
          / (sum(rate(lb_upstream_seconds_count[3d])) > 0)
        labels: { slo: "within 1 s" }
      - record: slo:error_ratio:rate3d
        expr: |-
          1 - sum(rate(dispatcher_assign_seconds_bucket{le=~"40|40.0"}[3d]))
          / (sum(rate(dispatcher_assign_seconds_count[3d])) > 0)
        labels: { slo: "assigned in 40 s" }
      - record: slo:error_ratio:rate3d
        expr: |-
          1 - sum(rate(dispatcher_deliver_seconds_bucket{le=~"180|180.0"}[3d]))
          / (sum(rate(dispatcher_deliver_seconds_count[3d])) > 0)
        labels: { slo: "delivered in 180 s" }

  - name: slo_alerts
    rules:
      - alert: ErrorBudgetBurnsVeryFast
        expr: |-
          slo:error_ratio:rate1h > on (slo) 14.4 * slo:error_budget:ratio
          and on (slo)
          slo:error_ratio:rate5m > on (slo) 14.4 * slo:error_budget:ratio
        labels: { severity: page }
        annotations:
          summary: 'the promise "{{ $labels.slo }}" is in danger'
          description: "{{ $value | humanizePercentage }} were bad in the last 1h: 2 % of a month's budget in an hour. `dronedispatch slo` and `dronedispatch doctor` tell more."
      - alert: ErrorBudgetBurnsFast
        expr: |-
          slo:error_ratio:rate6h > on (slo) 6 * slo:error_budget:ratio
          and on (slo)
          slo:error_ratio:rate30m > on (slo) 6 * slo:error_budget:ratio
        labels: { severity: page }
        annotations:
          summary: 'the promise "{{ $labels.slo }}" is in danger'
          description: "{{ $value | humanizePercentage }} were bad in the last 6h: 5 % of a month's budget in six hours. `dronedispatch slo` and `dronedispatch doctor` tell more."
      - alert: ErrorBudgetBurns
        expr: |-
          slo:error_ratio:rate1d > on (slo) 3 * slo:error_budget:ratio
          and on (slo)
          slo:error_ratio:rate2h > on (slo) 3 * slo:error_budget:ratio
        labels: { severity: ticket }
        annotations:
          summary: 'the promise "{{ $labels.slo }}" is in danger'
          description: "{{ $value | humanizePercentage }} were bad in the last 1d: 10 % of a month's budget in a day. `dronedispatch slo` and `dronedispatch doctor` tell more."
      - alert: ErrorBudgetBurnsSlowly
        expr: |-
          slo:error_ratio:rate3d > on (slo) 1 * slo:error_budget:ratio
          and on (slo)
          slo:error_ratio:rate6h > on (slo) 1 * slo:error_budget:ratio
        labels: { severity: ticket }
        annotations:
          summary: 'the promise "{{ $labels.slo }}" is in danger'
          description: "{{ $value | humanizePercentage }} were bad in the last 3d: 10 % of a month's budget in three days. `dronedispatch slo` and `dronedispatch doctor` tell more."
