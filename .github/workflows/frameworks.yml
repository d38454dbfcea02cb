# CI tests locked versions. This workflow finds the new releases of frameworks that break an adapter.
name: Frameworks

on:
  schedule:
    - cron: "23 4 * * MON"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  adapters:
    name: ${{ matrix.language }}
    strategy:
      fail-fast: false
      matrix:
        language: [js, python]
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # tests build earlier commits
          persist-credentials: false
      - uses: ./.github/actions/prepare
      - run: make "$TARGET"
        env:
          TARGET: frameworks-${{ matrix.language }}
