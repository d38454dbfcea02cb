package raftlog

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/raftlog/peer"
)

// quorumCheck confirms that this node is still the leader: a majority of the voters must be in no later term. Reads and lease
// renewals need this. It uses no clock: see docs/adr/0102-reads-count-terms.md.
type quorumCheck struct {
	self       raft.ServerID
	raft       *raft.Raft
	leadership *leadership
	requests   *peer.Client

	// A round is one such check, and concurrent callers share it. Both kinds return an index that includes everything that was
	// committed before the call.
	quick    sharedRounds   // for reads: one round trip
	thorough sharedRounds   // for leases and repairs: also waits for Raft's main loop, and so notices a hanging disk
	asking   sync.WaitGroup // the open requests to voters
}

// quickRounds is how many rounds for reads can overlap. With one, a read would first wait for the round of another read.
const quickRounds = 4

func newQuorumCheck(self raft.ServerID, r *raft.Raft, l *leadership, requests *peer.Client) *quorumCheck {
	v := &quorumCheck{self: self, raft: r, leadership: l, requests: requests}
	v.quick = sharedRounds{maxRunning: quickRounds, doRound: func() (uint64, error) { return v.commitIndex(v.askVoters) }}
	v.thorough = sharedRounds{maxRunning: 1, doRound: func() (uint64, error) { return v.commitIndex(v.askRaftAndVoters) }}
	return v
}

// commitIndex returns the commit index, if confirm finds a majority in no later term than this node's. The index counts only
// during a leader term, which begins when the leader has applied its own first command, LeaderStart. Before that, a new leader
// may not know how far earlier leaders committed.
func (v *quorumCheck) commitIndex(confirm func(term uint64) error) (uint64, error) {
	lt := v.leadership.leaderTerm.Load()
	if lt == nil || v.raft.CurrentTerm() != lt.term {
		return 0, errNotReady
	}
	index := v.raft.CommitIndex()
	if err := confirm(lt.term); err != nil {
		return 0, err
	}
	if v.raft.CurrentTerm() != lt.term { // otherwise, confirm may have used the voters of a later leader
		return 0, errNotReady
	}
	return index, nil
}

// confirmedByReader returns the commit index without a round, if this node and the follower that reads are a majority. That
// follower was in remoteTerm after its read began.
func (v *quorumCheck) confirmedByReader(other raft.ServerID, remoteTerm uint64) (uint64, error) {
	return v.commitIndex(func(term uint64) error {
		// still counts the voters that are still in this term or an earlier one.
		voters, still := v.voters(), 0
		for _, s := range voters {
			if s.ID == v.self || s.ID == other && remoteTerm <= term {
				still++
			}
		}
		if still <= len(voters)/2 {
			return errNotReady
		}
		return nil
	})
}

// askVoters returns when a majority of the voters has said, after the request, that it is in no later term.
func (v *quorumCheck) askVoters(term uint64) error {
	ctx, cancel := context.WithTimeout(context.Background(), statusTimeout)
	defer cancel()
	voters := v.voters()
	confirmations := make(chan bool, len(voters))
	for _, s := range voters {
		if s.ID == v.self {
			confirmations <- true
			continue
		}
		v.asking.Go(func() {
			var remote Status
			err := v.requests.Ask(ctx, s.Address, "Status", &Empty{}, &remote)
			confirmations <- err == nil && remote.NodeID == string(s.ID) && remote.Term <= term
		})
	}
	still := 0 // the voters that are still in this term or an earlier one
	for range voters {
		if <-confirmations {
			still++
		}
		if still > len(voters)/2 {
			return nil
		}
	}
	return fmt.Errorf("%d of %d voters confirm term %d: %w", still, len(voters), term, errNotReady)
}

// askRaftAndVoters is askVoters after a call through Raft's main loop. So it returns late if Raft waits for its disk. Two callers
// need that. The lessor must not count this time toward the expiry of leases, and [service.LogEnd] must wait for the write.
//
// Raft's VerifyLeader alone is not enough. It counts responses that were sent earlier, and a leader that was paused finds such
// responses when it continues.
func (v *quorumCheck) askRaftAndVoters(term uint64) error {
	if err := v.raft.VerifyLeader().Error(); err != nil {
		return fmt.Errorf("verify leadership: %w", err)
	}
	return v.askVoters(term)
}

func (v *quorumCheck) voters() []raft.Server {
	members := slices.Clone(v.raft.GetConfiguration().Configuration().Servers)
	return slices.DeleteFunc(members, func(s raft.Server) bool { return s.Suffrage != raft.Voter })
}

// close rejects new rounds and waits for the running ones. They must end before Raft shuts down, because Raft may
// leave a request without a response then.
func (v *quorumCheck) close() {
	v.quick.close()
	v.thorough.close()
	v.asking.Wait()
}
