# CI always draws the same cases. This workflow draws new ones, and runs the steps of `make prerelease`.
# The end of a failed job's log has the commands that repeat its failures.
name: Nightly

on:
  schedule:
    - cron: "41 1 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  fresh:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # tests build earlier commits
          persist-credentials: false
      - uses: ./.github/actions/prepare
      - run: make fresh FOR=2h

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
        run: .ci/prerelease --list | jq --raw-input --null-input --raw-output '"steps=\([inputs])"' >>"$GITHUB_OUTPUT"

  prerelease:
    name: ${{ matrix.step }}
    needs: list
    strategy:
      fail-fast: false
      matrix:
        step: ${{ fromJSON(needs.list.outputs.steps) }}
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: ./.github/actions/prepare
      - uses: actions/setup-java@v5 # for the generated Java clients
        with:
          distribution: temurin
          java-version: 25
      - run: make prerelease STEPS="$STEP"
        env:
          STEP: ${{ matrix.step }}
