#!/usr/bin/env bash
# Replaces the time zones in the binary with the newest ones of Debian. Run it before a release, after apt-get update.
# The data is IANA's time zone database, which is in the public domain.
set -euo pipefail
target=$(cd "$(dirname "$0")/.." && pwd)/internal/timetable/zones.zip
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
cd "$scratch"

apt-get download -qq tzdata
dpkg -x tzdata_*.deb .
PATH=$PATH:/usr/sbin zic -b fat -d zones usr/share/zoneinfo/tzdata.zi
sed -n '1s/^# version //p' usr/share/zoneinfo/tzdata.zi | tee zones/+VERSION
cd zones
find . -exec touch -t 200001010000 {} + # the same data gives the same file
python3 -m zipfile -c "$target" *
