#!/usr/bin/env bash
# Runs only the Go tests that the build tag e2e adds to some packages, so that the first tier does not run again.
#
#   scripts/tagged-tests.sh go test -v -- ./cmd/runlog ./host
set -euo pipefail
cd "$(dirname "$0")/.."

command=()
while [ "${1:?the packages follow after --}" != -- ]; do
  command+=("$1")
  shift
done
shift

test_files() { go list -e -f '{{range .TestGoFiles}}{{$.Dir}}/{{println .}}{{end}}{{range .XTestGoFiles}}{{$.Dir}}/{{println .}}{{end}}' "$@" | sort; }
usual=$(test_files "$@")
tagged=$(test_files -tags e2e "$@")

packages=() names=()
while read -r file; do
  [ -n "$file" ] || continue
  while read -r name; do
    packages+=("${file%/*}")
    names+=("$name")
  done < <(sed -nE 's/^func ((Test|Fuzz)[A-Za-z0-9_]*)\([a-z_]+ \*testing\.[TF]\).*/\1/p' "$file")
done < <(comm -13 <(echo "$usual") <(echo "$tagged"))
[ ${#names[@]} -gt 0 ] || { echo "these packages have no tests with the tag e2e" >&2; exit 2; }

IFS='|'
exec "${command[@]}" -tags e2e -count 1 -timeout 30m -run "^(${names[*]})\$" "${packages[@]}"
