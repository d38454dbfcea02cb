package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"
)

func TestVersions(t *testing.T) {
	for version, want := range map[string][2]string{
		"v1.2.3":                             {"1.2.3", "1.2.3"},
		"v1.2.3-rc.1":                        {"1.2.3-rc.1", "1.2.3rc1"},
		"v1.2.3-beta2":                       {"1.2.3-beta2", "1.2.3b2"},
		"v0.0.0-20260102030405-0123456789ab": {"0.0.0-20260102030405-0123456789ab", "0.0.0.dev20260102030405+g0123456789ab"},
		"Nightly_7":                          {"0.0.0-Nightly-7", "0.0.0.dev0+nightly.7"},
	} {
		if got := [2]string{semantic(version), pythonVersion(version)}; got != want {
			t.Errorf("%s: %q, want %q", version, got, want)
		}
	}
}

// TestInstall: npm and pip install the packages without a network. The command and the functions then lead to the binary.
func TestInstall(t *testing.T) {
	r := release{Out: t.TempDir(), Version: "v1.2.3-rc.1", Time: time.Unix(1e9, 0).UTC()}
	p, binary := platform{runtime.GOOS, runtime.GOARCH}, []byte("#!/bin/sh\necho \"got $*\"; exit 3\n")
	for _, err := range []error{r.npmLauncher(nil), r.npmBinary(p, binary, nil, nil), r.wheel(p, binary, nil, nil)} {
		if err != nil {
			t.Fatal(err)
		}
	}
	const npm = `echo {} >package.json; npm install --offline --silent --no-audit --no-fund --cache cache `
	const pip = `python3 -m pip install --quiet --no-index --no-cache-dir --find-links "$DIST" --pre runlog-cli `
	const find = `"$(python3 -c 'import runlog_cli; print(runlog_cli.binary_path())')" a b`
	for name, script := range map[string]string{
		"npm, the command":     npm + `"$DIST"/*.tgz; node_modules/.bin/runlog a b`,
		"npm, the function":    npm + `"$DIST"/*.tgz; "$(node -p 'require("@runlog/cli").binaryPath()')" a b`,
		"npm, before execve":   npm + `"$DIST"/*.tgz; echo 'delete process.execve' >old.js; node -r ./old.js node_modules/@runlog/cli/runlog.js a b`,
		"npm, only the binary": npm + `"$DIST"/runlog-cli-` + p.OS + `*.tgz; node_modules/.bin/runlog a b`,
		"pip, the command":     pip + `--target site; site/bin/runlog a b`,
		"pip, a target":        pip + `--target site; export PYTHONPATH=site; ` + find,
		"pip, an environment":  `python3 -m venv env; . env/bin/activate; ` + pip + `; ` + find,
	} {
		t.Run(name, func(t *testing.T) {
			cmd := exec.CommandContext(t.Context(), "sh", "-ec", script)
			cmd.Dir, cmd.Env = t.TempDir(), append(os.Environ(), "DIST="+filepath.Clean(r.Out))
			out, err := cmd.CombinedOutput()
			if cmd.ProcessState.ExitCode() != 3 || !strings.HasSuffix(string(out), "got a b\n") {
				t.Errorf("%v\n%s", err, out)
			}
		})
	}
}
