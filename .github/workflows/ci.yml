# All checks are in .ci/run. This file prepares one machine for each of its steps.
name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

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
        run: .ci/run --list | jq --raw-input --null-input --raw-output '"steps=\([inputs])"' >>"$GITHUB_OUTPUT"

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
      - uses: actions/setup-go@v6
        with:
          go-version-file: go.mod
          cache: false # it would also keep the results of tests
      - uses: actions/setup-node@v6
        with:
          node-version: 20 # the oldest that the package supports
      # python/environment installs its own version of uv, with the python3 of this machine.
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - name: Install the npm that wrote the lock files
        run: npm install --global npm@11
      - name: Make room for the caches of Go, npm and conda
        run: sudo rm -rf /usr/local/lib/android
      - name: Let the tests of faults and agents create their own networks
        run: sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0
      - name: Run the Go tests of the second tier as root, because some mount disks or create networks
        if: matrix.step == 'go'
        run: sudo env "PATH=$PATH" CI=true .ci/run go
      - if: matrix.step != 'go'
        run: .ci/run "$STEP"
        env:
          STEP: ${{ matrix.step }}
          CHROMIUM: /usr/bin/google-chrome # Ubuntu packages Chromium only as a snap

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
