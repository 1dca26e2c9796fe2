# What breaks before promises do. Each says what to do.
groups:
  - name: system
    rules:
      - alert: ServiceDown
        expr: 'up{job!="rabbitmq"} == 0'
        for: 1m
        labels: { severity: page }
        annotations:
          summary: '{{ $labels.job }} at {{ $labels.instance }} does not answer'
          description: '`dronedispatch doctor` says what it takes down with it.'
      # Gateways and kvfronts are found by name: one that is stopped leaves the DNS, and its series end instead of turning 0.
      - alert: ServiceMissing
        expr: |-
          absent(up{job="kvstore"}) or absent(up{job="kvfront"}) or absent(up{job="gateway"})
          or absent(up{job="lb"}) or absent(up{job="dispatcher"}) or absent(up{job="drone"})
        for: 1m
        labels: { severity: page }
        annotations:
          summary: 'there is no {{ $labels.job }}'
          description: 'It was stopped, or its name does not resolve: start it. `dronedispatch doctor` says what it takes down with it.'
      # How many there should be nobody says, so the most of the last hour counts. Those that are known and silent are ServiceDown's.
      - alert: InstanceMissing
        expr: |-
          max_over_time((sum by (job) (up))[1h:1m]) - on (job) sum by (job) (up) > 0
          unless on (job) up == 0
        for: 1m
        labels: { severity: ticket }
        annotations:
          summary: '{{ $labels.job }}: {{ $value }} fewer than within the last hour'
          description: 'The others carry on. Start what was stopped; after scaling down on purpose this ends within the hour.'
      - alert: CertificateExpiresSoon
        expr: '{__name__=~".+_check_failing", check=~".*certificate expiry"} == 1'
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: '{{ $labels.job }} at {{ $labels.instance }}: {{ $labels.check }} is near, and its renewal is overdue'
          description: 'Its log names the file. `dronedispatch certs DIR` renews its own certificates, and servers reload them.'
      - alert: CertificateAboutToExpire
        expr: >-
          {__name__=~".+_certificate_expiry_timestamp_seconds"} - time() < 3 * 86400
          and {__name__=~".+_check_failing", check=~".*certificate expiry"} == 1
        for: 5m
        labels: { severity: page }
        annotations:
          summary: '{{ $labels.job }} at {{ $labels.instance }}: {{ $labels.check }} within three days'
          description: 'Renew it now: peers reject an expired certificate (docs/operations/security.md).'
      - alert: CheckFailing
        expr: '{__name__=~".+_check_failing", check!~".*certificate expiry"} == 1'
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: '{{ $labels.job }} at {{ $labels.instance }}: the check {{ $labels.check }} fails'
          description: 'Its log and `/ready` have the error, and docs/operations/dependencies.md the consequences.'
      - alert: LogLinesDropped
        expr: 'increase({__name__=~".+_log_lines_dropped_total"}[10m]) > 0'
        for: 1m
        labels: { severity: ticket }
        annotations:
          summary: '{{ $labels.job }} at {{ $labels.instance }} drops log lines'
          description: 'The reader of its standard error has stalled, or is too slow.'
      # A kvfront in an availability zone that is cut off suspects all other zones, and serves no key. Its view does not count while
      # another kvfront serves every key: it is unready, so clients leave it, and CheckFailing reports it.
      - record: instance_node:kvfront_node_suspected:counted
        expr: |-
          kvfront_node_suspected unless on (instance)
          (kvfront_ring_quorum_share == 0 and on () (kvfront_ring_quorum_share == 1 and on (instance) kvfront_node_zone))
      # The members of each zone, without those that only a kvfront that is cut off still knows.
      - record: node_zone:kvfront_node_zone:counted
        expr: |-
          max by (node, zone) (kvfront_node_zone and on (instance, node) instance_node:kvfront_node_suspected:counted)
          unless on (node) kvfront_node_joining == 1
      # The members of the zones that have several, all of them suspected.
      - record: node_zone:kvfront_node_zone:down
        expr: |-
          node_zone:kvfront_node_zone:counted and on (zone) count by (zone) (node_zone:kvfront_node_zone:counted) > 1
          unless on (zone) (node_zone:kvfront_node_zone:counted unless on (node) instance_node:kvfront_node_suspected:counted == 1)
      - alert: AvailabilityZoneDown
        expr: 'count by (zone) (node_zone:kvfront_node_zone:down)'
        for: 1m
        labels: { severity: ticket }
        annotations:
          summary: 'kvfront suspects all {{ $value }} nodes of the availability zone {{ $labels.zone }}'
          description: 'Nothing is lost while the other zones are up, but tombstones and hints pile up: start its nodes, or replace them (docs/kv/ring.md, "Availability zones").'
      - alert: NodeSuspected
        expr: 'max by (node) (instance_node:kvfront_node_suspected:counted) == 1 unless on (node) node_zone:kvfront_node_zone:down'
        for: 1m
        labels: { severity: ticket }
        annotations:
          summary: 'kvfront suspects the node {{ $labels.node }}'
          description: 'Nothing is lost while it is the only one: start it, or replace it (docs/kv/ring.md).'
      # Two with RF=2. A larger RF tolerates more, and nodes that are still joining count for no quorum.
      # Nodes of one zone leave every key its quorum. `unless … == 1` also holds while that series is missing.
      - alert: TwoNodesSuspected
        expr: |-
          sum(max by (node) (instance_node:kvfront_node_suspected:counted) unless on (node) kvfront_node_joining == 1)
          > on () (clamp_min(min(kvfront_ring_may_be_missing), 1) or vector(1))
          and on () (instance_node:kvfront_node_suspected:counted == 1 unless on (instance) kvfront_ring_quorum_share == 1)
        for: 15s
        labels: { severity: page }
        annotations:
          summary: '{{ $value }} nodes of the KV are away'
          description: 'Some keys have no quorum: orders are answered with 503. Start them; `dronedispatch ring status` names them.'
      # A kvfront also reports 0 for a node that it has not reached since its start.
      - alert: NodeNotVoting
        expr: |-
          min by (node) (kvfront_node_voting and on (instance, node) instance_node:kvfront_node_suspected:counted) == 0
          unless on (node) node_zone:kvfront_node_zone:down
        for: 30m
        labels: { severity: ticket }
        annotations:
          summary: 'the node {{ $labels.node }} does not vote'
          description: 'It is being filled for half an hour: docs/operations/operations.md, "A node lost its disk".'
      - alert: RingChangeStuck
        expr: |-
          max(min_over_time(kvfront_ring_changing[10m])) == 1
          and on () max(kvfront_ring_keys_left) >= max(kvfront_ring_keys_left offset 10m)
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: 'a change of the ring does not advance'
          description: '`dronedispatch ring status` says what it waits for. Mend that, or run `dronedispatch ring abandon`.'
      # Nodes keep their hints while the ring changes.
      - alert: HintsDoNotGoHome
        expr: |-
          sum(max by (node) (kvfront_hints_waiting)) > 0 and on () sum(max by (node) (kvfront_node_suspected)) == 0
          unless on () kvfront_ring_changing == 1
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: 'hints wait although every node is up'
          description: 'kvfront''s log says why they cannot be handed over.'
      - alert: EtcdAlarm
        expr: 'max by (alarm) (kvfront_etcd_alarm) == 1'
        for: 0s
        labels: { severity: page }
        annotations:
          summary: 'etcd has raised {{ $labels.alarm }}'
          description: 'It takes no writes: docs/kv/etcd.md, "Health".'
      - alert: EtcdNearlyFull
        expr: 'max by (node) (kvfront_etcd_db_bytes / kvfront_etcd_quota_bytes) > 0.8'
        for: 1m
        labels: { severity: ticket }
        annotations:
          summary: '{{ $labels.node }} uses {{ $value | humanizePercentage }} of its quota'
          description: 'Compact and defragment it, and set --auto-compaction-retention: docs/kv/etcd.md.'
      - alert: DiskNearlyFull
        expr: 'kvstore_disk_free_bytes and kvstore_disk_state == 1'
        for: 1m
        labels: { severity: ticket }
        annotations:
          summary: 'the disk of {{ $labels.instance }} has only {{ $value | humanize1024 }}B free'
          description: 'Delete keys or add space: docs/operations/operations.md, "A disk is full".'
      - alert: DiskFull
        expr: 'kvstore_disk_state == 2'
        for: 0s
        labels: { severity: page }
        annotations:
          summary: 'the disk of {{ $labels.instance }} is full'
          description: 'It rejects new keys and longer values. Delete keys or add space: docs/operations/operations.md, "A disk is full".'
      - alert: MemoryNearlyFull
        expr: 'kvstore_records / kvstore_max_records >= 2 / 3 < 1'
        for: 1m
        labels: { severity: ticket }
        annotations:
          summary: '{{ $labels.instance }} holds {{ $value | humanizePercentage }} of the records that fit into its memory'
          description: 'Reads can fill it while another node is down. Delete keys, or add memory or nodes: docs/operations/operations.md, "The memory is full".'
      - alert: MemoryFull
        expr: 'kvstore_records >= kvstore_max_records'
        for: 0s
        labels: { severity: page }
        annotations:
          summary: 'the memory of {{ $labels.instance }} is full'
          description: 'It rejects new keys. Delete keys, or add memory or nodes: docs/operations/operations.md, "The memory is full".'
      # Not increase(): damage that is found during the start is already in the first sample.
      - alert: DamageFound
        expr: 'kvstore_damage_found_total > 0 unless kvstore_damage_found_total == min_over_time(kvstore_damage_found_total[1h]) == kvstore_damage_found_total offset 1h'
        for: 0s
        labels: { severity: ticket }
        annotations:
          summary: '{{ $labels.instance }} has found damaged files'
          description: 'Check its disk. `dronedispatch ring status` shows the repair, and folders to delete afterwards: docs/operations/operations.md, "A disk returns wrong bytes".'
      - alert: DamageNotRepaired
        expr: 'kvstore_damaged_keys > 0'
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: '{{ $labels.instance }} still has {{ $value }} damaged keys'
          description: 'Restoring them needs the other nodes and a kvfront: docs/operations/operations.md, "A disk returns wrong bytes".'
      - alert: DamageUnrestorable
        expr: 'max(kvfront_unrestorable_keys) > 0'
        for: 1m
        labels: { severity: page }
        annotations:
          summary: '{{ $value }} damaged keys have no quorum of readable copies'
          description: 'They return 503 until they are rescued. GET /damage lists them: docs/operations/operations.md, "A disk returns wrong bytes".'
      - alert: NodeRolledBack
        expr: 'increase(kvfront_rollbacks_total[1h]) > 0'
        for: 0s
        labels: { severity: ticket }
        annotations:
          summary: '{{ $labels.instance }} has found a node voting after a rollback'
          description: 'Reads may have been stale. Its /cluster names the node: docs/operations/operations.md, "A node went back in time".'
      - alert: CommitsFail
        expr: 'increase(kvstore_commit_failures_total[5m]) > 0'
        for: 0s
        labels: { severity: page }
        annotations:
          summary: '{{ $labels.instance }} cannot write'
          description: 'Its disk is full or failing.'
      - alert: CommitsSlow
        expr: 'histogram_quantile(0.99, sum by (instance, le) (rate(kvstore_commit_seconds_bucket[5m]))) > 0.5'
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: 'commits on {{ $labels.instance }} take {{ $value | humanizeDuration }} (p99)'
          description: 'Its disk is slow: every write waits for it.'
      - alert: ClockWrong
        expr: 'abs(max by (instance) (kvstore_clock_offset_ms)) > 250'
        for: 1m
        labels: { severity: ticket }
        annotations:
          summary: 'the clock of {{ $labels.instance }} is {{ $value }} ms off'
          description: 'Beyond MAX_CLOCK_SKEW_MS nodes refuse each other: mend it (NTP).'
      - alert: OrdersWait
        expr: 'sum(dispatcher_orders{status="pending"}) > 20 and on () deriv(sum(dispatcher_orders{status="pending"})[10m:30s]) > 0'
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: '{{ $value }} orders wait, and more and more'
          description: 'Too few drones (DRONE_POOL_MAX), or orders that none can fly.'
      - alert: OrdersStuck
        expr: 'sum(dispatcher_orders{status="pending"}) > 0 and on () sum(rate(dispatcher_transitions_total[5m])) == 0'
        for: 5m
        labels: { severity: page }
        annotations:
          summary: 'orders wait and nothing happens'
          description: 'The dispatcher or the drones hang: `dronedispatch doctor`.'
      - alert: GatewaysMissing
        expr: 'min(lb_backends) == 0'
        for: 30s
        labels: { severity: page }
        annotations:
          summary: 'lb knows no gateway'
          description: 'Nobody is served: compare TARGET_URL with where the gateways are.'
      - alert: MessagesDropped
        expr: 'sum(rate(gateway_hints_dropped_total[5m])) > 0'
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: 'gateways drop messages'
          description: 'The broker is away: costs time, not orders.'
      - alert: MessagesFail
        expr: 'increase(distributor_attempts_total{result="failed"}[15m]) > 0'
        labels: { severity: ticket }
        annotations:
          summary: 'the distributor gives up messages'
          description: '`GET /api/v1/distribution/list?status=failed` names them. They can be sent again: docs/webhooks/messages.md.'
      - alert: DestinationsFail
        expr: 'max(distributor_destinations_failing) > 0'
        labels: { severity: ticket }
        annotations:
          summary: 'destinations keep failing'
          description: '`dronedispatch webhooks list --all-tenants` shows their errors and backlogs.'
      - alert: EventsPostponed
        expr: 'max(distributor_records_postponed) > 0'
        labels: { severity: ticket }
        annotations:
          summary: 'the events of some orders or alerts cannot be stored'
          description: 'The log and `/ready` of the distributor name the record and the error: docs/webhooks/distributor.md.'
      - alert: WorkflowsStandStill
        expr: 'workflow_stuck > 0'
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: 'workflows stand still'
          description: '`GET /api/v1/workflows?status=stuck` names them: a person has to decide, or a service does not answer.'
      - alert: WorkflowsFail
        expr: |-
          sum(increase(workflow_completed_total{status="failed"}[1h])) > 5
          and sum(increase(workflow_completed_total{status="failed"}[1h])) > 0.05 * sum(increase(workflow_completed_total[1h]))
        labels: { severity: ticket }
        annotations:
          summary: 'more than 5 % of the workflows fail'
          description: '`GET /api/v1/workflows?status=failed` names them, and each says why.'
      - alert: WorkflowsDoNotStart
        expr: 'sum(increase(workflow_triggers_total{outcome=~"error|missed"}[15m])) > 0'
        labels: { severity: ticket }
        annotations:
          summary: 'triggers fail, or schedules miss ticks'
          description: '`GET /api/v1/workflow-definitions` has the reason in `warnings`.'
      - alert: JobsLate
        expr: 'distributor_jobs_late_seconds > 300 or workflow_jobs_late_seconds > 300'
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: 'jobs wait although they are due'
          description: 'Too much work, or receivers that are slow: start another one beside it, with PostgreSQL.'
      - alert: DatabaseNearlyFull
        expr: 'distributor_database_used_ratio > 0.9 or workflow_database_used_ratio > 0.9'
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: 'a database has reached 90 % of KEEP_MAX_GB'
          description: 'What has ended goes earlier from now on. If that is not enough, nothing new is accepted: raise the limit.'
      - alert: SimulatorLate
        expr: 'rate(drone_sim_ticks_skipped_total[5m]) > 0'
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: 'the drones'' simulator does not keep up'
          description: 'Fewer drones, a longer DRONE_TICK_SEC, more processor, or several processes (SHARD).'
      # All gateways count the same alerts (docs/fleet/alerts.md).
      - alert: FleetSilent
        expr: 'max(gateway_alerts{kind="fleet_silent"}) > 0'
        labels: { severity: page }
        annotations:
          summary: 'no drone reports'
          description: 'Check the radio link and the program that flies the drones.'
      - alert: DroneInNoFlyZone
        expr: 'max(max_over_time(gateway_alerts{kind="drone_in_no_fly_zone"}[1m])) > 0'
        labels: { severity: page }
        annotations:
          summary: 'drones inside no-fly zones: {{ $value }}'
          description: '`dronedispatch alerts` names drones and zones; after a short crossing, add `--ended`.'
      - alert: ParcelLost
        expr: 'max(gateway_alerts{kind="parcel_lost"}) > 0'
        labels: { severity: page }
        annotations:
          summary: 'lost parcels: {{ $value }}'
          description: '`dronedispatch alerts` has their last positions. This lasts until they are acknowledged.'
      - alert: DroneLost
        expr: 'max(gateway_alerts{kind="drone_lost"}) > 0'
        labels: { severity: page }
        annotations:
          summary: 'lost drones: {{ $value }}'
          description: '`dronedispatch alerts` names them. Take a drone out of service if it is switched off on purpose.'
      - alert: DroneStranded
        expr: 'max(gateway_alerts{kind="drone_stranded"}) > 0'
        for: 1m
        labels: { severity: ticket }
        annotations:
          summary: 'drones whose batteries reach no charger: {{ $value }}'
          description: '`dronedispatch alerts` names them. Somebody has to fetch them.'
      - alert: OrderLate
        expr: 'max(gateway_alerts{kind="order_late"}) > 0'
        labels: { severity: page }
        annotations:
          summary: 'critical orders that miss their deadlines: {{ $value }}'
          description: '`dronedispatch alerts` names them. Their `waits_for` says what holds them up.'
      - alert: DroneOutsideArea
        expr: 'max(gateway_alerts{kind="drone_outside_area"}) > 0'
        for: 1m
        labels: { severity: ticket }
        annotations:
          summary: 'drones outside the area: {{ $value }}'
          description: '`dronedispatch alerts` names them.'
      - alert: MissionInterrupted
        expr: 'max(gateway_alerts{kind="mission_interrupted"}) > 0'
        for: 1m
        labels: { severity: ticket }
        annotations:
          summary: 'interrupted missions: {{ $value }}'
          description: '`dronedispatch alerts` says what each drone does, and why.'
      - alert: CityUnusable
        expr: 'max(gateway_alerts{kind="city_unusable"}) > 0'
        for: 1m
        labels: { severity: ticket }
        annotations:
          summary: 'the stored city cannot be used'
          description: 'The last good one applies. `dronedispatch doctor` says what is wrong.'
