# One image with every program of DroneDispatch.
#
#   docker build -f deploy/Dockerfile .                      compiles inside (needs a registry and crates.io)
#   docker build -f deploy/Dockerfile --target prebuilt .    takes the programs of deploy/prebuilt/, which
#                                                            scripts/stage-programs fills (needs neither)
#
# Works with BuildKit and with the legacy builder, which builds *every* stage above its target: that is why
# `prebuilt` comes first and needs nothing but the base, and why there are no cache mounts and no `# syntax=` line.

ARG BASE_IMAGE=debian:bookworm-slim
ARG RUST_IMAGE=rust:1.100-bookworm
# What the compiler starts from. With an earlier image of the target `builder`, only the crates that differ from it
# and their dependents are compiled: docs/operations/installation.md, "Rebuild after an edit".
ARG BUILD_FROM=dependencies

# What runs: an unprivileged user that owns /data, and no service manager.
FROM ${BASE_IMAGE} AS runtime-base
RUN groupadd --gid 10001 drone && useradd --uid 10001 --gid drone --no-create-home --home-dir /data drone \
 && install -d -o drone -g drone /data
# A named volume mounted here takes over this owner. `VOLUME` is left out: it would leave an anonymous volume behind
# each container that stores nothing.
WORKDIR /data
USER drone
LABEL org.opencontainers.image.version=0.2.0
STOPSIGNAL SIGTERM
# Without a command the container is the whole system in one process: `docker run -p 127.0.0.1:8080:8080 …`.
CMD ["dronedispatch", "up", "--data-dir", "/data", "--bind", "0.0.0.0"]

# Programs compiled outside, on a Debian 12 or statically.
FROM runtime-base AS prebuilt
COPY deploy/prebuilt/ /usr/local/bin/

# Runs after any change, in a moment. The stages below are cached by the contents of what they copy from it.
FROM ${BASE_IMAGE} AS selected
WORKDIR /checkout
COPY . .
RUN sh deploy/image/select-sources /selected

FROM ${RUST_IMAGE} AS dependencies
# `dist` is what is shipped. Compose passes `release`, which has no LTO.
ARG PROFILE=dist
# How many compilers run at once; by default as many as cores and memory allow.
ARG BUILD_JOBS
WORKDIR /src
COPY --from=selected /selected/skeleton/ /new/
RUN sh /new/deploy/image/compile /new /programs

FROM ${BUILD_FROM} AS builder
ARG PROFILE=dist
ARG BUILD_JOBS
COPY --from=selected /selected/sources/ /new/
RUN sh /new/deploy/image/compile /new /programs

FROM runtime-base AS runtime
COPY --from=builder /programs/ /usr/local/bin/
