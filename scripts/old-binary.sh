#!/usr/bin/env bash
# Prints the path of the runlog binary of a release or commit. See scripts/releases.sh. The first call builds it, in
# ~/.cache/runlog/binaries.
#
#   scripts/old-binary.sh 12
set -euo pipefail
cd "$(dirname "$0")/.."

commit=$(scripts/releases.sh "${1:?name a release}")
commit=$(git rev-parse "$commit^{commit}")
cache=${XDG_CACHE_HOME:-$HOME/.cache}/runlog/binaries
binary=$cache/runlog-$commit
if [ ! -x "$binary" ]; then
  mkdir -p "$cache"
  source=$(mktemp -d "$cache/source.XXXXXX")
  trap 'rm -rf "$source"' EXIT
  scripts/old-source.sh "$commit" "$source"
  GOGC=400 go build -C "$source" -buildvcs=false -o runlog ./cmd/runlog
  mv "$source/runlog" "$binary" # in one step, because tests can call this script at the same time
fi
echo "$binary"
