#!/usr/bin/env bash
# Runs the linters and short tests for the files that have changed. .ci/run runs all checks.
#
#   scripts/check.sh           what differs from main, with the files that are not committed
#   scripts/check.sh HEAD~3    what differs from another commit
#
# A Go file gets the tests of its package. A file in JavaScript or Python gets the tests that have its name, or its folder's name.
# If there is none, it gets a general test of its package.
set -euo pipefail
shopt -s nullglob
cd "$(dirname "$0")/.."

commands=()

# plan adds a command, unless it is planned already.
plan() {
  local command planned
  command=$(printf '%q ' "$@")
  for planned in ${commands[@]+"${commands[@]}"}; do
    [ "$planned" != "$command" ] || return 0
  done
  commands+=("$command")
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
  go vet -tags e2e,soak .
  "$staticcheck" -tags e2e,soak .
}

# test_go passes for a package that has only tests of the second tier.
test_go() { # folder
  [ -z "$(go list -C "$1" -e -f '{{if or .TestGoFiles .XTestGoFiles}}yes{{end}}')" ] || go test -C "$1" -short -vet=off .
}

lint_suite() { # a suite of conformance/run
  conformance/install "$1"
  npm run --prefix "conformance/$1" --silent --if-present lint
}

test_javascript() { # file
  PATH=$(scripts/node22.sh):$PATH
  cd "$(dirname "$1")"
  node --experimental-vm-modules --test --test-force-exit --test-reporter=dot "$(basename "$1")"
}

plan_go() { # file
  plan lint_go "$(nearest "$1" '*.go')"
  plan test_go "$(nearest "$1" '*_test.go')"
  # The tests of these packages cover the packages below them.
  [[ ! $1 =~ ^(fsm|gateway|raftlog|projection)/ || $1 = *_test.go ]] || plan test_go "${1%%/*}"
  plan test_go internal/test/arch
  [[ $1 = *_test.go || $1 = */testdata ]] || plan go build ./... # other packages can use a changed name
}

plan_javascript() { # file, the suite that lints it
  local name folder test tests
  name=$(basename "${1%%.*}") folder=$(basename "$(dirname "$1")")
  plan lint_suite "$2"
  [[ ! $2 =~ ^(host|models|tanstack)$ ]] || plan lint_suite js
  tests=("conformance/$2"/{"$name","$folder"}.test.*js)
  [ "$2" != js ] || tests+=(js/tests/{"$name","$folder"}.test.*js)
  if [ ${#tests[@]} = 0 ]; then
    case $1 in
    js/*) tests=(js/tests/steps.test.js) ;;
    ui/*) tests=(conformance/page/host.test.js) ;;
    *) echo "no short test for $1: use conformance/run $2" && return ;;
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
  for test in "tests/${suite}_tests"/test_{"${name#_}","${folder#_}","$general"}.py; do
    [ -f "python/$test" ] || continue
    plan python/check newest pytest --quiet "$test"
    return
  done
}

# plan_declarations plans the tests that compare the code with its lists of names, and with the manual.
plan_declarations() { # file
  case $1 in
  *_test.go | */testdata/* | js/tests/*) ;;
  *.go | docs/openapi.* | docs/reference/*)
    plan test_go gateway/internal/names
    plan go test -vet=off ./cmd/runlog -run GeneratedPages
    plan test_go docs
    ;;
  js/*.js | js/*.ts)
    plan test_javascript conformance/js/declarations.test.js
    plan test_go docs
    ;;
  python/src/*) plan test_go docs ;;
  esac
}

plan_file() {
  case $1 in
  go.mod | go.sum) plan go test -short ./... ;;
  */testdata/* | *.go) plan_go "${1/\/testdata\/*//testdata}" ;;
  docs/openapi.*) plan go test ./gateway -run OpenAPI ;;
  *.md | docs/*) plan test_go docs ;;
  python/requirements/*)
    plan python/check lint
    plan python/check "$(basename "$1" .txt)" pytest --quiet tests/core_tests/test_steps.py
    plan test_go docs # the manual names the tested versions
    ;;
  *.py | python/*.toml) plan_python "$1" ;;
  ui/*) plan_javascript "$1" page ;;
  js/* | examples/research/*) plan_javascript "$1" js ;;
  .github/*) plan .ci/source scripts ;;
  *)
    local suite
    suite=$(cut -d / -f 2 <<<"$1")
    if grep -qs '^#!.*bash$' "$1"; then
      plan .ci/source scripts
    elif [[ $1 = conformance/* && -f conformance/$suite/package.json ]]; then
      plan_javascript "$1" "$suite"
    else
      echo "no quick check for $1: use .ci/run"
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
  plan_declarations "$file"
done < <(git diff -z --name-only --no-renames "$base" && git ls-files -z --others --exclude-standard)
if [ ${#commands[@]} = 0 ]; then
  echo "nothing was checked. If your change is already committed on main, run: make check BASE=HEAD~1"
  exit
fi
# All commands run, so that one check finds all omissions. With "if" or "||", bash would ignore failures inside a function.
set +e
trap 'exit 130' INT # go test handles Ctrl-C, so bash would go on
failed=()
for command in "${commands[@]}"; do
  printf '== %s(%ds)\n' "$command" "$SECONDS"
  (
    set -e
    eval "$command"
  )
  [ $? = 0 ] || failed+=("${command% }")
done
if [ ${#failed[@]} != 0 ]; then
  printf '== failed: %s\n' "${failed[@]}"
  exit 1
fi
printf '== passed (%ds)\n' "$SECONDS"
