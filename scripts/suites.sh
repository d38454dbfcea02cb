#!/usr/bin/env bash
# The steps of .ci/run, which include the suites of test/run. To add a suite, add its row here, and its files to inputs.sh.
#
#   scripts/suites.sh                      prints the steps of .ci/run all. With RUNLOG_BREADTH=narrow, those of .ci/run
#   scripts/suites.sh group busy           prints those of a group. The end of .ci/run says when each group runs
#   scripts/suites.sh conformance          prints those that are suites of test/run
#   scripts/suites.sh budget go            prints the minutes of a step. Without a step, those of a whole run
#   scripts/suites.sh needs agents page    prints what scripts/need.sh must find for some steps, beyond the usual tools
set -euo pipefail

# `run` and `all` are the budgets in .ci/run and in .ci/run all: the minutes of wall time on two cores, with warm caches. A step
# with a dash runs only in `all`. The budget of .ci/run is full, so a new suite takes its minutes from another, or gets a dash.
table() {
  cat <<'TABLE'
# step         group    run   all   kind         needs
install        first    1.5   4     own
lint           first    3     4     own
quickstart     first    0.5   0.5   own
tests          first    2     2     own
race           first    4     10    own
gateway        first    2     4     own
go             first    7     9     own
host           waiting  1     1     conformance
python         waiting  6     12    own
python-models  waiting  1     4     own
langgraph      waiting  2     9     own
openai-agents  waiting  1     4     own
pydantic-ai    waiting  1     2     own
go-chat        waiting  -     1     conformance
agui           busy     2.5   2.5   conformance
export         busy     0.5   0.5   conformance
openapi        busy     -     1     conformance
js             busy     6     14    conformance
models         busy     -     5.5   conformance
steps          busy     4     9     conformance
stored         last     1.5   4     conformance
durable        last     2     2     conformance
tanstack       last     0.5   0.5   conformance
archive        last     1     1     conformance
page           last     4.5   4.5   conformance  chromium
browser        last     -     5     conformance  chromium
proxies        last     -     2     conformance  apt-get
apps           last     -     8     conformance  chromium
copilotkit     last     -     2     conformance  chromium
agents         last     -     3     conformance  ip namespaces
TABLE
}

# rows prints the step, group, budget and kind of each step of this breadth.
rows() {
  table | awk -v breadth="${RUNLOG_BREADTH:-}" '
    NR > 1 { budget = breadth == "narrow" ? $3 : $4; if (budget != "-") print $1, $2, budget, $5 }'
}

# The groups `waiting` and `busy` run at the same time, so only the longer one counts.
whole_budget() {
  rows | awk '
    { sum[$2] += $3 }
    END { print sum["first"] + (sum["waiting"] > sum["busy"] ? sum["waiting"] : sum["busy"]) + sum["last"] }'
}

case ${1:-} in
"") rows | awk '{ print $1 }' ;;
group) rows | awk -v group="$2" '$2 == group { print $1 }' ;;
conformance) rows | awk '$4 == "conformance" { print $1 }' ;;
budget) if [ $# = 1 ]; then whole_budget; else rows | awk -v step="$2" '$1 == step { print $3 }'; fi ;;
needs) table | awk -v steps=" ${*:2} " 'index(steps, " " $1 " ") { for (i = 6; i <= NF; i++) print $i }' | sort -u ;;
*)
  echo "see the top of $0" >&2
  exit 2
  ;;
esac
