#!/usr/bin/env bash
# The releases with which every later version stays compatible. Scripts and tests name a release by its level.
#
#   scripts/releases.sh          prints the levels, the oldest first
#   scripts/releases.sh 12       prints the commit of a release. It also takes `last`, and any commit
set -euo pipefail
cd "$(dirname "$0")/.."

commits=(
  [3]=2afd720
  [5]=9ba5a33
  [7]=06136c83
  [9]=05d2caab
  [11]=e089cd4c
  [12]=56c10766
  [13]=e8ab2fd2
  [14]=5ad7ccf2
  [15]=a141172b
  [16]=c5762c39
  [17]=14010ce7
  [18]=913d52ed
  [19]=5235bda66
)

fail() {
  echo "$1" >&2
  exit 2
}

levels=("${!commits[@]}")
case ${1:-} in
"")
  printf '%s\n' "${levels[@]}"
  exit
  ;;
last) commit=${commits[levels[${#levels[@]} - 1]]} ;;
[1-9] | [1-9][0-9]) commit=${commits[$1]:-} ;;
*) commit=$1 ;;
esac
[ -n "$commit" ] || fail "no release has level $1. The levels are ${levels[*]}"

if ! git cat-file -e "$commit^{commit}" 2>/dev/null; then
  shallow=$(git rev-parse --is-shallow-repository) || fail "commit $commit needs a git clone of runlog"
  [ "$shallow" = false ] || fail "this shallow clone lacks commit $commit: run git fetch --unshallow"
  fail "this clone is not shallow, but it lacks commit $commit: fetch from a repository with the original history"
fi
echo "$commit"
