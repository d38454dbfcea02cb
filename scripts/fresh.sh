#!/usr/bin/env bash
# Runs the tests that take a seed, each time with a fresh offset for their seeds. It goes on after a failure, and prints
# the command that repeats it. A target is a Go package or a test file of another language.
#
#   scripts/fresh.sh --for 1h               rounds of all targets, each in a new order. The last target may end later
#   scripts/fresh.sh --for 10m ./fsm        only some targets
#   scripts/fresh.sh --offset 17 ./fsm      runs them once with this offset, and shows their output
#   scripts/fresh.sh --list                 prints the targets
set -euo pipefail
cd "$(dirname "$0")/.."

# What a test file contains if it takes a seed.
seeded_go='\brapid\.[A-Z]|\b[Ss]eeds\(|\btier\.SeedOffset\b'
seeded_javascript='^import \{.*\b(random|seedOffset)\b.*\} from ".*/stage\.js"'
seeded_python='^from seeds import |\bSEEDS\b'
limit=20m # for one target

fail() {
  echo "$1" >&2
  exit 2
}

all_targets() {
  git grep --untracked -lE "$seeded_go" -- '*_test.go' | sed 's|^|./|; s|/[^/]*$||' | sort -u
  git grep --untracked -lE "$seeded_javascript" -- '*.test.js' '*.test.mjs' test/durable/suite.mjs
  git grep --untracked -lE "$seeded_python" -- 'python/tests/*/test_*.py'
}

seconds_in() { # a time such as 90s, 10m or 1h
  local -A units=([s]=1 [m]=60 [h]=3600)
  [[ $1 =~ ^([1-9][0-9]*)([smh])$ ]] || fail "$1 is not a time such as 90s, 10m or 1h"
  echo $((BASH_REMATCH[1] * ${units[${BASH_REMATCH[2]}]}))
}

test_go() { # package
  local names
  names=$(grep -lE "$seeded_go" "$1"/*_test.go |
    xargs sed -nE 's/^func (Test\w*)\(\w+ \*testing\.T\).*/\1/p' | paste -sd '|')
  [ -n "$names" ] || fail "$1 has no test in the files that take a seed"
  # Without a fail file, rapid draws only from its seed.
  RAPID_SEED=$RUNLOG_SEED_OFFSET RAPID_NOFAILFILE=true go test -tags e2e,nomsgpack -count 1 -timeout 15m -run "^($names)\$" "$1"
}

test_javascript() { # file
  [[ $1 != test/* ]] || test/install "$(cut -d / -f 2 <<<"$1")"
  cd "$(dirname "$1")"
  case $1 in
  test/durable/*) go run . -only node -t 'Property-Based' ;;
  *)
    STEPS_ONLY='seed|a kill after a write' \
      node --experimental-vm-modules --test --test-force-exit --test-reporter=spec "$(basename "$1")"
    ;;
  esac
}

test_target() {
  case $1 in
  ./*) test_go "$1" ;;
  python/tests/adk_tests/*) PYTEST_ADDOPTS="-k $(basename "$1")" python/frameworks adk ;; # it has its own environment
  *.py) python/check newest pytest --quiet "${1#python/}" ;;
  *) test_javascript "$1" ;;
  esac
}

# attempt runs a target in a process group of its own, so that the limit and a signal end all its processes.
attempt() { # target, offset
  local status=0
  set -m # otherwise, a command in the background would ignore SIGINT, and tests send that signal
  RUNLOG_SEED_OFFSET=$2 timeout --verbose --kill-after 10s "$limit" scripts/fresh.sh --target "$1" </dev/null &
  running=$!
  set +m
  wait "$running" || status=$?
  running=
  return "$status"
}

failed() { # target, offset
  failures+=("make fresh ONLY=$1 OFFSET=$2")
  printf '== failed. To repeat it: %s\n' "${failures[-1]}"
}

# explore runs the targets in rounds, and prints the output of those that fail.
explore() { # seconds
  local end=$((SECONDS + $1)) target offset runs=0
  while ((SECONDS < end)); do
    for target in $(shuf -e "${targets[@]}"); do
      ((SECONDS < end)) || break
      offset=$(shuf -n 1 -i 1000-1000000000) runs=$((runs + 1))
      printf '== %s, offset %d (%ds)\n' "$target" "$offset" "$SECONDS"
      attempt "$target" "$offset" >"$scratch/output" 2>&1 && continue
      cat "$scratch/output"
      failed "$target" "$offset"
    done
  done
  printf '\n== %d runs of %d targets\n' "$runs" "${#targets[@]}"
  ((runs >= ${#targets[@]})) || echo "== the time was too short for $((${#targets[@]} - runs)) of them"
}

case ${1:-} in
--list)
  all_targets
  exit
  ;;
--target)
  test_target "$2"
  exit
  ;;
--for) seconds=$(seconds_in "${2:-}") ;;
--offset) [[ ${2:-} =~ ^[1-9][0-9]{0,9}$ ]] || fail "an offset is a whole number above 0" ;;
*) fail "see the top of $0" ;;
esac
known=$(all_targets)
targets=("${@:3}")
[ ${#targets[@]} -gt 0 ] || mapfile -t targets <<<"$known"
for target in "${targets[@]}"; do
  grep -qxF -- "$target" <<<"$known" || fail "$target is no target: see $0 --list"
done

scratch=$(mktemp -d)
running='' failures=()
trap '[ -z "$running" ] || kill "$running"; rm -rf "$scratch"' EXIT
trap 'exit 130' INT
unset RUNLOG_SEED FIRST # they would replace the offset
if [ -z "${RUNLOG_BINARY:-}" ]; then
  export RUNLOG_BINARY=$scratch/runlog
  go build -o "$RUNLOG_BINARY" ./cmd/runlog
fi

if [ "$1" = --for ]; then
  explore "$seconds"
else
  for target in "${targets[@]}"; do attempt "$target" "$2" || failed "$target" "$2"; done
fi
if [ ${#failures[@]} -gt 0 ]; then
  printf '\n== failed at commit %s (%ds)\n' "$(git describe --always --dirty)" "$SECONDS"
  printf '%s\n' "${failures[@]}"
  exit 1
fi
printf '== done (%ds)\n' "$SECONDS"
