#!/usr/bin/env bash
# Runs the Go tests of the first two tiers with the race detector. Its arguments go to go test. With --compile as the first one,
# it only compiles the tests, and the compiler collects garbage less often.
#
# -race also checks each conversion of an unsafe pointer. Badger converts one for each step in its memtables, so this
# check is off there. Races are still found there.
set -euo pipefail
export GORACE=${GORACE:-atexit_sleep_ms=0} # each test binary would otherwise sleep for a second at its end
flags=(-race -tags 'e2e,nomsgpack' -gcflags='github.com/dgraph-io/...=-d=checkptr=0')
if [ "${1:-}" = --compile ]; then
  GOGC=400 exec go list "${flags[@]}" -test -export "${@:2}" >/dev/null
fi
exec go test "${flags[@]}" "$@"
