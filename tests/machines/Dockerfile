# A machine for docs/operations/three-machines.md: Debian with systemd. What the page installs is downloaded already, because the hosts have no way out.
FROM debian:bookworm-slim
RUN rm -f /etc/apt/apt.conf.d/docker-clean /usr/sbin/policy-rc.d \
 && apt-get -q update \
 && apt-get -q install -y --no-install-recommends systemd systemd-sysv dbus iproute2 procps \
 && apt-get -q install -y --download-only chrony rabbitmq-server
ENV container=docker
# systemd needs to write to the container's own control groups.
CMD ["sh", "-c", "mount -o remount,rw /sys/fs/cgroup; mount -o remount,rw /sys/fs/cgroup/systemd; exec /sbin/init"]
