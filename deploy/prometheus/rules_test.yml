# promtool test rules deploy/prometheus/rules_test.yml
rule_files: [slo.rules.yml, system.rules.yml]
evaluation_interval: 1m
# Else alerts would see this or the last minute's ratios, as it happens.
group_eval_order:
  [slo_budgets, slo_errors_5m, slo_errors_30m, slo_errors_1h, slo_errors_2h, slo_errors_6h, slo_errors_1d, slo_errors_3d, slo_alerts, system]

tests:
  # Of 100 requests a minute none is bad for two hours; then half of them are.
  - interval: 1m
    input_series:
      - series: 'lb_requests_total{class="2xx"}'
        values: "0+100x120 12050+50x60"
      - series: 'lb_requests_total{class="5xx"}'
        values: "0+0x120 50+50x60"
    alert_rule_test:
      - { eval_time: 120m, alertname: ErrorBudgetBurnsVeryFast, exp_alerts: [] }
      # 10 bad minutes of 60: 8 % of an hour are bad, less than 14.4 times the budget of 1 %.
      - { eval_time: 131m, alertname: ErrorBudgetBurnsVeryFast, exp_alerts: [] }
      # 20 of 60: 17 %, and it goes on.
      - eval_time: 141m
        alertname: ErrorBudgetBurnsVeryFast
        exp_alerts:
          - exp_labels: { slo: answered, severity: page }
            exp_annotations:
              summary: 'the promise "answered" is in danger'
              description: "17.5% were bad in the last 1h: 2 % of a month's budget in an hour. `dronedispatch slo` and `dronedispatch doctor` tell more."
    promql_expr_test:
      - expr: slo:error_ratio:rate5m{slo="answered"}
        eval_time: 141m
        exp_samples: [{ labels: 'slo:error_ratio:rate5m{slo="answered"}', value: 0.5 }]
      - expr: slo:error_budget:ratio
        eval_time: 1m
        exp_samples:
          - { labels: 'slo:error_budget:ratio{slo="answered"}', value: 0.01 }
          - { labels: 'slo:error_budget:ratio{slo="within 1 s"}', value: 0.01 }
          - { labels: 'slo:error_budget:ratio{slo="assigned in 40 s"}', value: 0.05 }
          - { labels: 'slo:error_budget:ratio{slo="delivered in 180 s"}', value: 0.05 }

  # A storm that is over alerts nobody any more: the short window has forgotten it.
  - interval: 1m
    input_series:
      - series: 'lb_requests_total{class="2xx"}'
        values: "0+100x60 6000+0x20 6000+100x20"
      - series: 'lb_requests_total{class="5xx"}'
        values: "0+0x60 100+100x20 2100+0x20"
    alert_rule_test:
      - { eval_time: 90m, alertname: ErrorBudgetBurnsVeryFast, exp_alerts: [] }

  # A fifth of the orders is delivered late, in all windows: four times the budget.
  - interval: 1m
    input_series:
      - series: 'dispatcher_deliver_seconds_bucket{le="180.0"}'
        values: "0+8x400"
      - series: dispatcher_deliver_seconds_count
        values: "0+10x400"
    promql_expr_test:
      - expr: slo:error_ratio:rate1h{slo="delivered in 180 s"} > bool 0.19
        eval_time: 300m
        exp_samples: [{ labels: '{slo="delivered in 180 s"}', value: 1 }]

  # One node away is a ticket after a minute, two are a page at once.
  - interval: 15s
    input_series:
      - series: 'kvfront_node_suspected{node="kvstore_a"}'
        values: "0x3 1x20"
      - series: 'kvfront_node_suspected{node="kvstore_b"}'
        values: "0x12 1x11"
    alert_rule_test:
      - { eval_time: 1m, alertname: NodeSuspected, exp_alerts: [] }
      - eval_time: 3m
        alertname: NodeSuspected
        exp_alerts:
          - exp_labels: { node: kvstore_a, severity: ticket }
            exp_annotations:
              summary: kvfront suspects the node kvstore_a
              description: "Nothing is lost while it is the only one: start it, or replace it (docs/kv/ring.md)."
      - { eval_time: 3m, alertname: TwoNodesSuspected, exp_alerts: [] }
      - eval_time: 5m
        alertname: TwoNodesSuspected
        exp_alerts:
          - exp_labels: { severity: page }
            exp_annotations:
              summary: 2 nodes of the KV are away
              description: "Some keys have no quorum: orders are answered with 503. Start them; `dronedispatch ring status` names them."

  # Two nodes away are no page while they are joining, nor with three copies.
  - interval: 1m
    input_series:
      - { series: 'kvfront_node_suspected{node="d"}', values: "1x15" }
      - { series: 'kvfront_node_suspected{node="e"}', values: "1x15" }
      - { series: 'kvfront_node_joining{node="d"}', values: "1x4 0x10" }
      - { series: 'kvfront_node_joining{node="e"}', values: "1x4 0x10" }
      - { series: kvfront_ring_may_be_missing, values: "1x4 2x4 1x5" }
    alert_rule_test:
      - { eval_time: 4m, alertname: TwoNodesSuspected, exp_alerts: [] }
      - { eval_time: 9m, alertname: TwoNodesSuspected, exp_alerts: [] }
    promql_expr_test:
      - expr: count(ALERTS{alertname="TwoNodesSuspected",alertstate="firing"})
        eval_time: 14m
        exp_samples: [{ value: 1 }]

  # Five nodes in three availability zones, with another fault every five minutes.
  - interval: 1m
    input_series:
      - { series: 'kvfront_node_zone{instance="f1",node="a",zone="east"}', values: "1x24" }
      - { series: 'kvfront_node_zone{instance="f1",node="d",zone="east"}', values: "1x24" }
      - { series: 'kvfront_node_zone{instance="f1",node="b",zone="west"}', values: "1x24" }
      - { series: 'kvfront_node_zone{instance="f1",node="e",zone="west"}', values: "1x24" }
      - { series: 'kvfront_node_zone{instance="f1",node="c",zone="north"}', values: "1x24" }
      - { series: 'kvfront_node_suspected{instance="f1",node="a"}', values: "1x19 0x4" }
      - { series: 'kvfront_node_suspected{instance="f1",node="d"}', values: "0x4 1x9 0x9" }
      - { series: 'kvfront_node_suspected{instance="f1",node="b"}', values: "0x9 1x9 0x4" }
      - { series: 'kvfront_node_suspected{instance="f1",node="e"}', values: "0x24" }
      - { series: 'kvfront_node_suspected{instance="f1",node="c"}', values: "0x19 1x4" }
      - { series: 'kvfront_ring_quorum_share{instance="f1"}', values: "1x9 0.6x4 0.8x4 1x4" }
    promql_expr_test:
      # A part of a zone.
      - expr: &firing count by (alertname, node, zone) (ALERTS{alertstate="firing",alertname=~".*(Node|Zone|Hints).*"})
        eval_time: 4m
        exp_samples:
          - { labels: '{alertname="NodeSuspected",node="a"}', value: 1 }
      # A whole zone.
      - expr: *firing
        eval_time: 9m
        exp_samples:
          - { labels: '{alertname="AvailabilityZoneDown",zone="east"}', value: 1 }
      # A zone and a node.
      - expr: *firing
        eval_time: 14m
        exp_samples:
          - { labels: '{alertname="AvailabilityZoneDown",zone="east"}', value: 1 }
          - { labels: '{alertname="NodeSuspected",node="b"}', value: 1 }
          - { labels: '{alertname="TwoNodesSuspected"}', value: 1 }
      # A node in each of two zones.
      - expr: *firing
        eval_time: 19m
        exp_samples:
          - { labels: '{alertname="NodeSuspected",node="a"}', value: 1 }
          - { labels: '{alertname="NodeSuspected",node="b"}', value: 1 }
          - { labels: '{alertname="TwoNodesSuspected"}', value: 1 }
      # A zone of one node.
      - expr: *firing
        eval_time: 24m
        exp_samples:
          - { labels: '{alertname="NodeSuspected",node="c"}', value: 1 }
    alert_rule_test:
      - eval_time: 9m
        alertname: AvailabilityZoneDown
        exp_alerts:
          - exp_labels: { zone: east, severity: ticket }
            exp_annotations:
              summary: kvfront suspects all 2 nodes of the availability zone east
              description: 'Nothing is lost while the other zones are up, but tombstones and hints pile up: start its nodes, or replace them (docs/kv/ring.md, "Availability zones").'

  # East is cut off with the kvfront f2, which still knows the removed node x. The new node g joins east.
  - interval: 1m
    input_series:
      - { series: 'kvfront_node_zone{instance="f1",node="a",zone="east"}', values: "1x49" }
      - { series: 'kvfront_node_zone{instance="f1",node="d",zone="east"}', values: "1x49" }
      - { series: 'kvfront_node_zone{instance="f1",node="g",zone="east"}', values: "1x49" }
      - { series: 'kvfront_node_zone{instance="f1",node="b",zone="west"}', values: "1x49" }
      - { series: 'kvfront_node_zone{instance="f1",node="e",zone="west"}', values: "1x49" }
      - { series: 'kvfront_node_zone{instance="f2",node="x",zone="east"}', values: "1x49" }
      - { series: 'kvfront_node_joining{instance="f1",node="g"}', values: "1x49" }
      - { series: 'kvfront_node_suspected{instance="f1",node="a"}', values: "1x49" }
      - { series: 'kvfront_node_suspected{instance="f1",node="d"}', values: "1x49" }
      - { series: 'kvfront_node_suspected{instance="f1",node="g"}', values: "0x49" }
      - { series: 'kvfront_node_suspected{instance="f1",node="b"}', values: "0x49" }
      - { series: 'kvfront_node_suspected{instance="f1",node="e"}', values: "0x49" }
      - { series: 'kvfront_node_suspected{instance="f2",node="a"}', values: "0x49" }
      - { series: 'kvfront_node_suspected{instance="f2",node="d"}', values: "0x49" }
      - { series: 'kvfront_node_suspected{instance="f2",node="x"}', values: "0x49" }
      - { series: 'kvfront_node_suspected{instance="f2",node="b"}', values: "1x49" }
      - { series: 'kvfront_node_suspected{instance="f2",node="e"}', values: "1x49" }
      - { series: 'kvfront_node_voting{instance="f1",node="a"}', values: "0x49" }
      - { series: 'kvfront_node_voting{instance="f2",node="b"}', values: "0x49" }
      - { series: 'kvfront_node_voting{instance="f1",node="e"}', values: "0x49" }
      - { series: 'kvfront_hints_waiting{instance="f1",node="b"}', values: "9x49" }
      - { series: 'kvfront_ring_quorum_share{instance="f1"}', values: "1x44 0x4" }
      - { series: 'kvfront_ring_quorum_share{instance="f2"}', values: "0x39 0.7x4 0x4" }
    promql_expr_test:
      # Only e is known not to vote. Neither kvfront has reached the other side since its start.
      - expr: *firing
        eval_time: 39m
        exp_samples:
          - { labels: '{alertname="AvailabilityZoneDown",zone="east"}', value: 1 }
          - { labels: '{alertname="NodeNotVoting",node="e"}', value: 1 }
      # A kvfront that serves only some keys counts.
      - expr: count(ALERTS{alertname="TwoNodesSuspected",alertstate="firing"})
        eval_time: 44m
        exp_samples: [{ value: 1 }]
      # So do all, if none serves.
      - expr: count(ALERTS{alertname="TwoNodesSuspected",alertstate="firing"})
        eval_time: 49m
        exp_samples: [{ value: 1 }]

  # Without zones, one kvfront's view pages although another serves: first one's without that series, then one's without a quorum.
  - interval: 1m
    input_series:
      - { series: 'kvfront_node_suspected{instance="f1",node="a"}', values: "0x14" }
      - { series: 'kvfront_node_suspected{instance="f1",node="b"}', values: "0x14" }
      - { series: 'kvfront_ring_quorum_share{instance="f1"}', values: "1x14" }
      - { series: 'kvfront_node_suspected{instance="f0",node="a"}', values: "1x4 0x9" }
      - { series: 'kvfront_node_suspected{instance="f0",node="b"}', values: "1x4 0x9" }
      - { series: 'kvfront_node_suspected{instance="f2",node="a"}', values: "0x9 1x4" }
      - { series: 'kvfront_node_suspected{instance="f2",node="b"}', values: "0x9 1x4" }
      - { series: 'kvfront_ring_quorum_share{instance="f2"}', values: "1x9 0x4" }
    promql_expr_test:
      - expr: *firing
        eval_time: 4m
        exp_samples:
          - { labels: '{alertname="NodeSuspected",node="a"}', value: 1 }
          - { labels: '{alertname="NodeSuspected",node="b"}', value: 1 }
          - { labels: '{alertname="TwoNodesSuspected"}', value: 1 }
      - expr: *firing
        eval_time: 9m
        exp_samples: []
      - expr: *firing
        eval_time: 14m
        exp_samples:
          - { labels: '{alertname="NodeSuspected",node="a"}', value: 1 }
          - { labels: '{alertname="NodeSuspected",node="b"}', value: 1 }
          - { labels: '{alertname="TwoNodesSuspected"}', value: 1 }

  # A change begins at 20 min, copies until 50 min, stands still, and is abandoned at 80 min. Hints wait all the time.
  - interval: 1m
    input_series:
      - { series: kvfront_ring_changing, values: "0x19 1x59 0x20" }
      - { series: kvfront_ring_keys_left, values: "0x19 9000-100x30 6000x28 0x20" }
      - { series: 'kvfront_hints_waiting{node="a"}', values: "0x19 5x80" }
      - { series: 'kvfront_node_suspected{node="a"}', values: "0x100" }
    alert_rule_test:
      - { eval_time: 19m, alertname: RingChangeStuck, exp_alerts: [] }
      - { eval_time: 28m, alertname: RingChangeStuck, exp_alerts: [] }
      - { eval_time: 50m, alertname: RingChangeStuck, exp_alerts: [] }
      - eval_time: 66m
        alertname: RingChangeStuck
        exp_alerts:
          - exp_labels: { severity: ticket }
            exp_annotations:
              summary: a change of the ring does not advance
              description: "`dronedispatch ring status` says what it waits for. Mend that, or run `dronedispatch ring abandon`."
      - { eval_time: 81m, alertname: RingChangeStuck, exp_alerts: [] }
      - { eval_time: 79m, alertname: HintsDoNotGoHome, exp_alerts: [] }
    promql_expr_test:
      - expr: count(ALERTS{alertname="HintsDoNotGoHome",alertstate="firing"})
        eval_time: 90m
        exp_samples: [{ value: 1 }]

  # A service that is found by name vanishes when it is stopped; the others are there.
  - interval: 15s
    input_series:
      - { series: 'up{job="kvstore",instance="kvstore_a:9000"}', values: "1x40" }
      - { series: 'up{job="kvfront",instance="10.0.0.5:9000"}', values: "1x8 stale" }
      - { series: 'up{job="gateway",instance="10.0.0.6:8000"}', values: "1x40" }
      - { series: 'up{job="lb",instance="lb:8080"}', values: "1x40" }
      - { series: 'up{job="dispatcher",instance="dispatcher:8100"}', values: "1x8 0x32" }
      - { series: 'up{job="drone",instance="drone:8200"}', values: "1x40" }
    alert_rule_test:
      - { eval_time: 2m, alertname: ServiceMissing, exp_alerts: [] }
      - eval_time: 5m
        alertname: ServiceMissing
        exp_alerts:
          - exp_labels: { job: kvfront, severity: page }
            exp_annotations:
              summary: there is no kvfront
              description: "It was stopped, or its name does not resolve: start it. `dronedispatch doctor` says what it takes down with it."
      - eval_time: 5m
        alertname: ServiceDown
        exp_alerts:
          - exp_labels: { job: dispatcher, instance: "dispatcher:8100", severity: page }
            exp_annotations:
              summary: dispatcher at dispatcher:8100 does not answer
              description: "`dronedispatch doctor` says what it takes down with it."
      - { eval_time: 5m, alertname: InstanceMissing, exp_alerts: [] }

  # Each service is missed.
  - interval: 1m
    input_series: []
    promql_expr_test:
      - expr: count(ALERTS{alertname="ServiceMissing",alertstate="firing"})
        eval_time: 3m
        exp_samples: [{ value: 6 }]

  # One gateway of three goes at 10 min, and comes back under another address at 20 min. One that is silent is ServiceDown's.
  - interval: 1m
    input_series:
      - { series: 'up{job="gateway",instance="10.0.0.6:8000"}', values: "1x140" }
      - { series: 'up{job="gateway",instance="10.0.0.7:8000"}', values: "1x140" }
      - { series: 'up{job="gateway",instance="10.0.0.8:8000"}', values: "1x10 stale" }
      - { series: 'up{job="gateway",instance="10.0.0.9:8000"}', values: "_x20 1x9 0x10 stale" }
    alert_rule_test:
      - { eval_time: 10m, alertname: InstanceMissing, exp_alerts: [] }
      - eval_time: 15m
        alertname: InstanceMissing
        exp_alerts:
          - exp_labels: { job: gateway, severity: ticket }
            exp_annotations:
              summary: "gateway: 1 fewer than within the last hour"
              description: "The others carry on. Start what was stopped; after scaling down on purpose this ends within the hour."
      - { eval_time: 25m, alertname: InstanceMissing, exp_alerts: [] }
      - { eval_time: 36m, alertname: InstanceMissing, exp_alerts: [] }
      - { eval_time: 100m, alertname: InstanceMissing, exp_alerts: [] }

  # Two gateways give one alert, and their counts are not added.
  - interval: 1m
    input_series:
      - { series: 'gateway_alerts{kind="fleet_silent",instance="a"}', values: "0 1 1 0 0" }
      - { series: 'gateway_alerts{kind="fleet_silent",instance="b"}', values: "0 1 1 0 0" }
      - { series: 'gateway_alerts{kind="drone_lost",instance="a"}', values: "0 2 2 0 0" }
      - { series: 'gateway_alerts{kind="drone_lost",instance="b"}', values: "0 2 2 0 0" }
      - { series: 'gateway_alerts{kind="parcel_lost",instance="a"}', values: "0 1 1 1 0" }
      - { series: 'gateway_alerts{kind="drone_stranded",instance="a"}', values: "0 1 1 0 0" }
      - { series: 'gateway_alerts{kind="order_late",instance="a"}', values: "0 1 1 0 0" }
      - { series: 'gateway_alerts{kind="drone_outside_area",instance="a"}', values: "0 1 1 0 0" }
      - { series: 'gateway_alerts{kind="mission_interrupted",instance="a"}', values: "0 1 1 0 0" }
      - { series: 'gateway_alerts{kind="city_unusable",instance="a"}', values: "0 1 1 0 0" }
    promql_expr_test:
      - expr: count(ALERTS{alertname=~"DroneOutsideArea|MissionInterrupted|OrderLate",alertstate="firing"})
        eval_time: 2m
        exp_samples: [{ labels: "{}", value: 3 }]
      - expr: count(ALERTS{alertname=~"FleetSilent|Drone.*|MissionInterrupted|ParcelLost|OrderLate|CityUnusable"})
        eval_time: 4m
        exp_samples: []
    alert_rule_test:
      - { eval_time: 0m, alertname: FleetSilent, exp_alerts: [] }
      - eval_time: 1m
        alertname: FleetSilent
        exp_alerts:
          - exp_labels: { severity: page }
            exp_annotations:
              summary: "no drone reports"
              description: "Check the radio link and the program that flies the drones."
      - eval_time: 1m
        alertname: DroneLost
        exp_alerts:
          - exp_labels: { severity: page }
            exp_annotations:
              summary: "lost drones: 2"
              description: "`dronedispatch alerts` names them. Take a drone out of service if it is switched off on purpose."
      - eval_time: 2m
        alertname: DroneStranded
        exp_alerts:
          - exp_labels: { severity: ticket }
            exp_annotations:
              summary: "drones whose batteries reach no charger: 1"
              description: "`dronedispatch alerts` names them. Somebody has to fetch them."
      - eval_time: 2m
        alertname: CityUnusable
        exp_alerts:
          - exp_labels: { severity: ticket }
            exp_annotations:
              summary: "the stored city cannot be used"
              description: "The last good one applies. `dronedispatch doctor` says what is wrong."
      - eval_time: 3m
        alertname: ParcelLost
        exp_alerts:
          - exp_labels: { severity: page }
            exp_annotations:
              summary: "lost parcels: 1"
              description: "`dronedispatch alerts` has their last positions. This lasts until they are acknowledged."

  # A drone crosses a zone between two evaluations.
  - interval: 5s
    input_series:
      - { series: 'gateway_alerts{kind="drone_in_no_fly_zone"}', values: "0 0 0 1 0x30" }
    alert_rule_test:
      - eval_time: 1m
        alertname: DroneInNoFlyZone
        exp_alerts:
          - exp_labels: { severity: page }
            exp_annotations:
              summary: "drones inside no-fly zones: 1"
              description: "`dronedispatch alerts` names drones and zones; after a short crossing, add `--ended`."
      - { eval_time: 2m, alertname: DroneInNoFlyZone, exp_alerts: [] }

  # Workflows fail at 1 % for an hour, and then at 50 %. Meanwhile the other troubles of the workflow service begin.
  - interval: 1m
    input_series:
      - { series: 'workflow_completed_total{status="completed"}', values: "0+99x90" }
      - { series: 'workflow_completed_total{status="failed"}', values: "0+1x60 159+99x29" }
      - { series: 'workflow_triggers_total{outcome="missed"}', values: "0x80 1x10" }
      - { series: "workflow_stuck", values: "0x70 1x20" }
      - { series: "workflow_jobs_late_seconds", values: "0x70 400x20" }
      - { series: "workflow_database_used_ratio", values: "0.5x70 0.95x20" }
    promql_expr_test:
      - { expr: 'count(ALERTS{alertname=~"Workflows.*|JobsLate|DatabaseNearlyFull"})', eval_time: 60m, exp_samples: [] }
      - expr: 'count by (alertname) (ALERTS{alertname=~"Workflows.*|JobsLate|DatabaseNearlyFull", alertstate="firing"})'
        eval_time: 85m
        exp_samples:
          - { labels: '{alertname="WorkflowsFail"}', value: 1 }
          - { labels: '{alertname="WorkflowsDoNotStart"}', value: 1 }
          - { labels: '{alertname="WorkflowsStandStill"}', value: 1 }
          - { labels: '{alertname="JobsLate"}', value: 1 }
          - { labels: '{alertname="DatabaseNearlyFull"}', value: 1 }

  # A disk runs low, fills up, and is freed.
  - interval: 1m
    input_series:
      - { series: "kvstore_disk_state", values: "0x4 1x4 2x4 0x4" }
      - { series: "kvstore_disk_free_bytes", values: "9e9x4 1e9x4 0x4 9e9x4" }
    promql_expr_test:
      - expr: 'count by (alertname) (ALERTS{alertname=~"Disk.*", alertstate="firing"})'
        eval_time: 8m
        exp_samples: [{ labels: '{alertname="DiskNearlyFull"}', value: 1 }]
      - expr: 'count by (alertname) (ALERTS{alertname=~"Disk.*", alertstate="firing"})'
        eval_time: 12m
        exp_samples: [{ labels: '{alertname="DiskFull"}', value: 1 }]
      - { expr: 'count(ALERTS{alertname=~"Disk.*"})', eval_time: 17m, exp_samples: [] }

  # So does a node's memory.
  - interval: 1m
    input_series:
      - { series: "kvstore_records", values: "66x4 67x4 100x4 50x4" }
      - { series: "kvstore_max_records", values: "100x19" }
    promql_expr_test:
      - { expr: 'count(ALERTS{alertname=~"Memory.*"})', eval_time: 4m, exp_samples: [] }
      - expr: 'count by (alertname) (ALERTS{alertname=~"Memory.*", alertstate="firing"})'
        eval_time: 8m
        exp_samples: [{ labels: '{alertname="MemoryNearlyFull"}', value: 1 }]
      - expr: 'count by (alertname) (ALERTS{alertname=~"Memory.*", alertstate="firing"})'
        eval_time: 12m
        exp_samples: [{ labels: '{alertname="MemoryFull"}', value: 1 }]
      - { expr: 'count(ALERTS{alertname=~"Memory.*"})', eval_time: 17m, exp_samples: [] }

  # A node starts with a damaged key, which is rescued. Later it finds more damage, and repairs it at once.
  - interval: 1m
    input_series:
      - { series: "kvstore_damage_found_total", values: "1x79 2x10" }
      - { series: "kvstore_damaged_keys", values: "1x19 0x70" }
      - { series: "kvfront_unrestorable_keys", values: "0x9 1x9 0x70" }
    promql_expr_test:
      - expr: 'count by (alertname) (ALERTS{alertname=~"Damage.*", alertstate="firing"})'
        eval_time: 2m
        exp_samples:
          - { labels: '{alertname="DamageFound"}', value: 1 }
      - expr: 'count by (alertname) (ALERTS{alertname=~"Damage.*", alertstate="firing"})'
        eval_time: 15m
        exp_samples:
          - { labels: '{alertname="DamageFound"}', value: 1 }
          - { labels: '{alertname="DamageNotRepaired"}', value: 1 }
          - { labels: '{alertname="DamageUnrestorable"}', value: 1 }
      - { expr: 'count(ALERTS{alertname=~"Damage.*"})', eval_time: 70m, exp_samples: [] }
      - expr: 'count by (alertname) (ALERTS{alertname=~"Damage.*", alertstate="firing"})'
        eval_time: 85m
        exp_samples:
          - { labels: '{alertname="DamageFound"}', value: 1 }

  # Certificates end in 2, 10 and 2 days, of which the first is not overdue. An issuer is down, and a log is not read.
  - interval: 1m
    input_series:
      - { series: 'gateway_certificate_expiry_timestamp_seconds{job="gateway", check="certificate expiry"}', values: "172800x20" }
      - { series: 'gateway_check_failing{job="gateway", check="certificate expiry"}', values: "0x20" }
      - { series: 'kvstore_certificate_expiry_timestamp_seconds{job="kvstore", check="certificate expiry"}', values: "864000x20" }
      - { series: 'kvstore_check_failing{job="kvstore", check="certificate expiry"}', values: "1x20" }
      - { series: 'lb_certificate_expiry_timestamp_seconds{job="lb", check="certificate expiry"}', values: "172800x20" }
      - { series: 'lb_check_failing{job="lb", check="certificate expiry"}', values: "1x20" }
      - { series: 'lb_check_failing{job="lb", check="jwt"}', values: "1x20" }
      - { series: 'lb_log_lines_dropped_total{job="lb"}', values: "0+5x20" }
    promql_expr_test:
      - expr: 'count by (alertname) (ALERTS{alertname=~"Certificate.*|CheckFailing|LogLinesDropped", alertstate="firing"})'
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="CertificateExpiresSoon"}', value: 2 }
          - { labels: '{alertname="CertificateAboutToExpire"}', value: 1 }
          - { labels: '{alertname="CheckFailing"}', value: 1 }
          - { labels: '{alertname="LogLinesDropped"}', value: 1 }
