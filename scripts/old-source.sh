#!/usr/bin/env bash
# Unpacks the files of a release or commit into a folder. See scripts/releases.sh. Further arguments choose some paths.
#
#   scripts/old-source.sh 12 old js python/src
set -euo pipefail
root=$(dirname "$0")/..

commit=$("$root/scripts/releases.sh" "${1:?name a release}")
mkdir -p "${2:?name a folder}"
git -C "$root" archive "$commit" "${@:3}" | tar -x -C "$2"
