package demo

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/cmd/runlog/internal/cli"
	"github.com/runlog/runlog/cmd/runlog/internal/supervise"
	"github.com/runlog/runlog/cmd/runlog/sample"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/gateway"
	"github.com/runlog/runlog/internal/sleep"
)

// Quickstart shows what runlog does in a few seconds. It starts three nodes, writes the sample run through
// one of them and reads it on another. It kills the first node in the middle of a sentence and continues. At
// the end it checks that all three nodes have exactly the events that were sent.
type Quickstart struct {
	Data     string        `help:"Directory for the nodes' data. Default: a temporary directory that is removed at the end." placeholder:"DIR"`
	Keep     bool          `help:"Leave the cluster running until Ctrl-C."`
	Pace     time.Duration `help:"Pause between two events." default:"8ms"`
	HTTPPort int           `name:"http-port" help:"HTTP port of the first node. If a port is in use, all nodes get free ports." default:"4437"`
	RaftPort int           `name:"raft-port" help:"Raft port of the first node." default:"5437"`

	Origins []gateway.Origin `help:"Origins of frontends that may use the cluster, beside localhost: https://app.example.com" placeholder:"ORIGIN"`
}

// Run shows the demonstration and returns an error if any result is wrong.
func (c *Quickstart) Run(ctx context.Context, t *cli.Terminal) error {
	// Failures and elections are not reported, because they are part of the demonstration.
	group, err := supervise.Local{Data: c.Data, HTTPPort: c.HTTPPort, RaftPort: c.RaftPort, Origins: c.Origins}.Start()
	if err != nil {
		return err
	}
	defer group.Stop()
	fmt.Fprintf(t.Out, "Starting three nodes, each a process with a Raft log on disk in %s\n", group.Dir)
	if err := group.Ready(ctx); err != nil {
		return err
	}
	nodes := group.Nodes
	s := &quickstartRun{out: t.Out, group: group, pace: c.Pace, sent: sample.Events()}
	if err := s.assignRoles(ctx, nodes); err != nil {
		return err
	}
	if err := s.play(ctx); err != nil {
		return err
	}
	if c.Keep {
		fmt.Fprintf(t.Out, "\nThe cluster stays up: %s\nSee the run in a browser: %s\nTry  runlog transcript %s --server %s  ·  Ctrl-C stops it.\n",
			supervise.URLs(nodes, " "), cli.WebUIURL(nodes[0].URL(), sample.RunID), sample.RunID, nodes[0].URL())
		<-ctx.Done()
	}
	return group.Stop()
}

// quickstartRun is the state of one quickstart.
type quickstartRun struct {
	out   io.Writer
	group *supervise.Cluster
	pace  time.Duration
	sent  []event.Event

	all     []supervise.Node
	writer  supervise.Node // the leader: it gets the writes, is killed and restarted
	reader  supervise.Node // read live
	witness supervise.Node // its results are printed at the end

	screen *cli.Screen
	read   []event.Record
}

// assignRoles chooses the role of each node. The leader gets the writes and is killed, because this is the worst
// failure of a single node.
func (s *quickstartRun) assignRoles(ctx context.Context, nodes []supervise.Node) error {
	cl, err := client.New(client.Config{Servers: []string{nodes[0].URL()}, RetryFor: electionTime})
	if err != nil {
		return err
	}
	cluster, err := cl.Cluster(ctx)
	if err != nil {
		return err
	}
	if _, err := cl.Run(ctx, sample.RunID, client.View{Linearizable: true}); !errors.Is(err, event.ErrRunNotFound) {
		if err == nil {
			err = fmt.Errorf("the data already contains run %s: choose another --data directory", sample.RunID)
		}
		return err
	}
	s.all = nodes
	for i, n := range nodes {
		if n.ID == cluster.Leader {
			s.writer, s.reader, s.witness = n, nodes[(i+1)%3], nodes[(i+2)%3]
			return nil
		}
	}
	return errors.New("the cluster has no leader")
}

// electionTime is how long the demonstration waits for a new leader.
const electionTime = 15 * time.Second

