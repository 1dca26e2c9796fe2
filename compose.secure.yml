# Adds keys to compose.yml: every request needs one. docs/operations/security.md has the steps.

secrets:
  secret: { file: "${SECRETS_DIR:-./secrets}/secret" }

x-secure: &secure
  secrets: [secret]
  environment: { SECURE: "1", SECRET: "", SECRET_FILE: /run/secrets/secret }

services:
  kvstore_a: *secure
  kvstore_b: *secure
  kvstore_c: *secure
  kvstore_d: *secure
  kvfront: *secure
  kvfront_2: *secure
  gateway: *secure
  lb: *secure
  lb_2: *secure
  dispatcher: *secure
  drone: *secure
  distributor: *secure
  workflow: *secure
  ordergen_bursty: *secure
  chaos:
    environment: { SECURE: "1" } # a system of its own, with a secret of its own
  grafana:
    environment: { GF_AUTH_ANONYMOUS_ENABLED: "false" }
