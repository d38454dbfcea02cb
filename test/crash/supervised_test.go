//go:build e2e

package crash

import (
	"bytes"
	"os"
	"os/exec"
	"runtime"
	"sync"
	"testing"
	"time"

	"github.com/runlog/runlog/internal/test/localnode"
)

// Supervised is a node that is restarted whenever it ends, as by systemd with Restart=always. Use Up and Down
// instead of the Node's methods Serve, Kill and Stop.
type Supervised struct {
	*localnode.Node
	t    *testing.T
	args []string

	mu      sync.Mutex
	process *exec.Cmd
	quit    chan struct{} // closed when the node must stay down
	gone    chan struct{} // closed when the last process has ended
}

// restartPause is like systemd's RestartSec, but shorter.
const restartPause = 200 * time.Millisecond

// Supervise starts the node and restarts it until Down. args are added to its command line.
func Supervise(t *testing.T, n *localnode.Node, args ...string) *Supervised {
	s := &Supervised{Node: n, t: t, args: args}
	s.Up()
	t.Cleanup(func() { s.Down(false) })
	return s
}

// Up starts the node that is down.
func (s *Supervised) Up() {
	s.quit, s.gone = make(chan struct{}), make(chan struct{})
	go s.run(s.quit, s.gone)
}

func (s *Supervised) run(quit, gone chan struct{}) {
	defer close(gone)
	// Linux kills the children when this thread ends, not when the process ends: see prctl(2),
	// PR_SET_PDEATHSIG.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	for {
		s.mu.Lock()
		select {
		case <-quit:
			s.mu.Unlock()
			return
		default:
		}
		cmd, err := s.Spawn(s.args...)
		s.process = cmd
		s.mu.Unlock()
		if err != nil {
			s.t.Errorf("start %s: %v", s.ID, err)
			return
		}
		_ = cmd.Wait() // the log has the reason
		select {
		case <-quit:
			return
		case <-time.After(restartPause):
		}
	}
}

// Down stops the node and does not restart it. It uses SIGTERM if the node may close its files, otherwise
// SIGKILL.
func (s *Supervised) Down(orderly bool) {
	s.mu.Lock()
	select {
	case <-s.quit:
	default:
		close(s.quit)
	}
	if p := s.process; p != nil && orderly {
		_ = p.Process.Signal(os.Interrupt)
	} else if p != nil {
		_ = p.Process.Kill() // it may be gone
	}
	s.mu.Unlock()
	<-s.gone
}

// kill ends the current process with SIGKILL. The node is restarted after the pause.
func (s *Supervised) kill() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.process != nil {
		_ = s.process.Process.Kill() // it may be gone
	}
}

// logSince returns the node's log after its first n bytes.
func (s *Supervised) logSince(t testing.TB, n int) []byte {
	t.Helper()
	b, err := os.ReadFile(s.LogFile)
	if err != nil {
		t.Fatal(err)
	}
	return bytes.Clone(b[n:])
}
