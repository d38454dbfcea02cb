package localnode

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"

	"github.com/runlog/runlog/internal/freeport"
	"github.com/runlog/runlog/internal/test/await"
)

// T is the part of [testing.TB] that this package uses.
type T interface {
	await.T
	Errorf(format string, args ...any)
	Logf(format string, args ...any)
	Failed() bool
	Cleanup(func())
}

func check(t T, err error) {
	t.Helper()
	if err != nil {
		t.Fatalf("%v", err)
	}
}

// Node is a node with its own data directory and addresses, and its process while it is running. Ready, WaitReady
// and Log may be called from any goroutine, the other methods only from one at a time.
type Node struct {
	ID, Dir, HTTP, Raft string
	LogFile             string       // the output of all its processes
	HTTPS               *http.Client // a client that trusts the node's certificate; nil: the node serves plain HTTP
	Binary              string       // the binary of its next process; empty: the one of [Binary]

	t       T
	pipe    *LogPipe      // nil: processes write to LogFile themselves
	current string        // the result of [Binary]
	cmd     *exec.Cmd     // nil while the node is down
	gone    chan struct{} // closed when the process has ended
}

// New prepares a node below dir with free addresses.
func New(t T, dir, id string) *Node {
	t.Helper()
	n := &Node{ID: id, Dir: filepath.Join(dir, id), LogFile: filepath.Join(dir, id+".log"), t: t, current: Binary(t)}
	n.Move()
	t.Cleanup(func() {
		n.Kill()
		if t.Failed() {
			t.Logf("the log of %s ends:\n%s", n.ID, n.Log())
		}
	})
	return n
}

// Move gives the node new addresses. The node must be down.
func (n *Node) Move() {
	n.t.Helper()
	for _, address := range []*string{&n.HTTP, &n.Raft} {
		var err error
		*address, err = freeport.Addr()
		check(n.t, err)
	}
}

// URL returns the node's base URL.
func (n *Node) URL() string {
	if n.HTTPS != nil {
		return "https://" + n.HTTP
	}
	return "http://" + n.HTTP
}

// Member returns the node in the form that --bootstrap uses.
func (n *Node) Member() string { return n.ID + "=" + n.Raft + "@" + n.HTTP }

// Serve starts the node on its existing data. args are added to its command line.
func (n *Node) Serve(args ...string) {
	n.t.Helper()
	cmd, err := n.Spawn(args...)
	check(n.t, err)
	gone := make(chan struct{})
	n.cmd, n.gone = cmd, gone
	go func() {
		_ = cmd.Wait() // ProcessState has the result
		close(gone)
	}()
}

// Spawn is like Serve, but the caller must manage the process. The node does not record it.
func (n *Node) Spawn(args ...string) (*exec.Cmd, error) {
	log, err := os.OpenFile(n.LogFile, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return nil, err
	}
	defer log.Close()
	if n.pipe != nil {
		log = n.pipe.Input
	}
	cmd := exec.Command(cmp.Or(n.Binary, n.current), append([]string{"serve", "--id", n.ID, "--data", n.Dir, "--http", n.HTTP, "--raft", n.Raft}, args...)...)
	cmd.Stdout, cmd.Stderr = log, log
	cmd.SysProcAttr = DieWithParent()
	return cmd, cmd.Start()
}

// Process returns the node's process; nil while it is down.
func (n *Node) Process() *os.Process {
	if n.cmd == nil {
		return nil
	}
	return n.cmd.Process
}

// Kill ends the node with SIGKILL and waits until the process has ended.
func (n *Node) Kill() {
	if n.cmd != nil {
		_ = n.cmd.Process.Kill()
		<-n.gone
		n.cmd = nil
	}
}

// Signal sends a signal to the node, if it is running.
func (n *Node) Signal(sig syscall.Signal) {
	n.t.Helper()
	if p := n.Process(); p != nil {
		if err := p.Signal(sig); err != nil && !errors.Is(err, os.ErrProcessDone) {
			n.t.Errorf("signal %s: %v", n.ID, err)
		}
	}
}

// Stop ends the node with SIGTERM and waits for it. If it does not end within a minute, it writes its
// goroutines to its log.
func (n *Node) Stop() {
	n.t.Helper()
	n.Signal(syscall.SIGTERM)
	hangs := time.AfterFunc(time.Minute, func() { n.Signal(syscall.SIGQUIT) })
	defer hangs.Stop()
	if code := n.Exited(); code != 0 {
		n.t.Errorf("%s stopped with exit code %d\n%s", n.ID, code, n.Log())
	}
}

// Wipe deletes the node's data.
func (n *Node) Wipe() {
	n.t.Helper()
	check(n.t, os.RemoveAll(n.Dir))
}

// Exited waits until the node has ended by itself and returns its exit code.
func (n *Node) Exited() int {
	<-n.gone
	code := n.cmd.ProcessState.ExitCode()
	n.cmd = nil
	return code
}

// Running reports whether the process runs.
func (n *Node) Running() bool {
	if n.cmd == nil {
		return false
	}
	select {
	case <-n.gone:
		return false
	default:
		return true
	}
}

// Ready reports whether the node is ready.
func (n *Node) Ready() bool {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, n.URL()+"/readyz", nil)
	if err != nil {
		return false
	}
	client := http.DefaultClient
	if n.HTTPS != nil {
		client = n.HTTPS
	}
	resp, err := client.Do(req)
	if err != nil {
		return false
	}
	resp.Body.Close()
	return resp.StatusCode == http.StatusOK
}

// WaitReady waits until the node is ready.
func (n *Node) WaitReady() {
	n.t.Helper()
	await.Until(n.t, n.ID+" is ready", n.Ready)
}

// Log returns the last 4,000 bytes of the node's log.
func (n *Node) Log() string {
	b, err := os.ReadFile(n.LogFile)
	if err != nil {
		return err.Error()
	}
	return string(b[max(0, len(b)-4000):])
}
