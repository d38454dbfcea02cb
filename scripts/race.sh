#!/usr/bin/env bash
# Runs go test with the race detector and the given arguments.
#
# In Go 1.26, all timers of a testing/synctest bubble share one context of the race detector. If two timers fire on
# different threads, the detector itself can crash. Go 1.27 has one context for each processor. The go command
# downloads this version if necessary. Remove this script when go.mod requires Go 1.27.
#
# -race also checks each conversion of an unsafe pointer. Badger converts one for each step in its memtables, so this
# check is off there. Races are still found there.
set -euo pipefail
GOTOOLCHAIN=go1.27.3 exec go test -race -gcflags='github.com/dgraph-io/...=-d=checkptr=0' "$@"
