#!/usr/bin/env bash
# Compares the Go benchmarks of two commits with benchstat. The commits are measured in turn, so other work on the
# machine slows both. Uncommitted changes are not included.
#
#   scripts/bench-compare.sh [-b REGEXP] [-n ROUNDS] [-p "PACKAGE …"] BASE [NEW]
#
# By default it runs all benchmarks ten times, in all packages that have any, and NEW is HEAD.
set -euo pipefail
cd "$(dirname "$0")/.."

bench=. rounds=10 packages=
while getopts b:n:p: flag; do
  case $flag in
    b) bench=$OPTARG ;;
    n) rounds=$OPTARG ;;
    p) packages=$OPTARG ;;
    *) sed -n '2,/^set/s/^# \{0,1\}//p' "$0" >&2; exit 2 ;;
  esac
done
shift $((OPTIND - 1))
[ $# -ge 1 ] || { echo "bench-compare: name the commit to compare with" >&2; exit 2; }
base=$(git rev-parse --verify "$1^{commit}") new=$(git rev-parse --verify "${2:-HEAD}^{commit}")
: "${packages:=$(git grep -l '^func Benchmark' "$new" -- '*_test.go' | sed 's/^[^:]*://; s|/[^/]*$||' | sort -u)}"

work=$(mktemp -d "${TMPDIR:-/tmp}/runlog-bench-XXXXXX")
trap 'git worktree remove --force "$work/base"; git worktree remove --force "$work/new"; rm -rf "$work"' EXIT
git worktree add --quiet --detach "$work/base" "$base"
git worktree add --quiet --detach "$work/new" "$new"
for side in base new; do
  for package in $packages; do
    [ ! -d "$work/$side/$package" ] || (cd "$work/$side/$package" && go test -tags e2e,soak -c -o bench.test .)
  done
done
for round in $(seq "$rounds"); do
  echo "round $round" >&2
  for side in base new; do
    for package in $packages; do
      [ ! -x "$work/$side/$package/bench.test" ] ||
        (cd "$work/$side/$package" && ./bench.test -test.run '^$' -test.bench "$bench" -test.benchmem) >>"$work/$side.txt"
    done
  done
done
go tool benchstat "base=$work/base.txt" "new=$work/new.txt"
