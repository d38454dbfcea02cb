package demo

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/runlog/runlog/cmd/runlog/internal/cli"
	"github.com/runlog/runlog/event"
)

// scenario has the means with which `runlog demo` plays a scenario. It starts and kills hosts, follows one run at a time, and
// prints what the hosts report and what the reader gets. Only one goroutine may use it.
type scenario struct {
	out     io.Writer
	gutter  *gutter // puts a bar before the lines that the reader sees
	screen  *cli.Screen
	cluster *demoCluster

	runs     []event.RunID // all that the scenario has planned so far
	hosts    []*demoHost
	messages chan hostMessage
	tail     <-chan arrival // the events of the followed run, as they arrive
	read     []event.Record // those that have arrived
	ended    bool           // the tail has ended
	died     time.Time      // when the run's first host was killed or paused
	took     time.Duration  // from then until the end of the run

	tails sync.WaitGroup
}

// hostMessage is a message from a host process: a report, or the end of the process if gone is set.
type hostMessage struct {
	host *demoHost
	hostReport
	gone bool
}

// demoRun is a run of the demo.
type demoRun struct {
	id        event.RunID
	thread    event.ThreadID
	window    time.Duration // how long the run waits for another host when it has no lease
	next      bool          // the host replies to the second user message of the script
	takeOver  bool          // the host continues the run of another host
	stoppedIn string        // the step in which the host is killed or paused; empty: it finishes the run
}

func (r demoRun) takenOver() demoRun {
	r.takeOver = true
	return r
}

func newScenario(t *cli.Terminal, cluster *demoCluster) *scenario {
	g := &gutter{w: t.Out, colour: showsColours(t)}
	return &scenario{out: t.Out, gutter: g, screen: cli.NewScreen(g), cluster: cluster, messages: make(chan hostMessage, 64)}
}

// newRun gives a run and its thread their ids.
func (d *scenario) newRun(name, thread string, window time.Duration) demoRun {
	r := demoRun{id: event.RunID(d.cluster.idPrefix + name), thread: event.ThreadID(d.cluster.idPrefix + thread), window: window}
	d.runs = append(d.runs, r.id)
	return r
}

// cancelRuns ends the runs that a failed or interrupted demo has left open. They would wait for a host that never comes.
func (d *scenario) cancelRuns(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTime)
	defer cancel()
	for _, id := range d.runs {
		// Most have ended, or do not exist. If the cluster does not respond, it ends the others after their takeover window.
		_, _ = d.cluster.checker.Cancel(ctx, id, "the demo has stopped", 0)
	}
}

// close kills the remaining hosts and waits for all.
func (d *scenario) close() {
	for _, h := range d.hosts {
		_ = h.cmd.Process.Kill() // an error means that the process has already ended
	}
	for _, h := range d.hosts {
		<-h.over
	}
	d.tails.Wait()
}

// demoHost is a host process.
type demoHost struct {
	name string
	cmd  *exec.Cmd
	did  map[string]hostReport // the last report of each kind, such as didAcquire
	gone bool
	over chan struct{} // closed when the process has ended and its output has been read
}

// has returns a condition for [scenario.until]: that the host has sent a report of this kind.
func (h *demoHost) has(did string) func() bool {
	return func() bool { _, ok := h.did[did]; return ok }
}

func (h *demoHost) signal(s syscall.Signal) error {
	if err := h.cmd.Process.Signal(s); err != nil {
		return fmt.Errorf("signal %s: %w", h.name, err)
	}
	return nil
}

// host starts a host process for a run.
func (d *scenario) host(ctx context.Context, name string, r demoRun) (*demoHost, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	// A host that will be killed or paused gets a short lease, because the demo must wait until it expires.
	lease := finishingLease
	if r.stoppedIn != "" {
		lease = demoLease
	}
	args := []string{
		"demo-host", "--server", strings.Join(d.cluster.Server, ","), "--access=" + d.cluster.Access, "--agent=" + string(d.cluster.agent),
		"--run=" + string(r.id), "--thread=" + string(r.thread), "--holder=" + d.cluster.idPrefix + strings.ReplaceAll(name, " ", "-"),
		fmt.Sprintf("--lease-ms=%d", lease.Milliseconds()), fmt.Sprintf("--takeover-ms=%d", r.window.Milliseconds()), "--stays-in=" + r.stoppedIn,
	}
	if r.takeOver {
		args = append(args, "--take-over")
	}
	if r.next {
		args = append(args, "--next")
	}
	h := &demoHost{name: name, cmd: exec.Command(self, args...), did: map[string]hostReport{}, over: make(chan struct{})}
	// Nothing is written to this pipe. The host notices by its end that the demo is gone.
	stdin, err := h.cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	stdout, err := h.cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	var errorText strings.Builder
	h.cmd.Stderr = &errorText
	if err := h.cmd.Start(); err != nil {
		return nil, err
	}
	d.hosts = append(d.hosts, h)
	go func() {
		defer close(h.over)
		defer stdin.Close()
		lines := bufio.NewScanner(stdout)
		for lines.Scan() {
			var n hostReport
			if json.Unmarshal(lines.Bytes(), &n) == nil {
				d.post(ctx, hostMessage{host: h, hostReport: n})
			}
		}
		_ = h.cmd.Wait() // its error output says more than its exit code
		d.post(ctx, hostMessage{host: h, Text: strings.TrimSpace(errorText.String()), gone: true})
	}()
	return h, nil
}

