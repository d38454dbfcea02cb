name: Prepare the machine
description: Installs the tools that the checks need, and restores the newest build of main.

runs:
  using: composite
  steps:
    - name: Make room for the caches of Go, npm and conda
      shell: bash
      run: sudo rm -rf /usr/local/lib/android
    - uses: actions/setup-go@v6
      with:
        go-version-file: go.mod
        cache: false # it would also keep the results of tests
    # The job `build` of ci.yml saves this cache, with the same paths. That job runs no test.
    - uses: actions/cache/restore@v4
      with:
        path: |
          ~/go/pkg/mod
          ~/.cache/go-build
          ~/.cache/runlog/binaries
        key: build-${{ github.sha }}
        restore-keys: build-
    - uses: actions/setup-node@v6
      with:
        node-version: 26
    # python/environment installs its own version of uv, with the python3 of this machine.
    - uses: mamba-org/setup-micromamba@v2
      with:
        init-shell: none
    - name: Let the tests of faults and agents create their own networks
      shell: bash
      run: sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0
    - name: Name the browser, because Ubuntu packages Chromium only as a snap
      shell: bash
      run: echo CHROMIUM=/usr/bin/google-chrome >>"$GITHUB_ENV"
