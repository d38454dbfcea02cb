package demo

import (
	"bytes"
	"context"
	"fmt"
	"syscall"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/cmd/runlog/internal/cli"
	"github.com/runlog/runlog/cmd/runlog/internal/supervise"
	"github.com/runlog/runlog/event"
)

// Command shows what happens to a run when its host crashes. Each host is a separate process.
//
// Only the flag --server names a cluster. RUNLOG_SERVER and a configuration file often name one that is in production.
type Command struct {
	Server []string `help:"Use the cluster with these nodes, and leave the runs there. Default: a temporary cluster." type:"node" env:"-" file:"-" placeholder:"URL"`
	cli.CredentialFile
	NoTakeover bool `help:"No other host takes over. The cluster ends the run, and the next run of the thread can start."`
}

// Lease and takeover times of the demo's runs.
const (
	demoLease      = 1500 * time.Millisecond // of a host that is killed or paused: the demo waits for its end
	finishingLease = 15 * time.Second        // of the other hosts
	demoWindow     = 30 * time.Second        // how long a run without a lease waits for another host
	cleanupTime    = 3 * time.Second         // for the cancels after a failure
	// intoStep is how long a step has been running when its host is killed or paused.
	intoStep = 400 * time.Millisecond
)

// Run shows the demo and returns an error if any result is wrong.
func (c *Command) Run(ctx context.Context, t *cli.Terminal) error {
	if len(c.Server) > 0 {
		return c.playOnGivenCluster(ctx, t)
	}
	cluster, err := supervise.Local{}.Start()
	if err != nil {
		return err
	}
	defer cluster.Stop()
	if err := cluster.Ready(ctx); err != nil {
		return err
	}
	on, err := temporaryCluster(cluster.Nodes)
	if err != nil {
		return err
	}
	reader := cluster.Nodes[readerNode]
	d := newScenario(t, on)
	fmt.Fprintf(t.Out, "Three nodes are up. Lines behind %s are what a reader sees, live, on %s.\nUntil the demo ends, a browser shows the same: %s\n", d.gutter.mark(), reader.ID, cli.WebUIURL(reader.URL()))
	if err := c.play(ctx, d); err != nil {
		return err
	}
	return cluster.Stop()
}

func (c *Command) playOnGivenCluster(ctx context.Context, t *cli.Terminal) error {
	on, err := givenCluster(ctx, t, cli.Connection{Server: c.Server, CredentialFile: c.CredentialFile})
	if err != nil {
		return err
	}
	d := newScenario(t, on)
	fmt.Fprintf(t.Out, "Lines behind %s are what a reader sees, live. The runs stay in the cluster, under the agent %s.\n", d.gutter.mark(), on.agent)
	if err = c.play(ctx, d); err != nil {
		d.cancelRuns(ctx)
	}
	return err
}

// play shows the chosen scenario. All its hosts have ended when it returns.
func (c *Command) play(ctx context.Context, d *scenario) error {
	ctx, cancel := context.WithCancel(ctx)
	defer d.close()
	defer cancel() // must run before d.close, which waits for the hosts
	if c.NoTakeover {
		return d.nobodyTakesOver(ctx)
	}
	return d.takenOver(ctx)
}

// takenOver shows two cases. A host is killed in a tool, and another host finishes its run. A host is paused in a
// reply, and wakes when another host has finished its run.
func (d *scenario) takenOver(ctx context.Context) error {
	killed := d.newRun("killed", "t-killed", demoWindow)
	d.heading("A host is killed in the middle of a tool call")
	first, err := d.startHostUntilStep(ctx, killed, "host A", didTool)
	if err != nil {
		return err
	}
	second, err := d.replaceHost(ctx, killed, first, syscall.SIGKILL, "host B")
	if err != nil {
		return err
	}
	if err := d.checkTakeover(ctx, killed.id, first, second); err != nil {
		return err
	}

	paused := d.newRun("paused", "t-paused", demoWindow)
	d.heading("A host is paused in the middle of a reply, and wakes when another has finished its run")
	if first, err = d.startHostUntilStep(ctx, paused, "host C", didReply); err != nil {
		return err
	}
	if second, err = d.replaceHost(ctx, paused, first, syscall.SIGSTOP, "host D"); err != nil {
		return err
	}
	if err := first.signal(syscall.SIGCONT); err != nil {
		return err
	}
	d.say(first.name, "wakes (SIGCONT) and continues its reply")
	if err := d.until(ctx, "the refusal of the paused host", first.has(wasFenced)); err != nil {
		return err
	}
	return d.checkTakeover(ctx, paused.id, first, second)
}

// replaceHost kills or pauses the host of a run with a signal, and starts a new host. It returns the new host when that has finished
// the run.
func (d *scenario) replaceHost(ctx context.Context, r demoRun, first *demoHost, sig syscall.Signal, name string) (*demoHost, error) {
	if err := d.killOrPause(ctx, first, sig); err != nil {
		return nil, err
	}
	second, err := d.host(ctx, name, r.takenOver())
	if err != nil {
		return nil, err
	}
	if err := d.untilEnd(ctx); err != nil {
		return nil, err
	}
	return second, d.until(ctx, name+" to finish", second.has(didFinish))
}

// startHostUntilStep starts a host, follows its run, and waits until a step has been running for intoStep. step is what the host reports
// when it begins that step: didTool or didReply.
func (d *scenario) startHostUntilStep(ctx context.Context, r demoRun, name, step string) (*demoHost, error) {
	r.stoppedIn = step
	a, err := d.host(ctx, name, r)
	if err != nil {
		return nil, err
	}
	if err := d.until(ctx, name+" to acquire its run", a.has(didAcquire)); err != nil {
		return nil, err
	}
	d.follow(ctx, r.id)
	if err := d.until(ctx, name+" to begin its "+step, a.has(step)); err != nil {
		return nil, err
	}
	since := time.Now()
	// A step does not wait for its start record. Without that record, the next host would not show a second attempt.
	startIsStored := func() bool {
		records, err := d.cluster.checker.StepRecords(ctx, r.id, client.Read{})
		return err == nil && len(records) > 0 && bytes.Contains(records[len(records)-1].Raw, []byte(`"begin":`))
	}
	return a, d.until(ctx, "the "+step, func() bool { return time.Since(since) > intoStep && startIsStored() })
}

// nobodyTakesOver shows a host that is killed. The cluster ends the run, and the thread continues with a new
// run.
func (d *scenario) nobodyTakesOver(ctx context.Context) error {
	r := d.newRun("killed", "talk", d.cluster.shortestWindow())
	d.heading("A host is killed in the middle of a tool call, and nobody takes over")
	a, err := d.startHostUntilStep(ctx, r, "host A", didTool)
	if err != nil {
		return err
	}
	if err := d.killOrPause(ctx, a, syscall.SIGKILL); err != nil {
		return err
	}
	if err := d.untilEnd(ctx); err != nil {
		return err
	}
	if err := d.checkLost(ctx, r.id); err != nil {
		return err
	}
	d.heading("The next turn of the same thread")
	// With next: true, the host replies to the script's second user message.
	next := d.newRun("next", "talk", demoWindow)
	next.next = true
	b, err := d.host(ctx, "host B", next)
	if err != nil {
		return err
	}
	if err := d.until(ctx, "host B to acquire its run", b.has(didAcquire)); err != nil {
		return err
	}
	d.follow(ctx, next.id)
	if err := d.untilEnd(ctx); err != nil {
		return err
	}
	return d.checkStatus(ctx, next.id, event.StatusCompleted)
}
