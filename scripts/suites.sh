#!/usr/bin/env bash
# The steps of .ci/run, which include the suites of conformance/run. To add a suite, add its row here.
#
#   scripts/suites.sh                      prints all steps
#   scripts/suites.sh conformance          prints the suites of conformance/run
#   scripts/suites.sh group programs       prints the steps of a group. The end of .ci/run says when each group runs
#   scripts/suites.sh needs agents page    prints what scripts/need.sh must find for some steps, beyond the usual tools
set -euo pipefail

table() {
  cat <<'TABLE'
# step       group      kind         needs
quickstart   readme     own
tests        readme     own
source       linters    own
go           processes  own
host         waiting    conformance
python       waiting    own
go-chat      waiting    conformance
agui         packages   conformance
export       packages   conformance
openapi      packages   conformance
js           packages   conformance
models       packages   conformance
steps        packages   conformance
durable      alone      conformance
tanstack     alone      conformance
proxies      programs   conformance  apt-get
browser      programs   conformance  chromium
page         programs   conformance  chromium
apps         programs   conformance  chromium
copilotkit   programs   conformance  chromium
agents       programs   conformance  ip namespaces
archive      programs   conformance
race         named      own
TABLE
}

rows() { table | sed 1d; }

case ${1:-} in
"") rows | awk '{ print $1 }' ;;
conformance) rows | awk '$3 == "conformance" { print $1 }' ;;
group) rows | awk -v group="$2" '$2 == group { print $1 }' ;;
needs) rows | awk -v steps=" ${*:2} " 'index(steps, " " $1 " ") { for (i = 4; i <= NF; i++) print $i }' | sort -u ;;
*)
  echo "see the top of $0" >&2
  exit 2
  ;;
esac
