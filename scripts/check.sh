#!/usr/bin/env bash
# Runs the linters and the tests for the files that have changed. .ci/run has the checks for each commit.
#
#   scripts/check.sh           what differs from main, with the files that are not committed
#   scripts/check.sh HEAD~3    what differs from another commit
#
# A Go file gets both tiers of its package's tests. A file in JavaScript or Python gets the tests that have its name, or its folder's name.
# If there is none, it gets a general test of its package. The end lists the files without a test of their own.
set -euo pipefail
shopt -s nullglob
cd "$(dirname "$0")/.."
export RUNLOG_BREADTH=narrow

commands=()
untested=()
to_format=() # JavaScript and TypeScript

# plan adds a command, unless it is planned already.
plan() {
  local command planned
  command=$(printf '%q ' "$@")
  for planned in ${commands[@]+"${commands[@]}"}; do
    [ "$planned" != "$command" ] || return 0
  done
  commands+=("$command")
}

# no_test notes that no planned test is about a file.
no_test() { # file, the command that tests it
  untested+=("$1: run $2")
}

# nearest prints the nearest folder above a path that has a file of some pattern. It prints . if there is none.
nearest() { # path, pattern
  local folder
  folder=$(dirname "$1")
  while [ "$folder" != . ] && ! compgen -G "$folder/$2" >/dev/null; do folder=$(dirname "$folder"); done
  echo "$folder"
}

lint_go() { # folder
  local staticcheck
  staticcheck=$(go tool -n staticcheck)
  cd "$1"
  gofmt -d ./*.go
  go vet -tags e2e,soak,nomsgpack .
  "$staticcheck" -tags e2e,soak,nomsgpack .
}

# Tests of the second tier build the binary, whose sources Go's cache of results does not know.
test_go() { # folder
  go test -C "$1" -tags e2e,nomsgpack -count 1 -timeout 30m .
}

lint_suite() { # a suite of test/run
  test/install "$1"
  npm run --prefix "test/$1" --silent --if-present lint
}

test_javascript() { # file
  cd "$(dirname "$1")"
  node --experimental-vm-modules --test --test-force-exit --test-reporter=dot "$(basename "$1")"
}

# check_go_tests notes a file whose package has no tests, or tests that need more than the tag e2e.
check_go_tests() { # file
  local folder
  folder=$(dirname "$1")
  [[ $1 != */testdata/* ]] || folder=${1%%/testdata/*}
  [ "$folder" != docs ] || folder=test/manual
  if grep -qs '^//go:build [^|]*soak' "$1"; then
    no_test "$1" "make soak PACKAGES=./$folder"
  elif ! compgen -G "$folder/*_test.go" >/dev/null; then
    no_test "$1" "make test e2e"
  fi
}

plan_go() { # file
  plan lint_go "$(nearest "$1" '*.go')"
  case $1 in
  test/archive/*) plan test/run archive ;;
  docs/*) plan test_go test/manual ;;
  *) plan test_go "$(nearest "$1" '*_test.go')" ;;
  esac
  # The tests of these packages cover the packages below them.
  [[ ! $1 =~ ^(fsm|gateway|raftlog|projection)/ || $1 = *_test.go ]] || plan test_go "${1%%/*}"
  [[ $1 != gateway/* || $1 = *_test.go ]] || plan test_go gateway/internal/apitest
  plan go test ./test/arch
  [[ $1 = *_test.go || $1 = */testdata ]] || plan go build ./... # other packages can use a changed name
}

plan_javascript() { # file, the suite that lints it
  local name folder test tests
  name=$(basename "${1%%.*}") folder=$(basename "$(dirname "$1")")
  plan lint_suite "$2"
  [[ ! $2 =~ ^(host|models|tanstack)$ ]] || plan lint_suite js
  tests=("test/$2"/{"$name","$folder"}.test.*js)
  [ "$2" != js ] || tests+=(js/tests/{"$name","$folder"}.test.*js)
  if [ ${#tests[@]} = 0 ]; then
    no_test "$1" "test/run $2"
    case $1 in
    js/*) tests=(js/tests/steps.test.js) ;;
    gateway/ui/*) tests=(test/page/host.test.js) ;;
    *) return ;;
    esac
  fi
  for test in "${tests[@]}"; do plan test_javascript "$test"; done
}

plan_python() { # file
  local name folder test suite=core general=steps
  name=$(basename "$1" .py) folder=$(basename "$(dirname "$1")")
  name=${name#test}
  case $1 in
  */langgraph*) suite=langgraph general=invoke ;;
  */models*) suite=models general=requests ;;
  */openai_agents*) suite=openai_agents general=agents ;;
  esac
  plan python/check lint
  for test in "tests/${suite}_tests"/test_{"${name#_}","${folder#_}"}.py; do
    [ -f "python/$test" ] || continue
    plan python/check newest pytest --quiet "$test"
    return
  done
  no_test "$1" python/check
  plan python/check newest pytest --quiet "tests/${suite}_tests/test_$general.py"
}

