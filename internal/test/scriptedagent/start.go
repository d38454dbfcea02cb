package scriptedagent

import (
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/runlog/runlog/internal/jsonrpc"
	"github.com/runlog/runlog/internal/test/pipes"
)

// The environment of the agent.
const (
	DirVariable = "SCRIPTED_AGENT_DIR" // directory for its sessions and its journal
	CanVariable = "SCRIPTED_AGENT_CAN" // its traits, separated by commas; see the package comment
)

// Main runs the agent on the standard input and output, until the input ends.
func Main() {
	a := newAgent(os.Getenv(DirVariable), os.Getenv(CanVariable), os.Getpid(), os.Exit)
	a.connect(os.Stdin, os.Stdout)
	<-a.conn.Done()
}

// Running is an agent in the process of the test. It works in a testing/synctest bubble.
type Running struct {
	PID           int // unique among the agents of this process
	Input, Output *pipes.Buffer

	agent  *agent
	once   sync.Once
	status int
}

var lastPID atomic.Int64

// Start starts an agent that runs until its input is closed. traits are separated by commas.
func Start(dir, traits string) *Running {
	r := &Running{PID: int(lastPID.Add(1)), Input: pipes.NewBuffer(), Output: pipes.NewBuffer()}
	r.agent = newAgent(dir, traits, r.PID, r.exit)
	r.agent.connect(r.Input, r.Output)
	return r
}

// exit has the effects of the end of a process: nothing more reaches the disk or the output.
func (r *Running) exit(status int) {
	r.once.Do(func() {
		r.status = status
		r.Output.Close()
		r.agent.disk.Lock()
		r.agent.killed = true
		r.agent.disk.Unlock()
		r.Input.Close()
	})
}

// Kill ends the agent at once.
func (r *Running) Kill() { r.exit(-1) }

// Wait waits for the agent's end, and describes it.
func (r *Running) Wait() (string, error) {
	<-r.agent.conn.Done()
	r.exit(0)
	return fmt.Sprint("exit status ", r.status), nil
}

func newAgent(dir, traits string, pid int, exit func(int)) *agent {
	return &agent{dir: dir, traits: strings.Split(traits, ","), pid: pid, exit: exit, sessions: map[string]*session{}}
}

// connect begins to respond to messages.
func (a *agent) connect(in io.Reader, out io.Writer) {
	a.note("start", fmt.Sprint(a.pid))
	gated := gatedReader{in, make(chan struct{})}
	a.conn = jsonrpc.New(a, out, gated, io.Discard)
	close(gated.open) // so a.conn is set before the first message is handled
}

// gatedReader reads only after open is closed.
type gatedReader struct {
	io.Reader
	open chan struct{}
}

func (g gatedReader) Read(p []byte) (int, error) {
	<-g.open
	return g.Reader.Read(p)
}