func (d *scenario) post(ctx context.Context, n hostMessage) {
	select {
	case d.messages <- n:
	case <-ctx.Done():
	}
}

// follow starts to read a run from its beginning.
func (d *scenario) follow(ctx context.Context, run event.RunID) {
	if d.cluster.keepsRuns() {
		d.say("web UI", cli.WebUIURL(d.cluster.Server[0], run))
	}
	tail := make(chan arrival, 16)
	d.tail, d.read, d.ended, d.died = tail, nil, false, time.Time{}
	d.screen = cli.NewScreen(d.gutter)
	d.tails.Go(func() {
		defer close(tail)
		for rec, err := range d.cluster.reader.Tail(ctx, run, 0) {
			select {
			case tail <- arrival{rec, err}:
			case <-ctx.Done():
				return
			}
		}
	})
}

// untilEnd prints events until the run has ended.
func (d *scenario) untilEnd(ctx context.Context) error {
	return d.until(ctx, "the run's end", func() bool { return d.ended })
}

// until prints events until done returns true. It gives up after electionTime, which is long enough for a change of the leader.
// what names the awaited thing in that error.
func (d *scenario) until(ctx context.Context, what string, done func() bool) error {
	ctx, cancel := context.WithTimeout(ctx, electionTime)
	defer cancel()
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for !done() {
		select {
		case a, open := <-d.tail:
			if !open {
				d.tail, d.ended = nil, true
				d.took = time.Since(d.died)
				d.screen.Finish()
				continue
			}
			if a.err != nil {
				return a.err
			}
			if a.record.Offset != event.Offset(len(d.read)) {
				return fmt.Errorf("the reader got offset %d after %d events", a.record.Offset, len(d.read))
			}
			d.read = append(d.read, a.record)
			d.screen.Show(a.record)
		case n := <-d.messages:
			if err := d.handleMessage(n); err != nil {
				return err
			}
		case <-tick.C:
		case <-ctx.Done():
			return fmt.Errorf("waiting for %s: %w", what, context.Cause(ctx))
		}
	}
	return nil
}

// handleMessage prints a report of a host.
func (d *scenario) handleMessage(n hostMessage) error {
	h := n.host
	if n.gone {
		h.gone = true
		if n.Text != "" {
			return errors.New(h.name + ": " + n.Text)
		}
		return nil
	}
	h.did[n.Did] = n.hostReport
	switch n.Did {
	case didAcquire:
		// It is a takeover only if a host of the followed run has died, and that run is still open.
		if d.died.IsZero() || d.ended {
			d.say(h.name, fmt.Sprintf("process %d, holds the run at epoch %d", h.cmd.Process.Pid, n.Epoch))
			break
		}
		d.say(h.name, fmt.Sprintf("process %d, takes over at epoch %d when the lease has expired, after %.1f s", h.cmd.Process.Pid, n.Epoch, time.Since(d.died).Seconds()))
	case didTool:
		if n.Attempt > 1 {
			d.say(h.name, "skips the finished model call, and runs "+toolName+" again with the same key")
		}
	case wasFenced:
		d.say(h.name, "is rejected: "+n.Text)
	}
	return nil
}

// killOrPause kills or pauses a host. It says so when the host's last events have had time to reach the reader.
func (d *scenario) killOrPause(ctx context.Context, h *demoHost, s syscall.Signal) error {
	if err := h.signal(s); err != nil {
		return err
	}
	d.died = time.Now()
	if err := d.until(ctx, "the last events", func() bool { return time.Since(d.died) > 200*time.Millisecond }); err != nil {
		return err
	}
	how := "is killed (SIGKILL)"
	if s == syscall.SIGSTOP {
		how = "is paused (SIGSTOP)"
	}
	when := " while " + toolName + " runs"
	if h.has(didReply)() {
		when = " while its model replies"
	}
	d.say(h.name, how+when)
	return nil
}