# plan_declarations plans the tests that compare the code with its lists of names, and with the manual.
plan_declarations() { # file
  case $1 in
  *_test.go | */testdata/* | js/tests/*) ;;
  *.go | docs/openapi.* | docs/reference/*)
    plan go test ./gateway/internal/names
    plan go test ./cmd/runlog -run GeneratedPages
    plan go test ./test/manual
    ;;
  js/*.js | js/*.ts)
    plan test_javascript test/js/declarations.test.js
    plan go test ./test/manual
    ;;
  python/src/*) plan go test ./test/manual ;;
  esac
}

plan_file() {
  case $1 in
  go.mod | go.sum) plan make test ;;
  */testdata/* | *.go)
    plan_go "${1/\/testdata\/*//testdata}"
    check_go_tests "$1"
    ;;
  docs/openapi.*) plan go test ./gateway/internal/apitest -run OpenAPI ;;
  *.md | docs/*) plan go test ./test/manual ;;
  python/requirements/*)
    plan python/check lint
    plan python/check "$(basename "$1" .txt)" pytest --quiet tests/core_tests/test_steps.py
    plan go test ./test/manual # the manual names the tested versions
    ;;
  *.py | python/*.toml) plan_python "$1" ;;
  gateway/ui/*) plan_javascript "$1" page ;;
  examples/recipes/*.js) plan_javascript "$1" models ;;
  js/* | package*.json | examples/research/*) plan_javascript "$1" js ;;
  .ci/run | scripts/suites.sh | scripts/inputs.sh | scripts/go-tests.sh | scripts/check.sh)
    plan .ci/lint scripts
    plan test_go test/arch
    ;;
  .github/*)
    plan .ci/lint scripts
    no_test "$1" "the workflow on GitHub"
    ;;
  *)
    local suite
    suite=$(cut -d / -f 2 <<<"$1")
    if grep -qs '^#!.*bash$' "$1"; then
      plan .ci/lint scripts
      no_test "$1" "the script"
    elif [[ $1 = test/* && -f test/$suite/package.json ]]; then
      plan_javascript "$1" "$suite"
    else
      no_test "$1" .ci/run
    fi
    ;;
  esac
}

base=$(git merge-base "${1:-main}" HEAD) || {
  echo "name the commit to compare with, as in: make check BASE=origin/main" >&2
  exit 2
}
while IFS= read -r -d '' file; do
  plan_file "$file"
  [[ ! $file =~ \.(m?js|jsx|tsx?)$ || $file = gateway/ui/libraries/* || ! -f $file ]] || to_format+=("$file")
  plan_declarations "$file"
  # A narrow run skips these tests.
  [[ ! $file =~ \.(go|js)$ ]] || ! grep -qsE '(release\.Binary|tier\.Broad|needsRelease)\(' "$file" || no_test "$file" ".ci/run all"
done < <(git diff -z --name-only --no-renames "$base" && git ls-files -z --others --exclude-standard)
[ ${#to_format[@]} = 0 ] || plan scripts/prettier.sh --check "${to_format[@]}"
if [ ${#commands[@]} = 0 ] && [ ${#untested[@]} = 0 ]; then
  echo "nothing was checked. If your change is already committed on main, run: make check BASE=HEAD~1"
  exit
fi
# All commands run, so that one check finds all omissions. With "if" or "||", bash would ignore failures inside a function.
set +e
trap 'exit 130' INT # go test handles Ctrl-C, so bash would go on
failed=()
for command in ${commands[@]+"${commands[@]}"}; do
  printf '== %s(%ds)\n' "$command" "$SECONDS"
  (
    set -e
    eval "$command"
  )
  [ $? = 0 ] || failed+=("${command% }")
done
[ ${#untested[@]} = 0 ] || printf '== found no test for %s\n' "${untested[@]}"
if [ ${#failed[@]} != 0 ]; then
  printf '== failed: %s\n' "${failed[@]}"
  exit 1
fi
if [ ${#untested[@]} != 0 ]; then
  printf '== nothing failed, but not all changed files have a test (%ds)\n' "$SECONDS"
  exit
fi
printf '== passed (%ds)\n' "$SECONDS"
