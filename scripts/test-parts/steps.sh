#!/usr/bin/env bash
# The steps of scripts/test. TEST_ALL is set with --all.

# name | limit in seconds | tools that it needs; those after + only with --all | what it does
STEPS='
shell      |  120 | shellcheck python3 git | shell scripts: shellcheck; links and paths in the docs; scripts/roll-kvstores and zone-kvstores
fmt        |  120 | cargo | formatting
lint       |  600 | cargo python3 git | Python: ruff and mypy; JavaScript: Biome; actionlint; the rules in tests/lint
build      | 3600 | cargo | programs and tests, in the dev profile that all later steps share
clippy     | 1500 | cargo | lints of the whole workspace; warnings are errors
unit       | 2700 | cargo + python3 rabbitmq-server psql openssl etcd etcdctl sftp-server sshd pgbouncer | the tests of each crate; with --all also on real servers
recorded   |  900 | python3 psql | responses, messages and rows of distributor and workflow against recorded ones, on both databases
channels   |  900 | python3 psql pgbouncer | the channels of the distributor against servers and clients that others wrote, on both databases
e2e        | 2700 | + python3 go rabbitmq-server strace psql etcd etcdctl | the whole system over real processes; with --all also real servers and long fault runs
python     |  600 | python3 git curl | the Python package against real programs; its models, its installation and its manual
examples   |  600 | python3 wrk ab curl jq | the example drones and load tests of the manual; the MAVLink bridge with a scripted vehicle
check      |  900 | python3 pgrep | dronedispatch check with correct, wrong and broken coordinators
consul     |  600 | python3 | the Consul API against a real Consul and with its command; tokens, TLS and backups
outside    |  600 | python3 etcd | real programs while DNS, a certificate, the JWT issuer or the reader of their log fails, and at their limits
secure     |  600 | python3 curl openssl | a closed installation: keys, rights, tenants, JWT, TLS
terminal   |  300 | python3 tmux | commands in a real terminal
page       | 1800 | chromium nginx caddy pdftotext etcd etcdctl python3 | the dashboard in Chromium
simulate   |  600 | | simulated clusters, judged by the linearizability checker: 10 s, or 60 with --all (SIMULATE_SEC)
servers    | 1800 | | the real kvfronts and kvstores under simulated faults: scenarios, then seeds for 10 s, or 120 with --all (SIMULATE_SERVERS_SEC)
compose    | 1500 | docker docker-compose python3 strip openssl curl zsh | the whole system in containers
demo       | 1800 | cargo python3 | the build without webhooks, workflows and most tools
packages   | 1800 | cargo docker dpkg-deb objdump strip python3 systemd-analyze | each way to install, on a machine that never saw the checkout
api        | 1500 | python3 | the public API against its own document, with generated requests
deps       |  600 | cargo cargo-deny | licences and sources of crates; advisories from ADVISORY_DB (only when named)
macos      | 3600 | python3 | everything compiles for macOS; a build for Windows stops with advice (only when named)
kubernetes |  900 | docker python3 strip | the manifests against schemas, and their pods as containers (only when named)
'
field() { awk -F' *[|] *' -v step="$1" -v column="$2" '$1 == step { print $column }' <<<"$STEPS"; } # STEP COLUMN
step_names() { awk 'NF { print $1 }' <<<"$STEPS" | xargs; }
needs_build() { ! is_in "$1" "shell fmt lint clippy deps macos"; }

export CARGO_TERM_COLOR=never
unset PYTHONDONTWRITEBYTECODE # many CI images set it, and every start of pytest would then compile its libraries
LOGS=target/test-logs
# A step that cannot run on this system prints only this, and the reason.
SKIPPED="skipped:"
PROGRAMS=${CARGO_TARGET_DIR:-target}/debug
# The test programs that `build` has made, one on each line: manifest, name of the target and path, separated by tabs.
TEST_PROGRAMS=$LOGS/programs.tsv
# Another selection of packages would unify the features of dependencies differently, and compile them again.
WORKSPACE=(--workspace --locked)

# Clippy can compile while it lints, which saves checking everything a second time. cargo keeps such a build apart from a plain one,
# so the first build decides for all later runs, and this file records it.
LINTED=$PROGRAMS/.built-by-clippy
[ ! -e "$LINTED" ] || export RUSTC_WORKSPACE_WRAPPER=clippy-driver
lint_while_building() {
  if [ ! -d "$PROGRAMS" ] && clippy-driver --version >/dev/null 2>&1; then mkdir -p "$PROGRAMS" && : >"$LINTED"; fi
}

