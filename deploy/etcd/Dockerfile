# Debian's etcd, for the profile `etcd` of compose.yml.
FROM debian:bookworm-slim
RUN apt-get -q update && apt-get -q install -y --no-install-recommends etcd-server etcd-client && rm -rf /var/lib/apt/lists/* \
 && install -d -m 700 -o etcd -g etcd /data
USER etcd
