# The checks are in .ci/run. This file prepares one machine for each of its steps.
# A pull request runs the steps of `.ci/run`, and main those of `.ci/run all`.
name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

env:
  ALL: ${{ github.event_name == 'push' && 'all' || '' }}

concurrency:
  group: ci-${{ github.event.pull_request.number || github.sha }}
  cancel-in-progress: true

jobs:
  list:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    outputs:
      steps: ${{ steps.list.outputs.steps }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - id: list
        shell: bash
        run: | # each job installs only what its step needs
          .ci/run ${ALL:+all} --list | grep -vx install |
            jq --raw-input --null-input --raw-output '"steps=\([inputs])"' >>"$GITHUB_OUTPUT"

  # Go keeps the results of tests in its build cache. So only this job, which runs no test, saves that cache.
  build:
    if: github.event_name == 'push'
    runs-on: ubuntu-24.04
    timeout-minutes: 40
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: ./.github/actions/prepare
      - run: .ci/run all build
      - uses: actions/cache/save@v4
        with:
          path: |
            ~/go/pkg/mod
            ~/.cache/go-build
            ~/.cache/runlog/binaries
          key: build-${{ github.sha }}

  step:
    name: ${{ matrix.step }}
    needs: list
    strategy:
      fail-fast: false
      matrix:
        step: ${{ fromJSON(needs.list.outputs.steps) }}
    runs-on: ubuntu-24.04
    timeout-minutes: 40
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # tests build earlier commits
          persist-credentials: false
      - uses: ./.github/actions/prepare
      - name: Run the Go tests of the second tier as root, because some mount disks or create networks
        if: matrix.step == 'go'
        run: sudo env "PATH=$PATH" "XDG_CACHE_HOME=$HOME/.cache" "GOMODCACHE=$(go env GOMODCACHE)" CI=true .ci/run ${ALL:+all} go
      - if: matrix.step != 'go'
        run: .ci/run ${ALL:+all} "$STEP"
        env:
          STEP: ${{ matrix.step }}

  # A rule for the branch needs to require only this job.
  checks:
    needs: step
    if: always()
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    steps:
      - run: test "$RESULT" = success
        env:
          RESULT: ${{ needs.step.result }}