step_shell() {
  git grep -zlE '^#!/(usr/bin/env bash|bin/sh|bin/bash)' -- ':!*.md' | xargs -0 shellcheck
  scripts/check-docs
  tests/kubernetes/roll_check
  tests/kubernetes/zone_check
}
step_fmt() {
  cargo fmt --all --check -- -l || { echo "these files are not formatted; 'cargo fmt --all' does it"; return 1; }
}
step_lint() {
  scripts/lint
  "$(tests/conda tests/lint/conda.txt)/bin/actionlint" .github/workflows/*.yml
  "$(tests/venv tests/requirements.txt)/bin/pytest" tests/lint
}
step_build() {
  local text='"([^"]*)"' tab=$'\t'
  cargo build "${WORKSPACE[@]}" --bins --tests --message-format json-render-diagnostics |
    sed -nE "/\"test\":true},\"features\"/s/.*\"manifest_path\":$text.*\"name\":$text.*\"executable\":$text.*/\\1$tab\\2$tab\\3/p" >"$TEST_PROGRAMS"
}
step_clippy() {
  [ -e "$LINTED" ] || { cargo clippy "${WORKSPACE[@]}" --all-targets -- -D warnings; return; }
  # cargo repeats the warnings of crates that it need not compile.
  cargo build "${WORKSPACE[@]}" --all-targets 2>&1 | awk '{ print } /^warning: .* generated [0-9]+ warning/ { code = 1 } END { exit code }'
}
step_unit() {
  local code=0 clusters=$'/kvfront/Cargo.toml\tit\t'
  # The same cases each time, so that a failure comes from the change. Plain `cargo test` takes fresh ones.
  export PROPTEST_RNG_SEED=${PROPTEST_RNG_SEED:-1}
  # Linux shares the CPU among process sessions, and each PostgreSQL connection is one. Tests beside these would starve.
  if [ -n "$TEST_ALL" ]; then
    awk -F'\t' '$1 ~ /\/(distributor|workflow)\/Cargo.toml$/ && $2 == "it" { print $0 "\tTEST_POSTGRES=1" }' "$TEST_PROGRAMS" |
      scripts/test-parts/run-programs "$LOGS/unit-postgres" || code=$?
  fi
  # Each of these tests runs a whole cluster. On real time, that misses the KV's 2 s deadline with less than about a tenth of a core.
  grep -F "$clusters" "$TEST_PROGRAMS" | scripts/test-parts/run-programs "$LOGS/unit-clusters" || code=$?
  {
    # Integration tests take longest, so they start first.
    awk -F'\t' '$2 == "it"' "$TEST_PROGRAMS" | grep -vF "$clusters"
    awk -F'\t' '$2 != "it" && $2 != "e2e" && $2 != "servers"' "$TEST_PROGRAMS"
  } | scripts/test-parts/run-programs "$LOGS/unit" || code=$?
  cargo test "${WORKSPACE[@]}" --doc --no-fail-fast --quiet | grep -vE '^$|^running|^test result: ok. 0 passed' || code=$?
  if [ -n "$TEST_ALL" ]; then
    DRONEDISPATCH=$PROGRAMS/dronedispatch tests/compose/slo_watch_check || code=$?
    DRONEDISPATCH=$PROGRAMS/dronedispatch tests/compose/observability_check || code=$?
  fi
  return $code
}
step_e2e() { awk -F'\t' '$2 == "e2e"' "$TEST_PROGRAMS" | scripts/test-parts/run-programs "$LOGS/e2e"; }
step_simulate() {
  local seconds=10
  [ -z "$TEST_ALL" ] || seconds=60
  # The same seeds each time, as in `unit`. scripts/simulate-kv takes fresh ones.
  nice "$PROGRAMS/simulate-kv" --sec "${SIMULATE_SEC:-$seconds}" --seeds 1000000000 --seed "${SIMULATE_SEED:-1}" --out "$LOGS"
}
step_servers() {
  local seconds=10 program
  [ -z "$TEST_ALL" ] || seconds=120
  getconf GNU_LIBC_VERSION >/dev/null 2>&1 || { echo "$SKIPPED it needs Linux with glibc"; return; }
  program=$(awk -F'\t' '$2 == "servers" { print $3 }' "$TEST_PROGRAMS")
  "$program" --skip search::seeds
  # The same seeds each time, as in `unit`. scripts/simulate-servers takes fresh ones.
  SIMULATE_SERVERS="--sec ${SIMULATE_SERVERS_SEC:-$seconds} --seed ${SIMULATE_SEED:-1}" "$program" search::seeds --nocapture
}
step_compose() { tests/compose/run --programs "$PROGRAMS"; }
step_demo() { tests/demo/run; }
step_packages() { tests/packages/run; }
step_examples() { tests/examples/run; }
step_check() { tests/check/run; }
step_python() { clients/python/tests/run; }
step_consul() { tests/consul/run; }
step_outside() { tests/outside/run; }
step_secure() { tests/secure/run; }
step_page() { tests/page/run; }
step_terminal() { tests/terminal/run; }
step_recorded() { tests/recorded/run; }
step_channels() { tests/channels/run; }
step_api() { tests/api/run; }
step_kubernetes() {
  local kubectl
  kubectl=$(tests/conda tests/kubernetes/conda.txt) # Debian 12's is too old for the overlays
  PATH=$kubectl/bin:$PATH "$(tests/venv tests/kubernetes/requirements.txt)/bin/python" tests/kubernetes/manifests.py
}
step_macos() { tests/macos/run; }
step_deps() {
  cargo deny --workspace --locked check licenses bans sources
  [ -n "${ADVISORY_DB:-}" ] || { echo "advisories were NOT checked: ADVISORY_DB names no copy of RustSec's database"; return; }
  [ -d "$ADVISORY_DB/crates" ] || { echo "ADVISORY_DB: got '$ADVISORY_DB'; expected a clone of RustSec's advisory-db"; return 1; }
  # cargo-deny looks for the database in a folder that it names after the database's URL.
  mkdir -p target/advisories
  ln -sfn "$(realpath "$ADVISORY_DB")" target/advisories/advisory-db-3157b0e258782691
  cargo deny --workspace --frozen check advisories
}

# Uses the processor time that other steps leave.
compile_ahead() {
  nice -n 19 tests/demo/run --build-only
  nice -n 19 tests/packages/run --install-only
}
