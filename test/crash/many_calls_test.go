//go:build e2e

package crash

import (
	"log/slog"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/internal/test/await"
)

// TestManyCallsFewFiles creates 3,000 runs at once, in a copy of this program that may open 1,024 files.
func TestManyCallsFewFiles(t *testing.T) {
	t.Parallel()
	const nodeEnv = "MANY_CALLS_NODE"
	if node := os.Getenv(nodeEnv); node != "" {
		createAtOnce(t, node, 3000)
		return
	}
	g := prepareGroup(t, t.TempDir(), 1)
	g.Start()
	cmd := exec.CommandContext(t.Context(), "sh", "-c", `ulimit -n 1024 && exec "$0" "$@"`, os.Args[0], "-test.run=^"+t.Name()+"$")
	cmd.Env = append(os.Environ(), nodeEnv+"="+g.Nodes[0].URL())
	if out, err := cmd.CombinedOutput(); err != nil || strings.Contains(string(out), "too many open files") {
		t.Fatalf("%v\n%.2000s", err, out)
	}
}

// createAtOnce prints each failed attempt.
func createAtOnce(t *testing.T, node string, runs int) {
	log := slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelDebug}))
	c, err := client.New(client.Config{Servers: []string{node}, RetryFor: await.Limit, Logger: log})
	if err != nil {
		t.Fatal(err)
	}
	var calls sync.WaitGroup
	for range runs {
		calls.Go(func() {
			if _, err := c.CreateRun(t.Context(), client.NewRun{}); err != nil {
				t.Error(err)
			}
		})
	}
	calls.Wait()
}