// play prints the roles and streams the run. report and verify (quickstart_report.go) then print and check the results.
func (s *quickstartRun) play(ctx context.Context) error {
	for _, n := range s.all {
		role := ""
		switch n.ID {
		case s.writer.ID:
			role = "leader; the run is written here"
		case s.reader.ID:
			role = "the run is read here, live"
		case s.witness.ID:
			role = "prints the results at the end"
		}
		fmt.Fprintf(s.out, "  %s  %s  %s\n", n.ID, n.URL(), role)
	}
	fmt.Fprintf(s.out, "\nRun %s, %d events:\n\n", sample.RunID, len(s.sent))
	if err := s.stream(ctx); err != nil {
		return err
	}
	if err := s.report(ctx); err != nil {
		return err
	}
	return s.verify(ctx)
}

// stream appends the run event by event, like a host, and prints what the reader gets.
func (s *quickstartRun) stream(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	s.screen = cli.NewScreen(s.out)
	tail, err := s.follow(ctx)
	if err != nil {
		return err
	}
	host, err := client.New(client.Config{Servers: []string{s.writer.URL(), s.witness.URL()}, RetryFor: electionTime})
	if err != nil {
		return err
	}
	killAt := middleOfText(s.sent)
	for i, e := range s.sent {
		if i == killAt {
			if err := s.show(ctx, tail, i); err != nil {
				return err
			}
			if err := s.kill(ctx); err != nil {
				return err
			}
		}
		// The producer's sequence number makes it safe to repeat an append after the leader's death.
		producer := event.Producer{ID: "quickstart", Seq: uint64(i)}
		_, err := host.Append(ctx, event.Batch{Run: sample.RunID, Producer: &producer, Events: []event.Event{e}})
		if err != nil {
			return err
		}
		if err := s.drain(tail); err != nil {
			return err
		}
		sleep.For(ctx, s.pace)
	}
	return s.show(ctx, tail, len(s.sent))
}

// arrival is a record that the reader got, or the error that ended the reading.
type arrival struct {
	record event.Record
	err    error
}

// follow creates the run and starts to read it on the reader's node.
func (s *quickstartRun) follow(ctx context.Context) (<-chan arrival, error) {
	cl, err := client.New(client.Config{Servers: []string{s.reader.URL()}, RetryFor: electionTime})
	if err != nil {
		return nil, err
	}
	started := false // the sample has its own RUN_STARTED, so the cluster must not write one
	if _, err := cl.CreateRun(ctx, client.NewRun{RunID: sample.RunID, ThreadID: sample.ThreadID, Started: &started}); err != nil {
		return nil, err
	}
	tail := make(chan arrival, len(s.sent)+1)
	go func() {
		defer close(tail)
		for rec, err := range cl.Tail(ctx, sample.RunID, 0) {
			tail <- arrival{rec, err} // the channel holds the whole run
		}
	}()
	return tail, nil
}

// drain prints the events that have arrived.
func (s *quickstartRun) drain(tail <-chan arrival) error {
	for {
		select {
		case a, ok := <-tail:
			if !ok {
				return nil
			}
			if err := s.receive(a); err != nil {
				return err
			}
		default:
			return nil
		}
	}
}

// show waits until n events have arrived and prints them.
func (s *quickstartRun) show(ctx context.Context, tail <-chan arrival, n int) error {
	ctx, cancel := context.WithTimeout(ctx, electionTime)
	defer cancel()
	for len(s.read) < n {
		select {
		case a, ok := <-tail:
			if !ok {
				return fmt.Errorf("the reader got %d events of %d", len(s.read), n)
			}
			if err := s.receive(a); err != nil {
				return err
			}
		case <-ctx.Done():
			return fmt.Errorf("the reader got %d events of %d: %w", len(s.read), n, context.Cause(ctx))
		}
	}
	return nil
}

func (s *quickstartRun) receive(a arrival) error {
	if a.err != nil {
		return a.err
	}
	s.read = append(s.read, a.record)
	s.screen.Show(a.record)
	return nil
}

func (s *quickstartRun) kill(ctx context.Context) error {
	if err := s.group.Kill(ctx, s.writer.ID); err != nil {
		return err
	}
	s.screen.Note(fmt.Sprintf("—— %s, the leader, is killed (SIGKILL); the host continues through %s ——", s.writer.ID, s.witness.ID))
	return nil
}

// middleOfText returns the index of the middle text delta of the run.
func middleOfText(events []event.Event) int {
	var deltas []int
	for i, e := range events {
		if e.Header.Type == event.TypeTextMessageContent {
			deltas = append(deltas, i)
		}
	}
	return deltas[len(deltas)/2]
}
