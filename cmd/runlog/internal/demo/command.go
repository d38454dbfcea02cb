package demo

import (
	"context"
	"fmt"
	"syscall"
	"time"

	"github.com/runlog/runlog/cmd/runlog/internal/cli"
	"github.com/runlog/runlog/cmd/runlog/internal/supervise"
	"github.com/runlog/runlog/event"
)

// Command shows what happens to a run when its host crashes. It starts its own cluster, and each host is a
// separate process.
type Command struct {
	NoTakeover bool `help:"No other host takes over. The cluster ends the run, and the next run of the thread can start."`
}

// Lease and takeover times of the demo's runs.
const (
	demoLease  = 1500 * time.Millisecond
	demoWindow = 10 * time.Second
	// intoTool is how long the tool has been running when its host is killed.
	intoTool = 600 * time.Millisecond
)

// Run shows the demo and returns an error if any result is wrong.
func (c *Command) Run(ctx context.Context, t *cli.Terminal) error {
	cluster, err := supervise.Local{}.Start()
	if err != nil {
		return err
	}
	defer cluster.Stop()
	if err := cluster.Ready(ctx); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	d := newStage(t, cluster.Dir, cluster.Nodes)
	defer d.close()
	defer cancel() // must run before d.close, which waits for the hosts
	fmt.Fprintf(t.Out, "Three nodes are up. Lines behind %s are what a reader sees, live, on %s.\nUntil the demo ends, a browser shows the same: %s\n", d.gutter.mark(), d.reader.ID, cli.WebPage(d.reader.URL()))
	tell := d.takenOver
	if c.NoTakeover {
		tell = d.nobodyTakesOver
	}
	if err := tell(ctx); err != nil {
		return err
	}
	return cluster.Stop()
}

// takenOver shows two cases. A host is killed, and another host finishes its run. A host is paused, and
// continues when another host has finished its run.
func (d *stage) takenOver(ctx context.Context) error {
	plain, err := d.host(ctx, "host 0", demoRun{id: "undisturbed", thread: "undisturbed", window: demoWindow})
	if err != nil {
		return err
	}
	plain.silent = true
	killed := demoRun{id: "killed", thread: "t-killed", window: demoWindow}
	d.heading("A host is killed in the middle of a tool call")
	if _, err := d.succession(ctx, killed, "host A", "host B", syscall.SIGKILL); err != nil {
		return err
	}
	if err := d.until(ctx, "the undisturbed run's end", plain.has("finished")); err != nil {
		return err
	}
	if err := d.compare(ctx, killed.id, "undisturbed"); err != nil {
		return err
	}

	paused := demoRun{id: "paused", thread: "t-paused", window: demoWindow}
	d.heading("A host is paused, and wakes when another has finished its run")
	c, err := d.succession(ctx, paused, "host C", "host D", syscall.SIGSTOP)
	if err != nil {
		return err
	}
	if err := c.signal(syscall.SIGCONT); err != nil {
		return err
	}
	d.say(c.name, "wakes (SIGCONT) and sends its tool's result")
	if err := d.until(ctx, "the refusal of the paused host", c.has("refused")); err != nil {
		return err
	}
	return d.same(ctx, paused.id, "undisturbed")
}

// succession shows a run whose first host gets a signal while its tool is running, and whose second host
// finishes the run. It returns the first host.
func (d *stage) succession(ctx context.Context, r demoRun, first, second string, fate syscall.Signal) (*demoHost, error) {
	a, err := d.untilTool(ctx, r, first)
	if err != nil {
		return nil, err
	}
	if err := a.signal(fate); err != nil {
		return nil, err
	}
	d.fate(a, fate)
	if _, err := d.host(ctx, second, r.takenOver()); err != nil {
		return nil, err
	}
	return a, d.untilEnd(ctx)
}

// untilTool starts a host, follows its run, and waits until its tool has been running for intoTool.
func (d *stage) untilTool(ctx context.Context, r demoRun, name string) (*demoHost, error) {
	a, err := d.host(ctx, name, r)
	if err != nil {
		return nil, err
	}
	if err := d.until(ctx, name+" to hold its run", a.has("holds")); err != nil {
		return nil, err
	}
	if err := d.follow(ctx, r.id); err != nil {
		return nil, err
	}
	if err := d.until(ctx, name+" to call its tool", a.has("tool")); err != nil {
		return nil, err
	}
	since := time.Now()
	return a, d.until(ctx, "the tool", func() bool { return time.Since(since) > intoTool })
}

// nobodyTakesOver shows a host that is killed. The cluster ends the run, and the thread continues with a new
// run.
func (d *stage) nobodyTakesOver(ctx context.Context) error {
	r := demoRun{id: "killed", thread: "talk"}
	d.heading("A host is killed in the middle of a tool call, and nobody takes over")
	a, err := d.untilTool(ctx, r, "host A")
	if err != nil {
		return err
	}
	if err := a.signal(syscall.SIGKILL); err != nil {
		return err
	}
	d.fate(a, syscall.SIGKILL)
	if err := d.untilEnd(ctx); err != nil {
		return err
	}
	if err := d.lost(ctx, r.id); err != nil {
		return err
	}
	d.heading("The next turn of the same thread")
	next := demoRun{id: "next", thread: "talk", next: true}
	b, err := d.host(ctx, "host B", next)
	if err != nil {
		return err
	}
	if err := d.until(ctx, "host B to hold its run", b.has("holds")); err != nil {
		return err
	}
	if err := d.follow(ctx, next.id); err != nil {
		return err
	}
	if err := d.untilEnd(ctx); err != nil {
		return err
	}
	return d.status(ctx, next.id, event.StatusCompleted)
}

// readerOf returns the node that the reader uses. The hosts first use another one.
func readerOf(nodes []supervise.Node) supervise.Node { return nodes[1] }
