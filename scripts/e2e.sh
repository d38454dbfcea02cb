#!/usr/bin/env bash
# Runs the second tier of tests. All parts share one binary: the one in RUNLOG_BINARY, or a new one.
#
#   scripts/e2e.sh                  all parts
#   scripts/e2e.sh go python        some parts
#
#   go           the Go tests in files with the build tag e2e: real processes, faults, scripts of the command line,
#                earlier versions. Also the long tests of other files. PACKAGES="./cmd/runlog" selects packages
#   mutations    switches off one mechanism at a time, and checks that a test fails
#   conformance  published clients, real agents, a browser and S3 servers. SUITES="js steps" selects suites of conformance/run
#   python       the Python package
#
# Needs Go, the git history, Node 20 or later, npm, micromamba, and uv or python3 with venv.
set -euo pipefail
cd "$(dirname "$0")/.."
[ $# -gt 0 ] || set -- go mutations conformance python

if [ -z "${RUNLOG_BINARY:-}" ]; then
  scratch=$(mktemp -d)
  trap 'rm -rf "$scratch"' EXIT
  export RUNLOG_BINARY=$scratch/runlog
  go build -o "$RUNLOG_BINARY" ./cmd/runlog
fi

for part in "$@"; do
  case $part in
  go)
    # The mutations and the S3 servers have their own parts.
    # shellcheck disable=SC2046,SC2086 # one argument for each package
    scripts/tagged-tests.sh go test -- $(go list -tags e2e ${PACKAGES:-./...} | grep -Ev '/(internal/test/mutation|conformance/archive)$')
    ;;
  mutations) scripts/tagged-tests.sh go test -- ./internal/test/mutation ;;
  conformance)
    # shellcheck disable=SC2086 # one argument for each suite
    conformance/run ${SUITES:-}
    ;;
  python) python/check ;;
  *)
    echo "there is no part $part: see the top of $0" >&2
    exit 2
    ;;
  esac
done
