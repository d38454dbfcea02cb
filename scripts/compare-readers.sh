#!/usr/bin/env bash
# Compares what live readers of one run cost a node: without TLS, with TLS, and with HTTP/2.
#
#   scripts/compare-readers.sh [READERS [ROUNDS [PORT]]]
#
# One node with --transition serves all three kinds of readers, in turn. It uses PORT and the next port.
set -euo pipefail
cd "$(dirname "$0")/.."

readers=${1:-2000} rounds=${2:-2} port=${3:-26437}
http=127.0.0.1:$port raft=127.0.0.1:$((port + 1))

work=$(mktemp -d "${TMPDIR:-/tmp}/runlog-readers-XXXXXX")
node=
stop() {
  if [ -n "$node" ]; then
    kill "$node" 2>/dev/null || true
    wait "$node" || true
  fi
  rm -rf "$work"
}
trap stop EXIT

go build -o "$work/runlog" ./cmd/runlog
cd "$work"
./runlog secure pki --node "n1=$http" >/dev/null
./runlog serve --secure pki/n1 --transition --id n1 --data n1 --http "$http" --raft "$raft" --bootstrap "n1=$raft@$http" 2>node.log &
node=$!
# Only this node has a certificate of the new CA.
until ./runlog ready --access pki/operator.json >/dev/null 2>&1; do
  kill -0 "$node" 2>/dev/null || { cat node.log >&2; exit 1; }
  sleep 0.2
done

# measure NAME FLAG… makes one measurement.
measure() {
  printf '%-7s' "$1"
  ./runlog bench readers --readers "$readers" --duration 3s "${@:2}"
}

for _ in $(seq "$rounds"); do
  measure plain --server "http://$http"
  measure TLS --access pki/operator.json
  measure HTTP/2 --access pki/operator.json --http2
done
