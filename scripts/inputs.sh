#!/usr/bin/env bash
# The inputs of the steps of .ci/run. It skips a step that has passed on this machine with the same inputs.
#
#   scripts/inputs.sh files js go    prints each file of these steps, after its step
#   scripts/inputs.sh keys js go     prints a hash of the names, modes and contents of each step's files, after its step
#   scripts/inputs.sh machine        prints a hash of the toolchains and of the environment
#
# A step has the files that it lists here, and all files that no step lists. So a new kind of file selects all steps. If a test
# begins to read a file that only other steps list, add it to the test's step. The lock files stand for the libraries.
set -euo pipefail
cd "$(dirname "$0")/.."

# The binary embeds the manual, the web UI and the packages. They are no part of `server`, because few tests ask a node for them.
server() {
  list go.mod go.sum cmd/runlog/sample internal/timetable
  list '*.go' ':!*_test.go' ':!test' ':!proptest' ':!bench' ':!packaging' ':!examples'
}
go_tests() {
  server
  list client cmd event fsm internal projection proptest raftlog server 'gateway/*.go' 'gateway/*/testdata/*'
  decision_tables
}
decision_tables() { list test/{answers,two-interrupts}.json; }
sample_runs() { list internal/test 'projection/*testdata/*'; }
web() { list gateway/ui gateway/internal/manual docs '*/README.md' README.md CHANGELOG.md; }

js_engine() {
  list js package.json package-lock.json ':!js/tests/*.test.js' ':!js/README.md' \
    ':!js/src/ai-sdk' ':!js/ai-sdk.*' ':!js/page.*' ':!js/src/tanstack' ':!js/tanstack*'
}
js_package() { list js package.json package-lock.json ':!js/tests/*.test.js'; }

python_engine() {
  list python .python-version ':!python/tests/*_tests/*' ':!python/README.md' ':!python/src/runlog/'{adk,langgraph,openai_agents,pydantic_ai}
}
python_package() { list python .python-version ':!python/tests/*_tests/*'; }

# python_suite prints what each suite of python/tests needs. Its mock of the providers is in test/models.
python_suite() { # suite
  server
  python_engine
  list "python/tests/$1_tests" 'test/models/*' ':!test/models/*.test.js' ':!test/models/package-lock.json'
  decision_tables
}

# node_suite prints what each suite of test/run needs.
node_suite() { # suite
  server
  js_engine
  list "test/$1"
}

# listed prints the files that a step lists.
listed() {
  case $1 in
  install | quickstart) ;;
  lint) list .github .prettierrc.json python/tests/{adk,frameworks}_tests test/traces scripts/{check,inputs}.sh ;;
  tests) list '*.md' docs bench examples packaging proptest test/{arch,manual,mutation} LICENSE NOTICES.txt .dockerignore .git{attributes,ignore,-blame-ignore-revs} ;;
  race) go_tests ;;
  gateway) go_tests && web && js_package && list python/{src,LICENSE} LICENSE ;;
  go) go_tests && list test/{crash,faults,lasting,mistakes,host/agent} 'test/*.go' examples/{steps,supervisor} docs/openapi.json docs/howto/{cluster,secure}.md ;;

  python) python_suite core && python_package && list docs/{howto,reference} ;;
  python-models) python_suite models && python_package && list docs/howto examples/recipes ;;
  langgraph) python_suite langgraph && list python/src/runlog/langgraph docs/{howto,reference} python/README.md examples/{chat-page,langgraph} ;;
  openai-agents) python_suite openai_agents && list python/src/runlog/openai_agents docs/howto ;;
  pydantic-ai) python_suite pydantic_ai && list python/src/runlog/pydantic_ai docs/howto ;;

  host | export | durable) node_suite "$1" && sample_runs ;;
  agui) node_suite agui && js_package && sample_runs && list docs/howto python/{check,environment,requirements} ;;
  js) node_suite js && js_package && decision_tables && list js/tests README.md docs/{howto,reference,openapi.json} examples test/models/attachments.json ;;
  steps) node_suite steps && python_engine && list docs/openapi.json ;;
  stored) node_suite stored && js_package && python_package && list test/host/agent ;;
  tanstack) node_suite tanstack && js_package ;;
  archive) server && list test/archive internal/test docs/{howto,reference} ;;
  page) node_suite page && web && list test/browser/chromium.mjs ;;
  *) list "test/$1" ;;
  esac
}

# list prints the mode, the hash and the name of the files that match some pathspecs of git.
list() { git -c core.quotePath=false ls-files --stage -- "$@"; }

# index_working_tree lets `list` see the files as they are now, also new ones. The repository does not change.
index_working_tree() {
  cp -p "$(git rev-parse --git-path index)" "$scratch/index"
  export GIT_INDEX_FILE=$scratch/index
  git ls-files -z --modified --others --exclude-standard | git update-index --add --remove --info-only -z --stdin
}

# prepare finds the files that no step lists.
prepare() {
  scratch=$(mktemp -d)
  trap 'rm -rf "$scratch"' EXIT
  index_working_tree
  local step
  for step in $(RUNLOG_BREADTH=all scripts/suites.sh); do listed "$step"; done >"$scratch/listed"
  list | awk 'FILENAME != "-" { listed[$0]; next } !($0 in listed)' "$scratch/listed" - >"$scratch/unlisted"
  with_lists=$(RUNLOG_BREADTH=narrow scripts/suites.sh | grep -vxE 'lint|tests')
}

# inputs prints all files of a step. `lint` and `tests` read each file. So may a step that only `.ci/run all` has, because it lists
# just its own folder.
inputs() { # step
  if grep -qxF "$1" <<<"$with_lists"; then
    listed "$1" | LC_ALL=C sort -u -t $'\t' -k 2 - "$scratch/unlisted"
  else
    list
  fi
}

# variables prints those of the environment that a file names, such as STEPS_ONLY. This comment names the ones that only a
# toolchain reads: NODE_OPTIONS, PYTEST_ADDOPTS, PYTHONWARNINGS, TZ, LANG. The breadth is left out, so a pass of `all` counts.
variables() {
  local name
  for name in $(git grep -I --untracked -howFf <(compgen -e | grep -vxE '_|PWD|OLDPWD|SHLVL|RUNLOG_BREADTH') | LC_ALL=C sort -u); do
    echo "$name=${!name}"
  done
}

machine() {
  uname -srm
  id -u
  go env GOVERSION GOFLAGS GOEXPERIMENT CGO_ENABLED
  for program in node npm python3 gcc "${CHROMIUM:-/usr/bin/chromium}"; do "$program" --version 2>&1 || true; done
  variables
  [ -z "${RUNLOG_BINARY:-}" ] || git hash-object "$RUNLOG_BINARY"
}

case ${1:-} in
files)
  prepare
  for step in "${@:2}"; do inputs "$step" | cut -f 2 | sed "s/^/$step\t/"; done
  ;;
keys)
  prepare
  for step in "${@:2}"; do
    printf '%s ' "$step"
    inputs "$step" | git hash-object --stdin
  done
  ;;
machine) machine | git hash-object --stdin ;;
*)
  echo "see the top of $0" >&2
  exit 2
  ;;
esac
