package main

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"
)

// TestLockFileOfAnotherPlatform: with the command of the guide, each platform gets its own binary from one lock file.
func TestLockFileOfAnotherPlatform(t *testing.T) {
	r := release{Out: t.TempDir(), npmVersion: "1.2.3", Time: time.Unix(1e9, 0).UTC()}
	for _, p := range platforms {
		if err := errors.Join(r.npmLauncher(nil), r.npmBinary(p, []byte(p.String()+"\n"), nil, nil)); err != nil {
			t.Fatal(err)
		}
	}
	cmd := exec.CommandContext(t.Context(), "sh", "-ec", `echo {} >package.json
		flags="--offline --loglevel=error --no-audit --no-fund --cache cache"
		npm install $flags --os darwin --cpu arm64 --save-optional ./runlog-cli-*.tgz >/dev/null
		cat node_modules/@runlog/*/bin/runlog
		npm ci $flags --os linux --cpu x64 >/dev/null
		cat node_modules/@runlog/*/bin/runlog`)
	cmd.Dir = r.Out
	if out, err := cmd.CombinedOutput(); err != nil || string(out) != "darwin/arm64\nlinux/amd64\n" {
		t.Errorf("%v\n%s", err, out)
	}
}

// TestInstall: npm and pip install the packages without a network. The command and the functions then lead to the binary.
func TestInstall(t *testing.T) {
	r := release{Source: filepath.Join("..", ".."), Out: t.TempDir(), Version: "v1.2.3-rc.1", Time: time.Unix(1e9, 0).UTC()}
	p, binary := platform{runtime.GOOS, runtime.GOARCH}, []byte("#!/bin/sh\necho \"got $*\"; exit 3\n")
	for _, err := range []error{r.askVersions(t.Context()), r.npmLauncher(nil), r.npmBinary(p, binary, nil, nil), r.wheel(p, binary, nil, nil)} {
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
		"npm, without execve":  npm + `"$DIST"/*.tgz; echo 'delete process.execve' >old.js; node -r ./old.js node_modules/@runlog/cli/runlog.js a b`,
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
