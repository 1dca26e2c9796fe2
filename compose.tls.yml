# Adds TLS to compose.yml, with the certificates of `dronedispatch certs secrets/certs`. docs/operations/security.md has the steps.
# Each service gets a folder and not single files, so that it sees renewed ones.

x-tls: &tls
  TLS_CERT: /certs/cert.pem
  TLS_KEY: /certs/key.pem
  TLS_CA: /certs/ca.pem

x-with-broker: &with_broker
  <<: *tls
  RABBIT_URL: amqps://rabbitmq:5672/%2f

services:
  rabbitmq:
    volumes:
      - "${SECRETS_DIR:-./secrets}/certs/rabbitmq:/certs:ro"
      - ./deploy/rabbitmq/tls.conf:/etc/rabbitmq/conf.d/90-tls.conf:ro
  kvstore_a:
    volumes: ["${SECRETS_DIR:-./secrets}/certs/kvstore_a:/certs:ro"]
    environment: *tls
  kvstore_b:
    volumes: ["${SECRETS_DIR:-./secrets}/certs/kvstore_b:/certs:ro"]
    environment: *tls
  kvstore_c:
    volumes: ["${SECRETS_DIR:-./secrets}/certs/kvstore_c:/certs:ro"]
    environment: *tls
  kvstore_d:
    volumes: ["${SECRETS_DIR:-./secrets}/certs/kvstore_d:/certs:ro"]
    environment: *tls
  kvfront: &kvfront
    volumes: ["${SECRETS_DIR:-./secrets}/certs/kvfront:/certs:ro"]
    environment: *tls
  kvfront_2: *kvfront
  gateway:
    volumes: ["${SECRETS_DIR:-./secrets}/certs/gateway:/certs:ro"]
    environment:
      <<: *with_broker
      RABBIT_MANAGEMENT_URL: https://rabbitmq:15672
  lb: &lb
    volumes: ["${SECRETS_DIR:-./secrets}/certs/lb:/certs:ro"]
    environment: *tls
  lb_2: *lb
  dispatcher:
    volumes: ["${SECRETS_DIR:-./secrets}/certs/dispatcher:/certs:ro"]
    environment: *with_broker
  drone:
    volumes: ["${SECRETS_DIR:-./secrets}/certs/drone:/certs:ro"]
    environment: *with_broker
  distributor:
    volumes: ["${SECRETS_DIR:-./secrets}/certs/distributor:/certs:ro"]
    environment:
      <<: *tls
      # Webhooks carry no certificate, so events for workflows go through lb.
      STAFF_HOSTS: ${STAFF_HOSTS:-lb:8080}
      CA_FILE: ${CA_FILE:-/certs/ca.pem}
  workflow:
    volumes: ["${SECRETS_DIR:-./secrets}/certs/workflow:/certs:ro"]
    environment:
      <<: *tls
      # Services that call back have no certificate, and only lb lets them in without one.
      SERVICES: ${SERVICES:-gateway=http://lb:8080,distributor=http://distributor:8300/api/v1,workflow=http://lb:8080/api/v1}
  ordergen_bursty:
    volumes: ["${SECRETS_DIR:-./secrets}/certs/ordergen:/certs:ro"]
    environment: *tls
