//go:build e2e

package manual

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/runlog/runlog/internal/freeport"
	"github.com/runlog/runlog/internal/test/await"
	"github.com/runlog/runlog/internal/test/localnode"
)

// TestReadmeCurlLines runs the README's block of sh, and compares what it prints with the block of text. It uses free ports,
// and the binary that the tests of this tier share.
func TestReadmeCurlLines(t *testing.T) {
	t.Parallel()
	const build = "make -s build\n"
	lines, ok := strings.CutPrefix(readmeBlock(t, "sh"), build)
	if !ok {
		t.Fatalf("the lines do not begin with %q", build)
	}
	port, err := freeport.Take(6)
	if err != nil {
		t.Fatal(err)
	}
	lines = strings.NewReplacer("4437", fmt.Sprint(port), "4438", fmt.Sprint(port+1), "4439", fmt.Sprint(port+2)).Replace(lines)
	got := bash(t, `mkdir bin && ln -s "$BINARY" bin/runlog`+"\n"+lines, "BINARY="+localnode.Binary(t),
		fmt.Sprint("RUNLOG_HTTP_PORT=", port), fmt.Sprint("RUNLOG_RAFT_PORT=", port+3))

	shown := readmeBlock(t, "text")
	if !regexp.MustCompile(`\A` + strings.ReplaceAll(regexp.QuoteMeta(shown), "…", ".*") + `\z`).MatchString(got) {
		t.Errorf("the lines print\n%s\nbut the README shows\n%s", got, shown)
	}
}

// readmeBlock returns the README's only block of code in a language.
func readmeBlock(t *testing.T, language string) string {
	t.Helper()
	blocks := regexp.MustCompile("(?ms)^```"+language+"\n(.*?)^```$").FindAllStringSubmatch(file(t, "README.md"), -1)
	if len(blocks) != 1 {
		t.Fatalf("the README has %d blocks of %s, want one", len(blocks), language)
	}
	return blocks[0][1]
}

// bash runs a script in an empty directory, and returns its standard output. Each command must succeed, and none may stay
// in the background.
func bash(t *testing.T, script string, env ...string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), await.Limit)
	defer cancel()
	cmd := exec.CommandContext(ctx, "bash", "-ec", `trap 'for job in $(jobs -pr); do echo "a job still runs" >&2; kill $job; wait; exit 1; done' EXIT`+"\n"+script)
	cmd.Dir, cmd.Env, cmd.Stderr = t.TempDir(), append(env, "PATH="+os.Getenv("PATH")), t.Output()
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGTERM) }
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s\n%v, after this output:\n%s", script, err, out)
	}
	return string(out)
}
