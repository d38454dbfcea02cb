package raftlog

import (
	"context"
	"fmt"
	"sync"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/raftlog/peer"
)

// verifier asks a majority whether this node is still the leader. Callers that come during a round share the next
// one.
type verifier struct {
	self       raft.ServerID
	raft       *raft.Raft
	leadership *leadership
	questions  *peer.Client

	mu      sync.Mutex
	next    *round // collects callers. nil: there are none
	running bool
	closed  bool
	done    sync.WaitGroup
}

type round struct {
	done  chan struct{}
	index uint64
	err   error
}

// await returns an index that includes everything that was committed before the call.
func (v *verifier) await(ctx context.Context) (uint64, error) {
	v.mu.Lock()
	if v.closed {
		v.mu.Unlock()
		return 0, ErrClosed
	}
	if v.next == nil {
		v.next = &round{done: make(chan struct{})}
	}
	r := v.next
	if !v.running {
		v.running = true
		v.done.Go(v.run)
	}
	v.mu.Unlock()
	select {
	case <-r.done:
		return r.index, r.err
	case <-ctx.Done():
		return 0, ctx.Err()
	}
}

func (v *verifier) run() {
	for {
		v.mu.Lock()
		r := v.next
		v.next = nil
		if r == nil {
			v.running = false
			v.mu.Unlock()
			return
		}
		v.mu.Unlock()
		r.index, r.err = v.verify()
		close(r.done)
	}
}

// verify is one round. The commit index counts only during a tenure: before its LeaderStart is applied, a new leader
// may not know how far earlier leaders committed. The term is compared again afterwards, because this node may have
// lost and regained leadership in between.
func (v *verifier) verify() (uint64, error) {
	ten := v.leadership.tenure.Load()
	if ten == nil || v.raft.CurrentTerm() != ten.term {
		return 0, errNotReady
	}
	index := v.raft.CommitIndex()
	if err := v.raft.VerifyLeader().Error(); err != nil {
		return 0, fmt.Errorf("verify leadership: %w", err)
	}
	if err := v.confirmTerm(ten.term); err != nil {
		return 0, err
	}
	if v.raft.CurrentTerm() != ten.term {
		return 0, errNotReady
	}
	return index, nil
}

// confirmTerm returns when a majority of the voters has said, after the question, that it is in no later term. So
// none of them has voted for another leader yet. Raft's VerifyLeader alone is not enough. It counts answers that were
// sent earlier, and a leader that was paused finds such answers when it continues. It is still called, because it
// returns late if Raft waits for its disk. The lessor must notice this, and [service.LogEnd] depends on it.
func (v *verifier) confirmTerm(term uint64) error {
	conf, err := configuration(v.raft)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), statusTimeout)
	defer cancel()
	answers := make(chan bool, len(conf.Servers))
	voters := 0
	for _, s := range conf.Servers {
		if s.Suffrage != raft.Voter {
			continue
		}
		voters++
		if s.ID == v.self {
			answers <- true
			continue
		}
		v.done.Go(func() {
			var theirs Status
			err := v.questions.Ask(ctx, s.Address, "Status", &Empty{}, &theirs)
			answers <- err == nil && theirs.NodeID == string(s.ID) && theirs.Term <= term
		})
	}
	still := 0
	for range voters {
		if <-answers {
			still++
		}
		if still > voters/2 {
			return nil
		}
	}
	return fmt.Errorf("%d of %d voters confirm term %d: %w", still, voters, term, errNotReady)
}

// confirm calls confirmTerm outside of a round.
func (v *verifier) confirm(term uint64) error {
	v.mu.Lock()
	if v.closed {
		v.mu.Unlock()
		return ErrClosed
	}
	v.done.Add(1)
	v.mu.Unlock()
	defer v.done.Done()
	return v.confirmTerm(term)
}

// close rejects new rounds and waits for the running one. That must end before Raft shuts down, because Raft may
// leave a question without an answer then.
func (v *verifier) close() {
	v.mu.Lock()
	v.closed = true
	v.mu.Unlock()
	v.done.Wait()
}
