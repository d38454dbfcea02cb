//go:build e2e

package mutation

import (
	"bufio"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// switchEnv names the mechanism that is switched off.
const switchEnv = "RUNLOG_SWITCH_OFF"

// offSource is added to each package with a switch.
const offSource = `package %s

import "os"

var switchedOff = os.Getenv("` + switchEnv + `")

func off(mechanism string) bool { return mechanism == switchedOff }

func zeroIfOff[T any](mechanism string, value T) (zero T) {
	if off(mechanism) {
		return zero
	}
	return value
}
`

func TestMutationsAreCaught(t *testing.T) {
	var packages []string
	for _, m := range mutations {
		packages = append(packages, "./"+m.pkg)
	}
	programs := compile(t, withSwitches(t), packages...)
	for _, m := range mutations {
		t.Run(m.mechanism+"/"+m.test, func(t *testing.T) {
			t.Parallel()
			// A seed does not decide the order of goroutines, so a test can miss a fault in one attempt.
			cmd := exec.Command(filepath.Join(programs, path.Base(m.pkg)+".test"), "-test.run=^"+m.test+"$", "-test.count=5", "-test.timeout=10m", "-test.v=test2json")
			cmd.Dir = filepath.Join(root, m.pkg)
			cmd.Env = append(os.Environ(), switchEnv+"="+m.mechanism, "TMPDIR="+t.TempDir(), "RAPID_CHECKS=2000", "RAPID_NOFAILFILE=true", "RAPID_SHRINKTIME=1ms")
			if output, found := runUntil(t, cmd, "--- FAIL: "+m.test, m.says); !found {
				t.Errorf("the test did not fail with %q; its output ends:\n%s", m.says, output[max(0, len(output)-8000):])
			}
		})
	}
}

// compile builds test programs with changed source files, and returns their directory. The tag soak gives them many seeds.
func compile(t *testing.T, sources map[string]string, packages ...string) (dir string) {
	dir = t.TempDir()
	write := func(name string, content []byte) string {
		file := filepath.Join(dir, strings.ReplaceAll(name, "/", "-"))
		if err := os.WriteFile(file, content, 0o644); err != nil {
			t.Fatal(err)
		}
		return file
	}
	replace := map[string]string{}
	for file, source := range sources {
		pkg := path.Dir(file)
		replace[file] = write(file, []byte(source))
		replace[pkg+"/off.go"] = write(pkg+"/off.go", fmt.Appendf(nil, offSource, path.Base(pkg)))
	}
	overlay, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command("go", "test", "-c", "-vet=off", "-tags=e2e,soak,nomsgpack", "-overlay", write("overlay.json", overlay), "-o", dir+"/")
	cmd.Dir, cmd.Args = root, append(cmd.Args, packages...)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("compile the tests with the switches: %v\n%s", err, out)
	}
	return dir
}

// runUntil runs a program until it has printed all texts, or until it ends.
func runUntil(t *testing.T, cmd *exec.Cmd, texts ...string) (output string, found bool) {
	pipe, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	cmd.Stderr = cmd.Stdout
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() {
		_ = cmd.Process.Kill() // it may have ended
		_ = cmd.Wait()         // only the output counts
	}()
	var all strings.Builder
	for lines := bufio.NewReader(pipe); len(texts) > 0 && err == nil; {
		var line string
		line, err = lines.ReadString('\n')
		all.WriteString(line)
		texts = slices.DeleteFunc(texts, func(text string) bool { return strings.Contains(line, text) })
	}
	return all.String(), len(texts) == 0
}
