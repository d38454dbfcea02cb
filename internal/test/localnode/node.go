package localnode

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/runlog/runlog/internal/freeport"
)

// Node is a node with its own data directory and addresses, and its process while it is running. Ready, Await
// and Log may be called from any goroutine, the other methods only from one at a time.
type Node struct {
	ID, Dir, HTTP, Raft string
	LogFile             string       // the output of all its processes
	HTTPS               *http.Client // a client that trusts the node's certificate; nil: the node serves plain HTTP
	Binary              string       // the binary of its next process; empty: the one that [Binary] builds

	cmd  *exec.Cmd     // nil while the node is down
	gone chan struct{} // closed when the process has ended
}

// New prepares a node below dir with free addresses.
func New(dir, id string) (*Node, error) {
	n := &Node{ID: id, Dir: filepath.Join(dir, id), LogFile: filepath.Join(dir, id+".log")}
	return n, n.Move()
}

// Move gives the node new addresses. The node must be down.
func (n *Node) Move() (err error) {
	if n.HTTP, err = freeport.Addr(); err == nil {
		n.Raft, err = freeport.Addr()
	}
	return err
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

// Start starts the node on its existing data. args are added to its command line.
func (n *Node) Start(args ...string) error {
	cmd, err := n.Spawn(args...)
	if err != nil {
		return err
	}
	gone := make(chan struct{})
	n.cmd, n.gone = cmd, gone
	go func() {
		_ = cmd.Wait() // ProcessState has the result
		close(gone)
	}()
	return nil
}

// Spawn is like Start, but the caller must manage the process. The node does not record it.
func (n *Node) Spawn(args ...string) (*exec.Cmd, error) {
	binary, err := Binary()
	if err != nil {
		return nil, err
	}
	log, err := os.OpenFile(n.LogFile, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return nil, err
	}
	defer log.Close()
	cmd := exec.Command(cmp.Or(n.Binary, binary), append([]string{"serve", "--id", n.ID, "--data", n.Dir, "--http", n.HTTP, "--raft", n.Raft}, args...)...)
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

// Await polls until holds returns true. If ctx is done first, the error contains the end of the node's log.
func (n *Node) Await(ctx context.Context, holds func() bool) error {
	for !holds() {
		select {
		case <-ctx.Done():
			return fmt.Errorf("%s: %w; its log ends:\n%s", n.ID, context.Cause(ctx), n.Log())
		case <-time.After(20 * time.Millisecond): // poll
		}
	}
	return nil
}

// Log returns the last 4,000 bytes of the node's log.
func (n *Node) Log() string {
	b, err := os.ReadFile(n.LogFile)
	if err != nil {
		return err.Error()
	}
	return string(b[max(0, len(b)-4000):])
}

// Members returns the nodes as a list for --bootstrap.
func Members[N interface{ Member() string }](nodes []N) string {
	var members []string
	for _, n := range nodes {
		members = append(members, n.Member())
	}
	return strings.Join(members, ",")
}

// URLs returns the nodes' base URLs.
func URLs[N interface{ URL() string }](nodes []N) []string {
	var urls []string
	for _, n := range nodes {
		urls = append(urls, n.URL())
	}
	return urls
}
