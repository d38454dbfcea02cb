package supervise

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"
)

// The delay before a child that ended is restarted. It doubles from firstDelay to maxDelay. After the child
// has run for longer than stableAfter, it starts at firstDelay again.
const (
	firstDelay  = 200 * time.Millisecond
	maxDelay    = 5 * time.Second
	stableAfter = 10 * time.Second
)

// child keeps the process of one node running.
type child struct {
	node   Node
	cfg    Config
	output *nodeLog

	mu       sync.Mutex
	cmd      *exec.Cmd     // nil while no process runs
	gone     chan struct{} // closed when the current process has ended
	paused   bool          // set by kill: the process is not restarted until release is called
	stopping bool
	deaths   int           // number of unexpected ends since the child was last ready
	wake     chan struct{} // release ends the wait in idle with it

	// lastErr is the error with which the last process ended. Read it only after run has returned.
	lastErr error
}

func newChild(n Node, cfg Config, log io.Writer) *child {
	return &child{
		node:   n,
		cfg:    cfg,
		output: &nodeLog{file: log, report: func(line string) { cfg.Report(n.ID + ": " + line) }},
		wake:   make(chan struct{}, 1),
	}
}

// run starts the process again and again until ctx is done.
//
// Linux sends the parent-death signal to a child when the thread that started it ends, not when the process
// ends (prctl(2), PR_SET_PDEATHSIG). So this goroutine keeps its thread while it runs.
func (c *child) run(ctx context.Context) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	delay := firstDelay
	for ctx.Err() == nil {
		began := time.Now()
		cmd, err := c.start()
		if cmd != nil {
			err = cmd.Wait()
		}
		paused, stopping := c.ended(cmd != nil)
		if time.Since(began) > stableAfter {
			delay = firstDelay
		}
		switch {
		case stopping:
			if !stoppedBySignal(err) {
				c.lastErr = err
			}
			return
		case paused:
			c.idle(ctx, -1)
			delay = firstDelay
		default:
			c.cfg.Report(fmt.Sprintf("%s died (%s), restarting in %s", c.node.ID, exitReason(err), delay))
			c.idle(ctx, delay)
			delay = min(2*delay, maxDelay)
		}
	}
}

// stoppedBySignal reports whether SIGTERM itself ended the process. This happens when the process had just
// started and did not handle the signal yet. Otherwise the process handles the signal and exits by itself.
func stoppedBySignal(err error) bool {
	var exit *exec.ExitError
	if !errors.As(err, &exit) {
		return false
	}
	status, ok := exit.Sys().(syscall.WaitStatus)
	return ok && status.Signaled() && status.Signal() == syscall.SIGTERM
}

func exitReason(err error) string {
	if err == nil {
		return "exit status 0"
	}
	return err.Error()
}

// isForOneNode reports whether an environment variable is meant for a single node on this machine. Children do not inherit such
// variables, because several nodes cannot share one certificate or one port.
func isForOneNode(variable string) bool {
	name, _, _ := strings.Cut(variable, "=")
	return slices.Contains([]string{"RUNLOG_SECURE", "RUNLOG_TRANSITION", "RUNLOG_PLAIN_HTTP", "RUNLOG_METRICS_ADDR"}, name)
}

// start starts a process, unless the child is paused or stopping.
func (c *child) start() (*exec.Cmd, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.paused || c.stopping {
		return nil, nil
	}
	cmd := exec.Command(c.cfg.Program, c.cfg.Args(c.node)...)
	cmd.Env = slices.DeleteFunc(os.Environ(), isForOneNode)
	cmd.Stdout, cmd.Stderr = c.output, c.output
	cmd.SysProcAttr = childAttr()
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	c.cmd, c.gone = cmd, make(chan struct{})
	// For people: `kill -9 $(cat n2/node.pid)`. The supervisor itself does not read it.
	if err := os.WriteFile(c.node.PIDPath(), fmt.Appendf(nil, "%d\n", cmd.Process.Pid), 0o644); err != nil {
		c.cfg.Report(fmt.Sprintf("%s: %v", c.node.ID, err))
	}
	return cmd, nil
}

// ended records that the process has ended, or was not started (ran is false). It returns whether kill or stop has asked for
// that. It reads these flags and closes gone under one lock. So a [Group.Restart] directly after a [Group.Kill] cannot make the
// end look like a death.
func (c *child) ended(ran bool) (paused, stopping bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.paused && !c.stopping {
		c.deaths++
	}
	c.cmd = nil
	os.Remove(c.node.PIDPath())
	if ran {
		close(c.gone)
	}
	return c.paused, c.stopping
}

// idle waits for d, for release, or for ctx. A negative d means no time limit.
func (c *child) idle(ctx context.Context, d time.Duration) {
	var timer <-chan time.Time
	if d >= 0 {
		t := time.NewTimer(d)
		defer t.Stop()
		timer = t.C
	}
	select {
	case <-timer:
	case <-c.wake:
	case <-ctx.Done():
	}
}

// stop sends a signal to the process and prevents a restart.
func (c *child) stop(sig os.Signal) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.stopping = true
	if c.cmd != nil {
		c.cmd.Process.Signal(sig) // an error means that the process has already ended
	}
}

// kill kills the process and waits until it has ended.
func (c *child) kill(ctx context.Context) error {
	c.mu.Lock()
	c.paused = true
	select {
	case <-c.wake: // removes an earlier release that run has not seen yet
	default:
	}
	cmd, gone := c.cmd, c.gone
	if cmd != nil {
		cmd.Process.Signal(syscall.SIGKILL)
	}
	c.mu.Unlock()
	if cmd == nil {
		return nil
	}
	select {
	case <-gone:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// release lets a killed child start again.
func (c *child) release() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.paused = false
	select {
	case c.wake <- struct{}{}:
	default:
	}
}

// resetDeaths resets the count of unexpected ends. The wait for the node calls it when the node is ready.
func (c *child) resetDeaths() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.deaths = 0
}

// checkCrashLoop returns an error if the process has ended unexpectedly three times.
func (c *child) checkCrashLoop() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.deaths < 3 {
		return nil
	}
	return fmt.Errorf("node %s does not start; the last lines of %s:\n%s", c.node.ID, c.node.LogPath(), strings.Join(c.output.last(), "\n"))
}
