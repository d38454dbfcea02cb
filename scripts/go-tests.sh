#!/usr/bin/env bash
# Divides the Go tests of the first two tiers between four steps of .ci/run, so that each test runs once.
#
#   tests     the first tier of the packages that `race` and `gateway` lack, and all tests that read the whole repository
#   race      raftlog, fsm and client, with the race detector
#   gateway   the same for gateway. It is a step of its own, because it serves the manual and the packages
#   go        the second tier of the other packages
#
# The large tests of `race` and `gateway` run without the detector. Unless RUNLOG_BREADTH is narrow, a few of their cases also run
# with it. `scripts/go-tests.sh build` only compiles the tests.
set -euo pipefail
cd "$(dirname "$0")/.."

engine=(./raftlog/... ./fsm/... ./client)
gateway=(./gateway/...)
readers=(./test/arch ./test/manual)
own_steps=(./test/mutation ./test/archive)
e2e=(-tags 'e2e,nomsgpack')

# except prints all packages that some patterns do not match.
except() { # the tags, patterns
  go list -tags "$1" ./... | grep -vxFf <(go list "${e2e[@]}" "${@:2}")
}

# marked prints the folder and the name of each test that has a line with a pattern. With a build line that has it, these are all
# tests of the file. TestTiers makes sure that no helper marks a test.
marked() { # pattern, packages
  go list "${e2e[@]}" -f '{{range .TestGoFiles}}{{$.Dir}}/{{println .}}{{end}}{{range .XTestGoFiles}}{{$.Dir}}/{{println .}}{{end}}' "${@:2}" |
    grep . | tr '\n' '\0' | xargs -0 awk -v pattern="$1" '
      FNR == 1 { folder = FILENAME; sub(/\/[^\/]*$/, "", folder); name = ""; whole_file = /^\/\/go:build/ && $0 ~ pattern }
      /^func / { name = /^func (Test|Fuzz|Example)/ ? substr($2, 1, index($2, "(") - 1) : "" }
      name != "" && (whole_file || $0 ~ pattern) { print folder "\t" name; name = "" }'
}

# compile is quicker than `go test`, whose tests must not get this GOGC: a node sizes its heap only if that is unset.
compile() { GOGC=400 go list -test -export "$@" >/dev/null; }

# run_marked gives a command the flag -run with these tests, and their packages.
run_marked() { # the lines of `marked`, command
  local folders
  mapfile -t folders < <(cut -f 1 <<<"$1" | sort -u)
  "${@:2}" -count 1 -timeout 30m -run "^($(cut -f 2 <<<"$1" | sort -u | paste -sd '|'))\$" "${folders[@]}"
}

run_plain() { # the lines of `marked`
  local folders
  mapfile -t folders < <(cut -f 1 <<<"$1" | sort -u)
  compile "${e2e[@]}" "${folders[@]}" && run_marked "$1" go test "${e2e[@]}"
}

second_tier() { # packages
  local tests
  tests=$(marked '^//go:build .*e2e|tier[.](Long|Large)[(]' "$@") && run_plain "$tests"
}

# raced runs both tiers of some packages. The replay of a recorded log has one goroutine, so it needs no detector.
raced() { # packages
  local large plain status=0
  large=$(marked 'tier[.]Large[(]' "$@")
  plain=$(marked 'tier[.]Large[(]|^func TestRecordedLogs' "$@")
  scripts/race.sh --compile "$@"
  RUNLOG_BREADTH=narrow scripts/race.sh -count 1 -timeout 30m -skip RecordedLogs "$@" || status=$?
  run_plain "$plain" || status=$?
  [ "${RUNLOG_BREADTH:-}" = narrow ] || RAPID_CHECKS=10 run_marked "$large" scripts/race.sh || status=$?
  return "$status"
}

first_tier() {
  local packages status=0
  packages=$(except nomsgpack "${engine[@]}" "${gateway[@]}" | paste -sd ' ')
  GOFLAGS="${GOFLAGS:-} -count=1" make --silent test PACKAGES="$packages" || status=$?
  # Without the tag e2e, nothing else compiles the tests of these packages.
  compile "${engine[@]}" "${gateway[@]}" || status=$?
  second_tier "${readers[@]}" || status=$?
  return "$status"
}

case ${1:-} in
tests) first_tier ;;
race) raced "${engine[@]}" ;;
gateway) raced "${gateway[@]}" ;;
go)
  mapfile -t packages < <(except e2e "${engine[@]}" "${gateway[@]}" "${readers[@]}" "${own_steps[@]}")
  second_tier "${packages[@]}"
  ;;
build)
  compile ./...
  compile "${e2e[@]}" ./...
  scripts/race.sh --compile "${engine[@]}" "${gateway[@]}"
  ;;
*)
  echo "see the top of $0" >&2
  exit 2
  ;;
esac
