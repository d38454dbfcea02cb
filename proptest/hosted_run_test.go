package proptest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/agentrun"
	"github.com/runlog/runlog/internal/test/await"
	"github.com/runlog/runlog/proptest/conversation"
)

// These times are virtual. The timeout leaves room for two expired leases.
const (
	hostLeaseMs  = 1000
	runWindowMs  = 2000
	runTimeoutMs = 8000
)

// hostedRun is a run that one host after another writes with the real client. After its first error, it does nothing more.
// close returns that error.
type hostedRun struct {
	nodes  threeNodes
	script runScript
	id     event.RunID

	hosts   []*client.Handle // the last one holds the lease
	latest  plannedTakeover  // how the last host has got the run
	written int              // number of events of the script
	err     error
}

// startRun writes the earlier runs of a script, and creates an empty run with its first host.
func startRun(nodes threeNodes, script runScript, id event.RunID) *hostedRun {
	r := &hostedRun{nodes: nodes, script: script, id: id}
	run := client.NewRun{RunID: id, Holder: r.nextHolder(), LeaseMs: hostLeaseMs, TakeoverMs: new(int64(runWindowMs)), Started: new(false), Grammar: script.grammar}
	if script.ending == conversation.TimedOut {
		run.TimeoutMs = runTimeoutMs
	}
	if len(script.earlier) > 0 {
		run.ThreadID = event.ThreadID(id + "-thread")
		r.step(func(ctx context.Context) error {
			return writeThread(ctx, nodes.client, id, script.grammar, script.earlier)
		})
	}
	r.step(func(ctx context.Context) error {
		return r.addHost(nodes.client.Start(context.WithoutCancel(ctx), run))
	})
	return r
}

// writeThread writes whole runs to the thread NAME-thread. Their ids are NAME-0, NAME-1 and so on.
func writeThread(ctx context.Context, c *client.Client, name event.RunID, grammar event.Grammar, runs [][]event.Event) error {
	for n, events := range runs {
		id := event.RunID(fmt.Sprint(name, "-", n))
		host, err := c.Start(ctx, client.NewRun{RunID: id, ThreadID: event.ThreadID(name + "-thread"), Holder: "host", Started: new(false), Grammar: grammar})
		if err != nil {
			return err
		}
		_, err = host.Append(ctx, events...)
		if host.Close(); err != nil {
			return err
		}
	}
	return nil
}

func (r *hostedRun) takeOver(t plannedTakeover) {
	r.step(func(ctx context.Context) error {
		request := client.Takeover{Holder: r.nextHolder(), LeaseMs: hostLeaseMs}
		if t.acquire == steals {
			request.Steal = new(r.host().Epoch())
		} else {
			r.host().Close() // ends the renewals, and does not release the lease
			request.Wait = await.Limit
		}
		r.latest = t
		return r.addHost(r.nodes.client.Takeover(context.WithoutCancel(ctx), r.id, request))
	})
}

// writeUpTo lets the current host write the script's events before an offset.
func (r *hostedRun) writeUpTo(offset int) {
	r.step(func(ctx context.Context) (err error) {
		if r.latest.resume == replays {
			lines := linesOf(agentrun.Recut(rand.New(rand.NewPCG(r.latest.splitSeed, 0)), r.script.events[:offset]))
			_, err = r.host().Replay(ctx, func() (io.ReadCloser, error) { return io.NopCloser(strings.NewReader(lines)), nil }, nil)
		} else if offset > r.written {
			_, err = r.host().Append(ctx, r.script.events[r.written:offset]...)
		}
		r.written = offset
		return err
	})
}

// writeToEnd writes the rest of the script. If the script has no terminal event, it waits until the cluster ends the run.
func (r *hostedRun) writeToEnd() {
	r.writeUpTo(len(r.script.events))
	if r.script.endedByHost() {
		return
	}
	r.step(func(ctx context.Context) error {
		switch r.script.ending {
		case conversation.HostLost:
			r.host().Close()
		case conversation.CancelIgnored:
			if _, err := r.nodes.client.Cancel(ctx, r.id, "", time.Second); err != nil {
				return err
			}
		}
		for _, err := range r.nodes.client.Tail(ctx, r.id, 0) {
			if err != nil {
				return err
			}
		}
		return nil
	})
}

// requireOldHostsFenced appends at each earlier epoch. Only the cluster's fence can reject these appends: they use no
// handle, have no expected offset and no producer, and their event is valid at this offset.
func (r *hostedRun) requireOldHostsFenced() {
	r.step(func(ctx context.Context) error {
		next := event.Event{Raw: []byte(`{"type":"RUN_ERROR","message":"from an old host"}`)}
		if r.written < len(r.script.events) {
			next = r.script.events[r.written]
		}
		for _, old := range r.hosts[:len(r.hosts)-1] {
			_, err := r.nodes.client.Append(ctx, event.Batch{Run: r.id, Epoch: new(old.Epoch()), Events: []event.Event{next}})
			if !errors.Is(err, event.ErrFenced) {
				return fmt.Errorf("the host of epoch %d is not fenced: its append returned %v", old.Epoch(), err)
			}
		}
		return nil
	})
}

func (r *hostedRun) requireAllNodesServe(want projections) {
	r.step(func(context.Context) error { return allNodesServe(r.nodes.cluster, r.id, want) })
}

// read returns what the first node serves.
func (r *hostedRun) read() (p projections) {
	r.step(func(context.Context) (err error) {
		p, err = servedBy(r.nodes.cluster, 0, r.id, r.script.views())
		return err
	})
	return p
}

func (r *hostedRun) close() error {
	for _, h := range r.hosts {
		h.Close()
	}
	return r.err
}

func (r *hostedRun) step(do func(context.Context) error) {
	if r.err != nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), await.Limit)
	defer cancel()
	if err := do(ctx); err != nil {
		r.err = fmt.Errorf("run %s: %w\nits script up to here:\n%s", r.id, err, linesOf(r.script.events[:r.written]))
	}
}

func (r *hostedRun) host() *client.Handle { return r.hosts[len(r.hosts)-1] }

func (r *hostedRun) nextHolder() event.HolderID {
	return event.HolderID(fmt.Sprintf("host %d of %s", len(r.hosts)+1, r.id))
}

func (r *hostedRun) addHost(h *client.Handle, err error) error {
	if err == nil {
		r.hosts = append(r.hosts, h)
	}
	return err
}
