//go:build e2e

package crash

import (
	"bufio"
	"context"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/localnode"
	"github.com/runlog/runlog/internal/test/release"
)

// The commands of each release, and so their Go clients, read the changes and a thread of a restored cluster.
func TestOldReadersAfterARestore(t *testing.T) {
	t.Parallel()
	g := prepareGroup(t, t.TempDir(), 1)
	g.Start()
	write := func(id, thread string) {
		appendOne(t, g.Client, event.RunID(id), 0, `{"type":"RUN_STARTED","threadId":"`+thread+`"}`)
		appendOne(t, g.Client, event.RunID(id), 1, `{"type":"RUN_FINISHED"}`)
	}
	write("before", "chat")
	file, n := filepath.Join(t.TempDir(), "backup"), g.Nodes[0]
	g.Run("backup", "-o", file, "--server", n.URL())
	n.Kill()
	n.Wipe()
	g.Run("restore", file, "--id", n.ID, "--data", n.Dir, "--bootstrap", g.Members())
	g.Start()
	write("after", "chat")

	for _, level := range release.Levels(t) {
		if level >= event.LevelChanges {
			break
		}
		commit, old := release.Commit(t, level), release.Binary(t, level)
		upTo := follow(t, old, "tail", "--thread", "chat", "-o", "json", "--server", n.URL())
		upTo("RUN_FINISHED")
		upTo("RUN_FINISHED")

		upTo = follow(t, old, "runs", "--watch", "--server", n.URL())
		upTo("watching")
		write(commit, commit)
		if _, err := g.Client.PatchRun(t.Context(), event.RunID(commit), []byte(`{"score":1}`)); err != nil {
			t.Fatal(err)
		}
		if err := g.Client.DeleteRun(t.Context(), event.RunID(commit)); err != nil {
			t.Fatal(err)
		}
		write("last-"+commit, commit)
		if printed := upTo("last-"); strings.Count(printed, "completed") != 1 {
			t.Errorf("%s must see one end:\n%s", commit, printed)
		}
	}
}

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
		upTo := follow(t, localnode.Binary(t), "runs", "--watch", "--from", "1", "--thread-prefix", "ana/", edits, "-o", "json", "--server", g.Servers())
		if got := upTo("ended"); !strings.HasPrefix(got, want) {
			t.Errorf("%s:\n%s", edits, got)
		}
	}
}

// follow starts a command. upTo returns its further output, up to the line with a text.
func follow(t *testing.T, binary string, args ...string) (upTo func(string) string) {
	ctx, stop := context.WithTimeout(t.Context(), 2*time.Minute)
	cmd := exec.CommandContext(ctx, binary, args...)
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
