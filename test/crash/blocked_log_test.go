//go:build e2e

package crash

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/runlog/runlog/internal/freeport"
	"github.com/runlog/runlog/internal/test/await"
	"github.com/runlog/runlog/internal/test/localnode"
)

func TestNodeWithBlockedLog(t *testing.T) {
	t.Parallel()
	c := localnode.NewCluster(t, t.TempDir(), 1)
	n := c.Nodes[0]
	log := n.PipeLog()
	log.Block()
	c.Start()
	appendOne(t, c.Client, "r", 0, `{"type":"RUN_STARTED"}`)
	n.Stop()

	c.Start()
	log.Unblock()
	n.Stop()
	await.Until(t, "the log has the node's last words", func() bool { return strings.Contains(n.Log(), "msg=stopping") })
}

// The agent logs more than the host can keep.
func TestHostWithBlockedLog(t *testing.T) {
	t.Parallel()
	c := localnode.NewCluster(t, t.TempDir(), 1)
	c.Start()
	file, logged := filepath.Join(c.Dir, "host.log"), filepath.Join(c.Dir, "logged")
	log := localnode.NewLogPipe(t, file)
	log.Block()
	addr, err := freeport.Addr()
	if err != nil {
		t.Fatal(err)
	}
	host := exec.Command(localnode.Binary(t), "host", "--server", c.Servers(), "--listen", addr, "--name", "blocked-"+addr,
		"--workspace", "blocked", "--", "sh", "-c", `seq 500000 >&2; touch "$0"; cat >/dev/null`, logged)
	host.Stdout, host.Stderr, host.SysProcAttr = log.Input, log.Input, localnode.DieWithParent()
	if err := host.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = host.Process.Signal(syscall.SIGTERM) // Wait reports an earlier end
		if err := host.Wait(); err != nil {
			t.Error(err)
		}
	})
	await.NoError(t, "the agent has logged", func() error {
		_, err := os.Stat(logged)
		return err
	})
	log.Unblock()
	await.Until(t, "the log reports the gap, and has the newest line", func() bool {
		text, _ := os.ReadFile(file)
		return strings.Contains(string(text), "lines of this log were dropped") && strings.Contains(string(text), "\n500000\n")
	})
}
