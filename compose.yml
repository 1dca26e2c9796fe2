# The whole system in containers:
#
#   docker compose up -d --build      then open http://127.0.0.1:8080/dashboard
#   docker compose down               keeps the data; `down -v` forgets it
#
# compose.quick.yml has a shorter build, for people who edit the code.
# Works with today's `docker compose` and with docker-compose 1.29.2.
# Every ${NAME:-default} can be set in the environment or in a file `.env` next to this one. Program settings that are
# listed without a value are handed on when set, else the program's own default holds (`--help` lists them).
# Ports are published on 127.0.0.1 only; BIND_ADDR=0.0.0.0 opens them to the network. Read docs/operations/security.md first.

# What containers may do: write to their volumes, and nothing that needs root's capabilities.
x-hardened: &hardened
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

x-service: &service
  <<: *hardened
  image: ${IMAGE:-dronedispatch:latest}
  # The image is built here, so `compose pull` leaves it out. For one from your registry: IMAGE_PULL=if_not_present, or always.
  pull_policy: ${IMAGE_PULL:-never}
  restart: unless-stopped
  # Long enough to finish what was accepted; programs stop in a second or two.
  stop_grace_period: 20s
  mem_limit: ${SERVICE_MEMORY:-256m}
  logging: &logging
    driver: json-file
    options: { max-size: 10m, max-file: "3" }

# Every program asks itself (`--check-health` gets its own /ready), so that the image needs no shell and no curl.
# Starting such a check costs Docker more than the check itself: one a second takes about a tenth of a core.
x-healthcheck: &healthcheck
  interval: 5s
  timeout: 5s # the check itself gives up after 3 s
  retries: 5
  start_period: 60s # a busy laptop must not fail `up`; the first success ends it

x-common-environment: &common
  LOG: ${LOG:-info}
  LOG_FORMAT: ${LOG_FORMAT:-text}
  IN_COMPOSE: "1" # `dronedispatch doctor` finds the other containers by their names

# Traces: an OpenTelemetry collector (OTLP over HTTP), http://host:4318; empty: none are recorded.
x-traces: &traces
  OTEL_EXPORTER_OTLP_ENDPOINT:
  OTEL_EXPORTER_OTLP_HEADERS:
  OTEL_TRACES_SAMPLER_ARG:

# Every secret can come from a file that NAME_FILE names. The password for gateway, dispatcher and drone, in a compose.override.yml:
#   secrets: { rabbit_pass: { file: ./rabbit_pass } }       readable by user 10001
#   services:
#     gateway: { secrets: [rabbit_pass], environment: { RABBIT_PASS: "", RABBIT_PASS_FILE: /run/secrets/rabbit_pass } }
# and for the broker, once: docker compose exec -T rabbitmq rabbitmqctl change_password drone < rabbit_pass

# Who is let in. Public names and pages of other sites: docs/operations/installation.md. Keys: compose.secure.yml and docs/operations/security.md.
x-door: &door
  HOSTS:
  SECURE:
  SECRET:
  JWT_ISSUER:
  JWT_AUDIENCE:
  JWT_ROLES_CLAIM:
  JWT_TENANT_CLAIM:
  AUDIT_KEEP_DAYS:

x-kv: &kv
  KV_URL: http://kvfront:9000,http://kvfront_2:9000

# Other machines cannot reach a service without a published port, so it need not warn of being open.
x-inner-door: &inner_door
  <<: [*door, *kv]
  SECURE: ${SECURE:-0}

x-broker: &broker
  RABBIT_URL: amqp://rabbitmq:5672/%2f
  RABBIT_USER: ${RABBIT_USER:-drone}
  RABBIT_PASS: ${RABBIT_PASS:-drone}
  RABBIT_QUEUES:

x-kvstore: &kvstore
  <<: *service
  command: ["/usr/local/bin/kvstore"]
  environment: &kvstore_environment
    <<: [*common, *door, *kv]
    DB_FILE: /data/kv_store.db
    MAX_CACHE_ITEMS:
    MAX_CACHE_SIZE_BYTES:
    DISK_RESERVE_BYTES:
    SCRUB_EVERY_SEC:
    MAX_CLOCK_SKEW_MS:
    MAX_VALUE_BYTES:
    ADOPT_RING:
  healthcheck:
    <<: *healthcheck
    test: ["CMD", "/usr/local/bin/kvstore", "--check-health"]

services:
  rabbitmq:
    <<: *hardened
    image: ${RABBIT_IMAGE:-rabbitmq:4.2-management} # opens a volume of 3.13; for older ones see docs/operations/upgrading.md
    hostname: rabbitmq # the broker's data belong to its host name
    # A broker that is stopped while it creates its database never starts again. So a first start that has not opened its port is
    # discarded; no client can have used it.
    entrypoint:
      - bash
      - -ec
      - |
        data=/var/lib/rabbitmq/mnesia
        if [ -e $$data/first-start ]; then rm -rf $$data/rabbit@*; fi
        if ! compgen -G "$$data/rabbit@*" >/dev/null; then
          mkdir -p $$data && touch $$data/first-start
          { until (: </dev/tcp/127.0.0.1/5672) 2>/dev/null; do sleep 0.2; done; rm $$data/first-start; } &
        fi
        exec docker-entrypoint.sh rabbitmq-server
    # Its entrance gives the volume to the user `rabbitmq`, whatever image wrote it, and goes on as that user.
    cap_add: [CHOWN, DAC_OVERRIDE, SETGID, SETUID]
    tmpfs: [/tmp]
    restart: unless-stopped
    stop_grace_period: 20s
    mem_limit: ${RABBIT_MEMORY:-512m}
    logging: *logging
    environment:
      RABBITMQ_DEFAULT_USER: ${RABBIT_USER:-drone}
      RABBITMQ_DEFAULT_PASS: ${RABBIT_PASS:-drone}
      RABBITMQ_LOG_BASE: /tmp # it insists on some file; what it has to say is in the container's log
    volumes: ["rabbitmq_data:/var/lib/rabbitmq"]
    ports:
      - "${BIND_ADDR:-127.0.0.1}:${RABBIT_PORT:-5672}:5672"
      - "${BIND_ADDR:-127.0.0.1}:${RABBIT_UI_PORT:-15672}:15672"
    healthcheck:
      <<: *healthcheck
      # The port opens at the end of the start. `rabbitmq-diagnostics` would cost a second of processor time for each check.
      test: ["CMD", "bash", "-c", ": </dev/tcp/127.0.0.1/5672"]
      start_period: 120s

  kvstore_a:
    <<: *kvstore
    # The other services use the image that this one has built. `chaos` can start without it, and so has the same lines.
    build: &build
      context: .
      dockerfile: deploy/Dockerfile
      target: ${IMAGE_TARGET:-runtime}
      args:
        PROFILE: ${PROFILE:-release}
        BUILD_FROM: ${BUILD_FROM:-dependencies}
        BUILD_JOBS:
    environment:
      <<: *kvstore_environment
      PUBLISHED: ${BIND_ADDR:-127.0.0.1}:${KVSTORE_A_PORT:-9001}
    volumes: ["kvstore_a_data:/data"]
    ports: ["${BIND_ADDR:-127.0.0.1}:${KVSTORE_A_PORT:-9001}:9000"]
  kvstore_b:
    <<: *kvstore
    environment:
      <<: *kvstore_environment
      PUBLISHED: ${BIND_ADDR:-127.0.0.1}:${KVSTORE_B_PORT:-9002}
    volumes: ["kvstore_b_data:/data"]
    ports: ["${BIND_ADDR:-127.0.0.1}:${KVSTORE_B_PORT:-9002}:9000"]
  kvstore_c:
    <<: *kvstore
    environment:
      <<: *kvstore_environment
      PUBLISHED: ${BIND_ADDR:-127.0.0.1}:${KVSTORE_C_PORT:-9003}
    volumes: ["kvstore_c_data:/data"]
    ports: ["${BIND_ADDR:-127.0.0.1}:${KVSTORE_C_PORT:-9003}:9000"]
  # A fourth node. It holds nothing until it is added to the ring (docs/kv/ring.md):
  #   echo COMPOSE_PROFILES=four-nodes >> .env && docker compose up -d kvstore_d
  #   docker compose exec kvfront dronedispatch ring add kvstore_d=http://kvstore_d:9000
  kvstore_d:
    <<: *kvstore
    profiles: [four-nodes]
    environment:
      <<: *kvstore_environment
      PUBLISHED: ${BIND_ADDR:-127.0.0.1}:${KVSTORE_D_PORT:-9004}
    volumes: ["kvstore_d_data:/data"]
    ports: ["${BIND_ADDR:-127.0.0.1}:${KVSTORE_D_PORT:-9004}:9000"]

  kvfront: &kvfront
    <<: *service
    command: ["/usr/local/bin/kvfront"]
    environment: &kvfront_environment
      <<: [*common, *door, *traces]
      PUBLISHED: ${BIND_ADDR:-127.0.0.1}:${KVFRONT_PORT:-9000}
      BACKENDS: ${KV_BACKENDS:-kvstore_a=http://kvstore_a:9000,kvstore_b=http://kvstore_b:9000,kvstore_c=http://kvstore_c:9000}
      BACKENDS_USER: # these six are for etcd
      BACKENDS_PASS:
      BACKENDS_CA: # files in the container
      BACKENDS_CERT:
      BACKENDS_KEY:
      BACKENDS_GROUP_WRITES:
      RF:
      READ_REPAIR:
      HINT_FLUSH_SEC:
      REPAIR_KEYS_PER_SEC:
      REPAIR_EVERY_SEC:
      COLLECT_EVERY_SEC:
      TOMBSTONE_KEEP_SEC:
      DEFAULT_CONSISTENCY:
      MAX_CLOCK_SKEW_MS:
      MAX_VALUE_BYTES:
      MAX_CONCURRENT_OPS:
      MAX_WATCHERS:
      CONSUL_LISTEN: # 0.0.0.0:8500 serves other containers; see docs/kv/consul.md
      CONSUL_DATACENTER:
      CONSUL_SESSION_TTL_MIN_SEC:
    depends_on:
      kvstore_a: { condition: service_healthy }
      kvstore_b: { condition: service_healthy }
      kvstore_c: { condition: service_healthy }
    ports: ["${BIND_ADDR:-127.0.0.1}:${KVFRONT_PORT:-9000}:9000"]
    healthcheck:
      <<: *healthcheck
      test: ["CMD", "/usr/local/bin/kvfront", "--check-health"]
  kvfront_2: # the services change to it while the first one fails
    <<: *kvfront
    environment:
      <<: *kvfront_environment
      PUBLISHED: ""
      SECURE: ${SECURE:-0}
    ports: []

  gateway: # not published: lb finds every address of this name
    <<: *service
    deploy:
      replicas: ${GATEWAYS:-3}
    command: ["/usr/local/bin/gateway"]
    environment:
      <<: [*common, *inner_door, *broker, *traces]
      DELIVERY_REQ_QUEUE:
      DELIVERY_STATUS_QUEUE:
      GRID_ROWS:
      GRID_COLS:
      NO_FLY_ZONES:
      EVENTS_INTERVAL_MS:
      EVENTS_HEARTBEAT_SEC:
      DRONE_SILENT_SEC:
      EVENTS_VIEWERS_MAX:
      STATS_WINDOW_SEC:
      ARRIVE_EPS_KM:
      CHARGER_SLOTS:
      SPEED_BASE_KMH:
      TIME_SCALE:
      SLO_FILE: # a file in the container
      BATTERY_PER_KM:
      SAFETY_MARGIN_PCT:
      TILE_URL:
      TILE_ATTRIBUTION:
      ARCHIVE_URL:
      CA_FILE: # a file in the container
      KEEP_DELIVERED_HOURS:
      MAX_WEIGHT_KG:
      LB_STATUS_URL: http://lb:8080
      RABBIT_MANAGEMENT_URL: http://rabbitmq:15672
    depends_on: &kv_and_broker
      kvfront: { condition: service_healthy }
      kvfront_2: { condition: service_started }
      # Nobody waits for the broker: it only makes things faster, and everything connects once it is there.
      rabbitmq: { condition: service_started }
    healthcheck:
      <<: *healthcheck
      test: ["CMD", "/usr/local/bin/gateway", "--check-health"]

  lb: &lb
    <<: *service
    command: ["/usr/local/bin/lb"]
    environment: &lb_environment
      <<: [*common, *door, *kv, *traces]
      PUBLISHED: ${BIND_ADDR:-127.0.0.1}:${LB_PORT:-8080}
      TARGET_URL: http://gateway:8000
      ROUTES: "/api/v1=http://distributor:8300,/api/v1/workflows=http://workflow:8400,/api/v1/workflow-definitions=http://workflow:8400,\
        /api/v1/events=http://workflow:8400,/api/v1/services=http://workflow:8400,/api/v1/metrics/performance=http://workflow:8400"
      LB_RESOLVE_TTL_SEC:
      LB_POLICY:
      LB_CONNECT_TIMEOUT_MS:
      LB_RESPONSE_TIMEOUT_SEC:
      LB_RESPONSE_IDLE_SEC:
      LB_REQUEST_HEAD_SEC:
      LB_REQUEST_IDLE_SEC:
      LB_KEEP_ALIVE_SEC:
      LB_WRITE_TIMEOUT_SEC:
      LB_TUNNEL_IDLE_SEC:
      LB_UPSTREAM_IDLE_SEC:
      LB_GRACE_SEC:
      LB_MAX_CONNECTIONS:
      LB_MAX_CONNECTIONS_PER_CLIENT:
      LB_MAX_REQUESTS:
      LB_MAX_STREAMS:
      LB_CERT: # files in the container; compose.tls.yml mounts /certs
      LB_KEY:
      LB_MAX_HEAD_BYTES:
      LB_MAX_URI_BYTES:
      LB_MAX_BODY_BYTES:
      LB_REPLAY_BODY_BYTES:
      LB_REPLAY_MEMORY_BYTES:
      LB_IDLE_PER_GATEWAY:
      LB_RETRY_BUDGET_PCT:
      LB_RETRY_MIN_PER_SEC:
      LB_EJECT_ERRORS:
      LB_SLOW_START_SEC:
      LB_HEALTH_PATH:
      LB_HEALTH_INTERVAL_SEC:
      LB_HEALTH_TIMEOUT_MS:
      LB_HEALTH_RISE:
      LB_HEALTH_FALL:
      TRUSTED_PROXIES:
      RL_GLOBAL_RATE:
      RL_GLOBAL_BURST:
      RL_CLIENT_RATE:
      RL_CLIENT_BURST:
      ACCESS_LOG:
    depends_on:
      gateway: { condition: service_healthy }
    ports: ["${BIND_ADDR:-127.0.0.1}:${LB_PORT:-8080}:8080"]
    healthcheck:
      <<: *healthcheck
      test: ["CMD", "/usr/local/bin/lb", "--check-health"]
  lb_2: # a second entrance: docker compose --profile two-lbs up -d
    <<: *lb
    profiles: [two-lbs]
    environment:
      <<: *lb_environment
      PUBLISHED: ${BIND_ADDR:-127.0.0.1}:${LB_2_PORT:-8081}
    ports: ["${BIND_ADDR:-127.0.0.1}:${LB_2_PORT:-8081}:8080"]

  dispatcher:
    <<: *service
    command: ["/usr/local/bin/dispatcher"]
    environment:
      <<: [*common, *inner_door, *broker, *traces]
      DRONE_POOL_MAX: ${DRONE_POOL_MAX:-18}
      BASE_ACTIVE: ${BASE_ACTIVE:-6}
      SCALE_RATIO: ${SCALE_RATIO:-1}
      DELIVERY_REQ_QUEUE:
      DRONE_UPDATES_QUEUE:
      DELIVERY_STATUS_QUEUE:
      POLICY:
      AUTO_ASSIGN:
      REPOSITION:
      DRONE_TICK_SEC: ${DRONE_TICK_SEC:-0.375}
      CHARGE_PER_TICK:
      SPEED_BASE_KMH:
      TIME_SCALE:
      PICKUP_GRACE_SEC:
      DRONE_LOST_SEC:
      ASSIGNER_TICK_MS:
      PENDING_SCAN_LIMIT:
      MAX_ASSIGN_PER_ROUND:
      ASSIGN_LOCKS:
      BATTERY_PER_KM:
      SAFETY_MARGIN_PCT:
      SWAPS_MAX:
      SWAP_GAIN_MIN:
      NEAR_EPS_KM:
      MAX_PICKUP_KM:
      ARRIVE_EPS_KM:
      CRITICAL_BATTERY:
      CHARGER_SLOTS:
      FULL_AFTER:
      TOP_UP_BELOW:
      EARLY_CHARGE_THRESHOLD:
      AUTOSCALE_DISABLED:
      DEBUG_CHARGE:
    depends_on: *kv_and_broker
    healthcheck:
      <<: *healthcheck
      test: ["CMD", "/usr/local/bin/dispatcher", "--check-health"]

  drone: # the simulated fleet
    <<: *service
    command: ["/usr/local/bin/drone-sim"]
    environment:
      <<: [*common, *inner_door, *broker, *traces]
      DRONE_POOL_MAX: ${DRONE_POOL_MAX:-18}
      DRONE_TICK_SEC: ${DRONE_TICK_SEC:-0.375}
      BATTERY_PER_KM: ${BATTERY_PER_KM:-2}
      DRONE_UPDATES_QUEUE:
      DRONE_REPORT_SEC:
      SHARD: # several processes that fly the fleet: docs/fleet/dispatch.md
      CHARGE_PER_TICK:
      CHARGER_SLOTS:
      SPEED_BASE_KMH:
      MOTION:
      TIME_SCALE:
      EVENT_QUEUE_MAX:
    depends_on:
      <<: *kv_and_broker
      gateway: { condition: service_started } # so that `up dispatcher drone` starts gateways
    healthcheck:
      <<: *healthcheck
      test: ["CMD", "/usr/local/bin/drone-sim", "--check-health"]

  distributor: # webhooks; lb leads /api/v1 here
    <<: *service
    command: ["/usr/local/bin/distributor"]
    environment:
      <<: [*common, *inner_door]
      DB_FILE: /data/distributor.db
      SECRETS_KEY_FILE: /data/distributor.key
      ENCRYPT_PAYLOADS:
      GRPC_LISTEN:
      KEEP_MAX_GB:
      FAILING_AFTER_SEC:
      SMTP_URL:
      MAIL_FROM:
      AMQP_URL:
      SLO_FILE:
      TIME_SCALE:
      DATABASE_URL:
      CA_FILE:
      ALLOW_NETS:
      ALLOW_HOSTS:
      STAFF_NETS:
      STAFF_HOSTS: ${STAFF_HOSTS:-workflow:8400} # events of orders for workflows
      FOR_RESTORE:
    volumes: ["distributor_data:/data"]
    depends_on:
      kvfront: { condition: service_healthy }
    healthcheck:
      <<: *healthcheck
      test: ["CMD", "/usr/local/bin/distributor", "--check-health"]

  workflow: # lb leads /api/v1/workflows and others here
    <<: *service
    command: ["/usr/local/bin/workflow"]
    environment:
      <<: [*common, *inner_door]
      DB_FILE: /data/workflow.db
      SERVICES: ${SERVICES:-gateway=http://lb:8080,distributor=http://distributor:8300/api/v1,workflow=http://workflow:8400/api/v1}
      SECRETS_KEY_FILE: /data/workflow.key # created and needed only with ENCRYPT_PAYLOADS
      ENCRYPT_PAYLOADS:
      KEEP_DAYS:
      KEEP_MAX_GB:
      DATABASE_URL:
      DB_HOST:
      DB_PORT:
      DB_NAME:
      DB_USER:
      DB_PASSWORD:
      CA_FILE:
      FOR_RESTORE:
    volumes: ["workflow_data:/data"]
    healthcheck:
      <<: *healthcheck
      test: ["CMD", "/usr/local/bin/workflow", "--check-health"]

  ordergen_bursty: # synthetic orders; `--scale ordergen_bursty=0` for a quiet system
    <<: *service
    restart: on-failure # it ends by itself after TOTAL orders
    command: ["/usr/local/bin/ordergen"]
    environment:
      <<: *common
      LB_URL: http://lb:8080
      SECRET:
      LOW_RPS: ${LOW_RPS:-0.2}
      PEAK_SEC: ${PEAK_SEC:-7}
      TOTAL:
      PEAK_RPS:
      LOW1_SEC:
      LOW2_SEC:
      SILENT_SEC:
      WEIGHT_MIN:
      WEIGHT_MAX:
      NO_FLY_ZONES:
      SEED:
      RATE: # instead of the waves: so many orders a second, all the time
      DURATION_SEC:
      CONCURRENCY:
      TRACK:
      TRACK_TIMEOUT_SEC:
      VERIFY:
      JSON:
    depends_on:
      lb: { condition: service_healthy }

  # etcd as the KV's engine, when asked for (docs/kv/etcd.md):
  #   KV_BACKENDS=etcd://etcd_a,etcd_b,etcd_c docker compose --profile etcd up -d
  etcd_a: &etcd
    <<: *hardened
    build: { context: deploy/etcd, network: host }
    profiles: [etcd]
    restart: unless-stopped
    mem_limit: ${ETCD_MEMORY:-1g}
    logging: *logging
    environment:
      ETCD_DATA_DIR: /data
      ETCD_INITIAL_CLUSTER: a=http://etcd_a:2380,b=http://etcd_b:2380,c=http://etcd_c:2380
      ETCD_LISTEN_CLIENT_URLS: http://0.0.0.0:2379
      ETCD_LISTEN_PEER_URLS: http://0.0.0.0:2380
      ETCD_AUTO_COMPACTION_RETENTION: 5m
      ETCD_PRE_VOTE: "true"
    command: etcd --name a --advertise-client-urls http://etcd_a:2379 --initial-advertise-peer-urls http://etcd_a:2380
    volumes: ["etcd_a_data:/data"]
  etcd_b:
    <<: *etcd
    command: etcd --name b --advertise-client-urls http://etcd_b:2379 --initial-advertise-peer-urls http://etcd_b:2380
    volumes: ["etcd_b_data:/data"]
  etcd_c:
    <<: *etcd
    command: etcd --name c --advertise-client-urls http://etcd_c:2379 --initial-advertise-peer-urls http://etcd_c:2380
    volumes: ["etcd_c_data:/data"]

  # A database for ended orders, when asked for: docs/operations/history.md
  postgres:
    <<: *hardened
    image: ${POSTGRES_IMAGE:-postgres:17}
    profiles: [history]
    user: postgres
    tmpfs: [/tmp, "/var/run/postgresql:mode=1777"]
    restart: unless-stopped
    mem_limit: ${POSTGRES_MEMORY:-512m}
    logging: *logging
    environment:
      POSTGRES_USER: drone
      POSTGRES_PASSWORD: ${POSTGRES_PASS:-drone}
    volumes: ["postgres_data:/var/lib/postgresql/data"]

  # Metrics over time, alerts and a dashboard, when asked for:
  #   docker compose --profile observability up -d        then open http://127.0.0.1:3000
  prometheus:
    <<: *hardened
    image: ${PROMETHEUS_IMAGE:-prom/prometheus:v2.55.1}
    profiles: [observability]
    restart: unless-stopped
    mem_limit: ${PROMETHEUS_MEMORY:-512m}
    logging: *logging
    command: ["--config.file=/etc/prometheus/prometheus.yml", "--storage.tsdb.path=/prometheus", "--storage.tsdb.retention.time=${PROMETHEUS_KEEP:-31d}"]
    volumes: ["./deploy/prometheus:/etc/prometheus:ro", "prometheus_data:/prometheus"]
    ports: ["${BIND_ADDR:-127.0.0.1}:${PROMETHEUS_PORT:-9090}:9090"]

  grafana: # everybody who reaches its port may look; to change something one logs in
    <<: *hardened
    image: ${GRAFANA_IMAGE:-grafana/grafana:11.3.0}
    tmpfs: [/tmp] # where it unpacks plugins
    profiles: [observability]
    restart: unless-stopped
    mem_limit: ${GRAFANA_MEMORY:-512m}
    logging: *logging
    environment:
      GF_AUTH_ANONYMOUS_ENABLED: "true"
      GF_ANALYTICS_REPORTING_ENABLED: "false"
      GF_ANALYTICS_CHECK_FOR_UPDATES: "false"
      GF_SECURITY_ADMIN_PASSWORD: ${GRAFANA_PASS:-drone}
      GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH: /etc/dronedispatch/dashboards/dronedispatch.json
    volumes:
      - ./deploy/grafana/provisioning:/etc/grafana/provisioning:ro
      - ./deploy/grafana/dashboards:/etc/dronedispatch/dashboards:ro
      - grafana_data:/var/lib/grafana
    depends_on:
      prometheus: { condition: service_started }
    ports: ["${BIND_ADDR:-127.0.0.1}:${GRAFANA_PORT:-3000}:3000"]

  # A second, whole system in one container, for breaking on purpose; whoever reaches its port can, and its data ends with the container:
  #   docker compose --profile chaos up -d chaos          then open http://127.0.0.1:8090/dashboard#cluster
  chaos:
    <<: *service
    build: *build
    profiles: [chaos]
    tmpfs: ["/data:uid=10001,gid=10001,mode=0700"] # the image's user `drone`
    command: ["/usr/local/bin/dronedispatch", "up", "--data-dir", "/data", "--bind", "0.0.0.0"]
    mem_limit: ${CHAOS_MEMORY:-1g}
    environment:
      <<: [*common, *door]
      CHAOS: "1"
      IN_COMPOSE: "0" # all its services are in this container
      PUBLISHED: ${BIND_ADDR:-127.0.0.1}:${CHAOS_PORT:-8090}
    ports: ["${BIND_ADDR:-127.0.0.1}:${CHAOS_PORT:-8090}:8080"]
    healthcheck:
      <<: *healthcheck
      test: ["CMD", "/usr/local/bin/lb", "--check-health"]

  # Not a server: `docker compose build compiled` keeps the compiler's results for BUILD_FROM (docs/operations/installation.md).
  compiled:
    <<: *hardened
    image: dronedispatch:compiled
    build:
      <<: *build
      target: builder
    profiles: [compiled]
    command: ["true"]

volumes:
  distributor_data:
  workflow_data:
  etcd_a_data:
  etcd_b_data:
  etcd_c_data:
  postgres_data:
  prometheus_data:
  grafana_data:
  kvstore_a_data:
  kvstore_b_data:
  kvstore_c_data:
  kvstore_d_data:
  rabbitmq_data:
