#!/usr/bin/env bash
# Checks that this machine has what some tests need. For root, it installs missing programs from Debian's packages.
# It lists all that is still missing, and then fails.
#
#   scripts/need.sh node chromium micromamba
#
# Three names are not programs: `history` is the whole git history, `namespaces` the right to create a network namespace, and `jdk`
# a JDK 25 or later.
# For `uv`, a python3 with venv is enough, because python/environment can then install uv.
set -euo pipefail

# releases fails with the cause if this clone lacks a release.
releases() {
	local table level
	table=$(dirname "$0")/releases.sh
	for level in $("$table"); do "$table" "$level" >/dev/null || return; done
}

has() {
	case $1 in
	chromium) [ -x "${CHROMIUM:-/usr/bin/chromium}" ] ;;
	node) node -e 'process.exit(parseInt(process.versions.node) >= 26 ? 0 : 1)' ;;
	history) releases ;;
	jdk) javac --release 25 --version ;;
	namespaces) [ "$UID" = 0 ] || unshare --net --map-root-user true ;;
	uv) command -v uv || python3 -c 'import ensurepip, venv' ;;
	*) command -v "$1" ;;
	esac >/dev/null 2>&1
}

# packages prints Debian's packages for a program, or nothing. Debian's Node.js and JDK are too old.
packages() {
	case $1 in
	chromium | curl | git | make | python3) echo "$1" ;;
	gcc) echo gcc libc6-dev ;;
	ip) echo iproute2 ;;
	mvn) echo maven ;;
	ps) echo procps ;;
	uv) echo python3-venv ;;
	esac
}

advice() {
	case $1 in
	apt-get) echo "use Debian or Ubuntu: the tests of proxies unpack their nginx and HAProxy" ;;
	chromium) echo "set CHROMIUM to the path of Chrome or Chromium. On Debian: sudo apt-get install chromium" ;;
	go) echo "install it from https://go.dev/dl/" ;;
	history) releases 2>&1 ;;
	jdk) echo "install a JDK 25 or later from https://adoptium.net" ;;
	micromamba) echo "see https://mamba.readthedocs.io/en/latest/installation/micromamba-installation.html" ;;
	namespaces) echo "allow user namespaces. On Ubuntu: sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0" ;;
	node | npm) echo "install Node.js 26 or later from https://nodejs.org" ;;
	uv) echo "install it from https://docs.astral.sh/uv/, or: sudo apt-get install python3-venv" ;;
	*) echo "sudo apt-get install $(packages "$1")" ;;
	esac
}

installable=$(for name in "$@"; do has "$name" || packages "$name"; done)
if [ -n "$installable" ] && [ "$UID" = 0 ] && has apt-get; then
	apt-get update -qq
	# shellcheck disable=SC2086 # one argument for each package
	apt-get install -y -qq --no-install-recommends $installable >/dev/null
fi

missing=$(for name in "$@"; do has "$name" || printf '  %-11s %s\n' "$name" "$(advice "$name")"; done | sort -u)
if [ -n "$missing" ]; then
	printf 'These tests need what this machine lacks:\n%s\n' "$missing" >&2
	exit 1
fi
