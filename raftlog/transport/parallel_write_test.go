package transport

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"
)

// wire is a transport with one pipeline, whose follower responds to each message at once.
type wire struct {
	Full
	sent      []string
	responses chan raft.AppendFuture
	err       error         // of each message
	stuck     chan struct{} // if it is not nil, messages wait for Close
}

type completedFuture struct {
	raft.AppendFuture
	args *raft.AppendEntriesRequest
}

func (a completedFuture) Request() *raft.AppendEntriesRequest { return a.args }

func (w *wire) AppendEntriesPipeline(raft.ServerID, raft.ServerAddress) (raft.AppendPipeline, error) {
	return wirePipeline{w}, nil
}

type wirePipeline struct{ *wire }

func (w wirePipeline) AppendEntries(a *raft.AppendEntriesRequest, _ *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	if w.stuck != nil {
		<-w.stuck
		return nil, raft.ErrPipelineShutdown
	}
	if w.err == nil {
		w.sent = append(w.sent, fmt.Sprintf("%d after %d of term %d, commit %d", len(a.Entries), a.PrevLogEntry, a.PrevLogTerm, a.LeaderCommitIndex))
		w.responses <- completedFuture{args: a}
	}
	return nil, w.err
}

func (w wirePipeline) Consumer() <-chan raft.AppendFuture { return w.responses }

func (w wirePipeline) Close() error {
	if w.stuck != nil {
		close(w.stuck)
	}
	return nil
}

// leading plays a leader in term 2. Its follower has the log up to entry 10, and the commit index is 9.
type leading struct {
	*testing.T
	wire     *wire
	early    *Early
	pipeline raft.AppendPipeline
}

func lead(t *testing.T, f func(*leading)) {
	synctest.Test(t, func(t *testing.T) {
		l := &leading{T: t, wire: &wire{responses: make(chan raft.AppendFuture, 10)}}
		l.early = NewEarly(l.wire, func() uint64 { return 9 })
		l.pipeline, _ = l.early.AppendEntriesPipeline("n2", "n2")
		defer l.pipeline.Close()
		_, _ = l.pipeline.AppendEntries(&raft.AppendEntriesRequest{Term: 2, PrevLogEntry: 9, PrevLogTerm: 1, Entries: commands(10)}, nil)
		l.expect([]uint64{10}, "1 after 9 of term 1, commit 0")
		f(l)
	})
}

func commands(indexes ...uint64) (entries []*raft.Log) {
	for _, i := range indexes {
		entries = append(entries, &raft.Log{Index: i, Term: 2})
	}
	return entries
}

// replicate sends entries as Raft does.
func (l *leading) replicate(after uint64, indexes ...uint64) error {
	_, err := l.pipeline.AppendEntries(&raft.AppendEntriesRequest{Term: 2, PrevLogEntry: after, PrevLogTerm: 2, Entries: commands(indexes...)}, nil)
	return err
}

// expect checks the new responses for Raft, by their last index, and the new messages for the follower.
func (l *leading) expect(responses []uint64, sent ...string) {
	l.Helper()
	var got []uint64
	for more := true; more; {
		synctest.Wait()
		select {
		case a := <-l.pipeline.Consumer():
			got = append(got, lastIndex(a.Request()))
		default:
			more = false
		}
	}
	if !slices.Equal(got, responses) || !slices.Equal(l.wire.sent, sent) {
		l.Errorf("answers %v, want %v; messages %q, want %q", got, responses, l.wire.sent, sent)
	}
	l.wire.sent = nil
}

func TestEarlyResponseWaitsForTheLeadersDisk(t *testing.T) {
	lead(t, func(l *leading) {
		durable := l.early.Writing(commands(11, 12))
		l.expect(nil, "2 after 10 of term 2, commit 9")
		_ = l.replicate(10) // Raft's timer, during the write
		l.expect(nil, "0 after 10 of term 2, commit 0")
		durable()
		l.expect([]uint64{12, 10})
		_ = l.replicate(10, 11, 12)
		l.expect(nil)
		l.early.Writing(commands(13))()
		l.expect([]uint64{13}, "1 after 12 of term 2, commit 9")
		_ = l.replicate(12, 13, 14) // the follower lacks one of them
		l.expect([]uint64{14}, "2 after 12 of term 2, commit 0")
	})
}

func TestEarlyResponseToAFailedWriteNeverCounts(t *testing.T) {
	lead(t, func(l *leading) {
		l.early.Writing(commands(11))
		l.expect(nil, "1 after 10 of term 2, commit 9")
		l.early.Writing(commands(12))()
		l.expect(nil)
	})
}

func TestEarlySendsOnlyTheNextCommands(t *testing.T) {
	for name, entry := range map[string]*raft.Log{
		"gap":          {Index: 12, Term: 2},
		"sent":         {Index: 10, Term: 2},
		"another term": {Index: 11, Term: 3},
		"members":      {Index: 11, Term: 2, Type: raft.LogConfiguration},
	} {
		t.Run(name, func(t *testing.T) {
			lead(t, func(l *leading) {
				l.early.Writing([]*raft.Log{entry})()
				l.expect(nil)
			})
		})
	}
}

func TestEarlyErrorReachesRaft(t *testing.T) {
	lead(t, func(l *leading) {
		l.wire.err = io.ErrClosedPipe
		l.early.Writing(commands(11))()
		l.expect(nil)
		l.wire.err = nil
		if err := l.replicate(10, 11); !errors.Is(err, io.ErrClosedPipe) {
			l.Errorf("after a message that was not sent: %v", err)
		}
	})
}

// If a write or Close waited for the follower, the bubble would end with a deadlock.
func TestEarlyDoesNotWaitForAStuckFollower(t *testing.T) {
	lead(t, func(l *leading) {
		l.wire.stuck = make(chan struct{})
		for i := range uint64(5) {
			l.early.Writing(commands(11 + i))()
			l.expect(nil)
		}
	})
}
