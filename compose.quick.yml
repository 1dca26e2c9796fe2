# Builds the image without optimisation, and after an edit compiles only what has changed. Needs BuildKit, the default since Docker 23.
#
#   docker compose -f compose.yml -f compose.quick.yml up -d --build
#
# Commands without `--build` need no `-f`: they use the image that was built last.

services:
  kvstore_a: &quick
    build: { dockerfile: deploy/quick.Dockerfile, context: ., target: runtime }
  chaos: *quick
