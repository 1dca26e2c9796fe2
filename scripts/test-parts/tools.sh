#!/usr/bin/env bash
# Finds and installs what the steps of scripts/test need.

have() {
  case $1 in
    python3) command -v python3 && python3 -c 'import ensurepip, venv' 2>/dev/null ;;
    nginx | pgbouncer) command -v "$1" || [ -x "/usr/sbin/$1" ] ;;
    sshd) [ -x /usr/sbin/sshd ] ;;
    sftp-server) [ -x /usr/lib/openssh/sftp-server ] ;;
    chromium) command -v chromium-headless-shell || command -v chromium || command -v chromium-browser || command -v google-chrome ;;
    *) command -v "$1" ;;
  esac >/dev/null
}

missing() { # STEP: the tools that it lacks
  local tools tool lack=
  tools=$(field "$1" 3)
  [ -n "$TEST_ALL" ] || tools=${tools%+*}
  for tool in ${tools/+/}; do have "$tool" || lack+=" $tool"; done
  echo "${lack# }"
}

debian_package() { # TOOL
  case $1 in
    ab) echo apache2-utils ;;
    cargo | cargo-deny) ;; # Debian's Rust is too old
    chromium) echo chromium-headless-shell ;;
    docker) echo docker.io ;;
    dpkg-deb) echo dpkg ;;
    etcd) echo etcd-server ;;
    etcdctl) echo etcd-client ;;
    go) echo golang-go ;;
    nginx) echo nginx-light ;;
    objdump | strip) echo binutils ;;
    pdftotext) echo poppler-utils ;;
    pgrep) echo procps ;;
    psql) echo postgresql ;;
    python3) echo python3-venv ;;
    sftp-server) echo openssh-sftp-server ;;
    sshd) echo openssh-server ;;
    systemd-analyze) echo systemd ;;
    *) echo "$1" ;;
  esac
}

install_missing() { # STEPS
  local step tool packages
  [ "$(id -u)" = 0 ] && [ -z "${NO_INSTALL:-}" ] && have apt-get || return 0
  packages=$(for step in $1; do for tool in $(missing "$step"); do debian_package "$tool"; done; done | sort -u | xargs)
  [ -n "$packages" ] || return 0
  echo "installing $packages" >&2
  export DEBIAN_FRONTEND=noninteractive
  # shellcheck disable=SC2086 # a list of packages
  { timeout 120 apt-get -q update && timeout 900 apt-get -q -o DPkg::Lock::Timeout=300 install -y --no-install-recommends $packages; } \
    >"$LOGS/apt.log" 2>&1 </dev/null || echo "apt-get failed, see $LOGS/apt.log" >&2
}

fetch_ahead() { # STEPS: mostly waits for the network and the disk, so it runs beside the compiler
  local step
  for step in $1; do
    [ -z "$(missing "$step")" ] || continue
    case $step in
      compose) scripts/base-images && tests/venv tests/compose/requirements.txt ;;
      packages) scripts/base-images ;;
      page | api | examples) tests/venv "tests/$step/requirements.txt" ;;
      channels) tests/venv tests/channels/requirements.txt && tests/conda tests/channels/conda.txt ;;
      consul) tests/conda tests/consul/conda.txt ;;
      python) tests/venv clients/python/tests/requirements.txt ;;
    esac
  done
}
