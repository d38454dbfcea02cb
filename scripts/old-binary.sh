#!/usr/bin/env bash
# Prints the path of the runlog binary of an earlier commit. The first call builds it, in ~/.cache/runlog/binaries.
#
#   scripts/old-binary.sh 9ba5a33
set -euo pipefail
cd "$(dirname "$0")/.."

commit=$(git rev-parse --verify --quiet "${1:?name a commit}^{commit}") || {
  echo "this clone does not have commit $1: run git fetch --unshallow" >&2
  exit 2
}
cache=${XDG_CACHE_HOME:-$HOME/.cache}/runlog/binaries
binary=$cache/runlog-$commit
if [ ! -x "$binary" ]; then
  mkdir -p "$cache"
  source=$(mktemp -d "$cache/source.XXXXXX")
  trap 'rm -rf "$source"' EXIT
  git archive "$commit" | tar -x -C "$source"
  go build -C "$source" -buildvcs=false -o runlog ./cmd/runlog
  mv "$source/runlog" "$binary" # in one step, because tests can call this script at the same time
fi
echo "$binary"
