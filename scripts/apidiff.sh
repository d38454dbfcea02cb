#!/usr/bin/env bash
# Fails if a program that uses the public Go packages of an earlier commit would no longer compile, or if a name or a
# parameter of its Python package is gone.
#
#   scripts/apidiff.sh [RELEASE]
set -euo pipefail
cd "$(dirname "$0")/.."

base=$(scripts/releases.sh "${1:-last}")
packages=(client client/eventfile client/steps client/steps/stepstest event projection server)

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
scripts/old-source.sh "$base" "$work/base"
GOBIN=$work go install golang.org/x/exp/cmd/apidiff@v0.0.0-20261211212107-2c960c75c82f

status=0
for package in "${packages[@]}"; do
  [ -d "$work/base/$package" ] || continue # the package is newer
  (cd "$work/base" && "$work/apidiff" -w "$work/base.api" "./$package")
  # apidiff prints the changes, but its exit code is 0.
  # LevelCurrent names the newest level, so its value grows.
  changes=$("$work/apidiff" -incompatible "$work/base.api" "./$package" | sed '/^- LevelCurrent: value changed/d')
  if [ -n "$changes" ]; then
    printf '%s is not compatible with %s:\n%s\n' "$package" "$base" "$changes"
    status=1
  else
    echo "$package is compatible with $base"
  fi
done
if [ -d "$work/base/python" ]; then
  if python3 scripts/pydiff.py "$work/base/python/src/runlog" python/src/runlog; then
    echo "the Python package is compatible with $base"
  else
    echo "the Python package is not compatible with $base"
    status=1
  fi
fi
exit $status
