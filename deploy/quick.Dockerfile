# The image of deploy/Dockerfile for people who edit the code: not optimised, and the compiler's results stay in a cache between
# builds. compose.quick.yml selects it. It is a file of its own, because the legacy builder rejects any file with a cache mount.

ARG BASE_IMAGE=debian:bookworm-slim
ARG RUST_IMAGE=rust:1.100-bookworm

FROM ${BASE_IMAGE} AS selected
WORKDIR /checkout
COPY . .
RUN sh deploy/image/select-sources /selected

FROM ${RUST_IMAGE} AS builder
ARG BUILD_JOBS
# Symbols would double the image that each edit leaves behind. A panic still names its line.
ENV PROFILE=steps CARGO_INCREMENTAL=1 CARGO_PROFILE_STEPS_STRIP=symbols
COPY --from=selected /selected/sources/ /new/
WORKDIR /src
# `compile` deletes files in /src that the checkout lacks, so two builds must not share it at once.
RUN --mount=type=cache,id=dronedispatch-quick,target=/src,sharing=locked \
    --mount=type=cache,id=dronedispatch-crates,target=/usr/local/cargo/registry,sharing=locked \
    sh /new/deploy/image/compile /new /programs

FROM ${BASE_IMAGE} AS runtime
RUN groupadd --gid 10001 drone && useradd --uid 10001 --gid drone --no-create-home --home-dir /data drone \
 && install -d -o drone -g drone /data
WORKDIR /data
USER drone
STOPSIGNAL SIGTERM
CMD ["dronedispatch", "up", "--data-dir", "/data", "--bind", "0.0.0.0"]
COPY --from=builder /programs/ /usr/local/bin/
