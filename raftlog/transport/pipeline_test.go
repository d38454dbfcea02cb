package transport

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/internal/test/pipes"
)

// Raft stops reading the responses of a pipeline when a follower rejects entries or has a newer term. A message that it
// sends after that must not wait for ever.
func TestPipelineNobodyReads(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		nodes := overPipes(t, 2)
		leader, follower := nodes[0], nodes[1]
		ended := make(chan struct{})
		defer func() { <-ended }()
		stop := make(chan struct{})
		defer close(stop)
		go func() {
			defer close(ended)
			for {
				select {
				case rpc := <-follower.Raft().Consumer():
					rpc.Respond(&raft.AppendEntriesResponse{Term: 2}, nil)
				case <-stop:
					return
				}
			}
		}()
		p, err := leader.Raft().AppendEntriesPipeline("f", follower.Raft().LocalAddr())
		if err != nil {
			t.Fatal(err)
		}
		sent := make(chan error, 1)
		go func() {
			for {
				// With an entry, it is not a heartbeat and goes to the consumer.
				if _, err := p.AppendEntries(&raft.AppendEntriesRequest{Term: 1, Entries: []*raft.Log{{Index: 1, Term: 1}}}, &raft.AppendEntriesResponse{}); err != nil {
					sent <- err
					return
				}
			}
		}()
		select {
		case <-sent:
		case <-time.After(10 * pipelineStall):
			t.Error("a message that nobody reads the answers before waits for ever")
			_ = p.Close()
			<-sent
		}
		if err := p.Close(); err != nil {
			t.Errorf("closed again: %v", err)
		}
	})
}

// recorder keeps the messages that reach the connection.
type recorder struct {
	raft.AppendPipeline
	sent []*raft.AppendEntriesRequest
}

func (r *recorder) AppendEntries(args *raft.AppendEntriesRequest, _ *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	r.sent = append(r.sent, args)
	return nil, nil
}

// TestPipelineRepeats: an idle leader repeats the last message rarely. Everything new is sent at once.
func TestPipelineRepeats(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := new(recorder)
		p := &pipeline{AppendPipeline: r}
		send := func(term, prev, commit uint64, entries ...*raft.Log) int {
			before := len(r.sent)
			if _, err := p.AppendEntries(&raft.AppendEntriesRequest{Term: term, PrevLogEntry: prev, LeaderCommitIndex: commit, Entries: entries}, new(raft.AppendEntriesResponse)); err != nil {
				t.Fatal(err)
			}
			return len(r.sent) - before
		}
		for _, m := range []struct {
			what  string
			count int
		}{
			{"the first message", send(2, 0, 0)},
			{"an entry", send(2, 0, 0, &raft.Log{Index: 1, Term: 2})},
			{"a new commit index", send(2, 1, 1)},
			{"a new term", send(3, 1, 1)},
			{"a follower that is sent older entries again", send(3, 0, 1, &raft.Log{Index: 1, Term: 2})},
		} {
			if m.count != 1 {
				t.Errorf("%s was sent %d times", m.what, m.count)
			}
		}
		count := 0
		for range 2000 {
			time.Sleep(5 * time.Millisecond)
			count += send(3, 1, 1)
		}
		if count != 100 {
			t.Errorf("within 10 s, a message without news was sent %d times", count)
		}
	})
}

// willing accepts every connection.
type willing struct{}

func (willing) Open(net.Conn) error   { return nil }
func (willing) Accept(net.Conn) error { return nil }

// overPipes returns n transports that reach each other in a bubble.
func overPipes(t *testing.T, n int) (nodes []*TCP) {
	ports := map[string]*pipes.Listener{}
	connect := func(ctx context.Context, addr string) (net.Conn, error) { return ports[addr].Dial(ctx) }
	t.Cleanup(func() { time.Sleep(time.Minute) }) // goroutines of Raft end with the timeouts of their messages
	for i := range n {
		port := pipes.Listen(fmt.Sprint("n", i))
		ports[port.Addr().String()] = port
		node := Over(port, connect, willing{}, slog.New(slog.DiscardHandler))
		t.Cleanup(func() { _ = node.Close() })
		nodes = append(nodes, node)
	}
	return nodes
}
