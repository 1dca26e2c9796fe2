#!/usr/bin/env bash
# Passive SLO watcher: reads lb's access log and reports, for every interval and for the whole run, the number of
# requests, the share of errors and the latency percentiles. It sends no request itself.
#
#   tests/slo_watch.sh                               follows `docker compose logs -f lb` until Ctrl-C
#   docker compose logs lb | tests/slo_watch.sh -    reads standard input (prefixes such as `lb_1  | ` are fine)
#   tests/slo_watch.sh access.log.1.gz access.log    reads files
#
#   --interval SEC          length of an interval [10]
#   --duration SEC          stop after so long; with --assert, the log must last that long [0 = never]
#   --live                  with --assert, the input must not end before Ctrl-C
#   --path REGEX            only requests whose path matches, e.g. '^/deliveries'
#   --assert                exit 1 when the whole run is over a threshold or saw too little to tell
#   --max-error-percent N   threshold of errors, which are answers of 500 and above, or none (499) [1]
#   --max-p95-ms N          threshold of the 95th percentile, or off [300]
#   --max-p99-ms N          threshold of the 99th percentile, or off [1000]
#   --max-rejected-percent N  threshold of 4xx responses, including 429 [50]
#   --min-requests N        fewer requests prove nothing [1]
#   --url URL               take the thresholds from GET /slo of this lb
#   --json                  an object per interval, and one of the whole run
#
# All of this is `dronedispatch slo-watch`; here it is only found. In this order: DRONEDISPATCH (a path), the newest one
# that cargo has built here, one in PATH, the image dronedispatch:latest (IMAGE), and at last cargo builds it.
set -euo pipefail
here=$(cd "$(dirname "$0")/.." && pwd)

# A program from before this flag takes health probes and rejected requests for a success.
can() { [[ $("$@" slo-watch --help </dev/null 2>/dev/null) == *--max-rejected-percent* ]]; }

if [ -n "${DRONEDISPATCH:-}" ]; then exec "$DRONEDISPATCH" slo-watch "$@"; fi
target=${CARGO_TARGET_DIR:-$here/target}
built=("$target/release/dronedispatch" "$target/debug/dronedispatch")
if [ "${built[1]}" -nt "${built[0]}" ]; then built=("${built[1]}" "${built[0]}"); fi
for program in "${built[@]}" dronedispatch; do
  if can "$program"; then exec "$program" slo-watch "$@"; fi
done

image=${IMAGE:-dronedispatch:latest}
if docker image inspect "$image" >/dev/null 2>&1 && can docker run --rm "$image" dronedispatch; then
  run=(docker run --rm -i --user "$(id -u):$(id -g)") inside=("$image" dronedispatch slo-watch) follows=1 live=--live
  while [ $# -gt 0 ]; do
    word=$1
    shift
    case $word in
      - | -h | --help) follows=0 ;;
      --live) live= ;;
      --assert | --json | --*=* | --) ;;
      -*) if [ $# -gt 0 ]; then inside+=("$word") && word=$1 && shift; fi ;; # with its value
      *)
        [ -f "$word" ] || { echo "slo_watch: FILE: got '$word'; expected a regular file, or - for a pipe" >&2 && exit 2; }
        [[ $word == /* ]] || word=$PWD/$word
        mounted=/logs/$#/${word##*/}
        run+=(--mount "type=bind,readonly,\"source=$word\",\"target=$mounted\"")
        word=$mounted follows=0 ;;
    esac
    inside+=("$word")
  done
  if [ $follows = 0 ]; then exec "${run[@]}" "${inside[@]}"; fi

  # Inside there is no Compose, so the log goes in from here. A pipeline would wait for Compose after --duration.
  compose=(docker compose)
  docker compose version >/dev/null 2>&1 || compose=(docker-compose)
  folder=$(mktemp -d "${TMPDIR:-/tmp}/slo_watch.XXXXXX")
  mkfifo "$folder/log"
  "${compose[@]}" logs --no-color -f --tail=0 lb >"$folder/log" &
  trap 'kill $! 2>/dev/null || true; rm -r "$folder"' EXIT
  trap : INT # Ctrl-C ends the reading; the summary still comes
  "${run[@]}" "${inside[@]}" ${live:+"$live"} - <"$folder/log"
  exit
fi

if ! command -v cargo >/dev/null; then
  echo "slo_watch: there is neither a program dronedispatch (set DRONEDISPATCH), nor a current image $image, nor cargo to build it" >&2
  exit 2
fi
echo "slo_watch: building dronedispatch, once; this takes some minutes" >&2
cargo build --quiet --release --locked --manifest-path "$here/Cargo.toml" -p dronedispatch >&2
exec "$target/release/dronedispatch" slo-watch "$@"
