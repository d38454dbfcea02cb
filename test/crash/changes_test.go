//go:build e2e

package crash

import (
	"bufio"
	"context"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/runlog/runlog/internal/test/localnode"
)

func TestWatchContinuesAtAnOffset(t *testing.T) {
	t.Parallel()
	g := prepareGroup(t, t.TempDir(), 1)
	g.Start()
	appendOne(t, g.Client, "a", 0, `{"type":"RUN_STARTED","threadId":"ana/chat"}`)
	appendOne(t, g.Client, "b", 0, `{"type":"RUN_STARTED","threadId":"ben/chat"}`)
	if _, err := g.Client.PatchRun(t.Context(), "a", []byte(`{"score":1}`)); err != nil {
		t.Fatal(err)
	}
	appendOne(t, g.Client, "a", 1, `{"type":"RUN_FINISHED"}`)
	for edits, want := range map[string]string{"--edits": `{"offset":2,"change":"updated"`, "--edits=false": `{"offset":3,"change":"ended"`} {
		upTo := follow(t, "runs", "--watch", "--from", "1", "--thread-prefix", "ana/", edits, "-o", "json", "--server", g.Servers())
		if got := upTo("ended"); !strings.HasPrefix(got, want) {
			t.Errorf("%s:\n%s", edits, got)
		}
	}
}

// follow starts a command. upTo returns its further output, up to the line with a text.
func follow(t *testing.T, args ...string) (upTo func(string) string) {
	ctx, stop := context.WithTimeout(t.Context(), 2*time.Minute)
	cmd := exec.CommandContext(ctx, localnode.Binary(t), args...)
	out, err := cmd.StdoutPipe()
	if cmd.Stderr = cmd.Stdout; err == nil {
		err = cmd.Start()
	}
	t.Cleanup(func() { stop(); _ = cmd.Wait() })
	if err != nil {
		t.Fatal(err)
	}
	lines := bufio.NewScanner(out)
	return func(text string) (printed string) {
		for lines.Scan() {
			if printed += lines.Text() + "\n"; strings.Contains(lines.Text(), text) {
				return printed
			}
		}
		t.Fatalf("%s has ended without %q:\n%s", cmd, text, printed)
		return ""
	}
}
