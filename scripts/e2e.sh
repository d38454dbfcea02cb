#!/usr/bin/env bash
# Runs the second tier of tests. All parts share one binary: the one in RUNLOG_BINARY, or a new one.
#
#   scripts/e2e.sh                  all parts
#   scripts/e2e.sh go python        some parts
#
#   go           the Go tests with the build tag e2e: real processes, faults, scripts of the command line, earlier versions, and
#                the long tests. PACKAGES="./cmd/runlog" selects packages
#   race         the same with the race detector. It runs only if it is named
#   mutations    switches off one mechanism at a time, and checks that a test fails
#   conformance  published clients, real agents, a browser and S3 servers. SUITES="js steps" selects suites of test/run
#   python       the Python package
#
# Needs Go, the git history, Node 26 or later, npm, micromamba, and uv or python3 with venv.
set -euo pipefail
cd "$(dirname "$0")/.."
[ $# -gt 0 ] || set -- go mutations conformance python

if [ -z "${RUNLOG_BINARY:-}" ]; then
  scratch=$(mktemp -d)
  trap 'rm -rf "$scratch"' EXIT
  export RUNLOG_BINARY=$scratch/runlog
  go build -o "$RUNLOG_BINARY" ./cmd/runlog
fi

# The mutations and the S3 servers have their own parts.
# shellcheck disable=SC2086 # one argument for each pattern
packages() { go list -tags e2e ${PACKAGES:-./...} | grep -Ev '/(test/mutation|test/archive)$'; }

for part in "$@"; do
  case $part in
  go) packages | xargs go test -tags e2e,nomsgpack -count 1 -timeout 30m ;;
  race) packages | xargs scripts/race.sh -count 1 -timeout 90m ;;
  mutations) go test -tags e2e,nomsgpack -count 1 -timeout 30m ./test/mutation ;;
  conformance)
    # shellcheck disable=SC2086 # one argument for each suite
    test/run ${SUITES:-}
    ;;
  python) python/check ;;
  *)
    echo "there is no part $part: see the top of $0" >&2
    exit 2
    ;;
  esac
done
