#!/usr/bin/env bash
# Runs only the Go tests that the build tag e2e adds to some packages, so that the first tier does not run again. These are
# the tests in files with that tag, and the tests that begin with tier.Long or tier.Large.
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

# added prints the lines of a file that have the tests of the second tier.
added() { # file
  if [[ $'\n'$usual$'\n' = *$'\n'"$1"$'\n'* ]]; then grep -B 1 -E 'tier\.(Long|Large)\(' "$1"; else cat "$1"; fi
}

packages=() names=()
while read -r file; do
  [ -n "$file" ] || continue
  while read -r name; do
    packages+=("${file%/*}")
    names+=("$name")
  done < <(added "$file" | sed -nE 's/^func ((Test|Fuzz)[A-Za-z0-9_]*)\([a-z_]+ \*testing\.[TF]\).*/\1/p')
done <<<"$tagged"
[ ${#names[@]} -gt 0 ] || { echo "these packages have no tests with the tag e2e" >&2; exit 2; }

IFS='|'
# The tag nomsgpack saves the compilation of a codec that runlog does not use.
exec "${command[@]}" -tags e2e,nomsgpack -count 1 -timeout 30m -run "^(${names[*]})\$" "${packages[@]}"
