package raftlog

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/raftlog/transport"
)

// TransferLeadership makes the leader give leadership to another voter. It works on any node. Proposals wait
// meanwhile. ErrUnavailable: there is no leader, or no voter can take over.
func (n *Node) TransferLeadership(ctx context.Context) error {
	leader, id := n.raft.LeaderWithID()
	var err error
	switch {
	case leader == "":
		return ErrUnavailable
	case id == n.id:
		err = n.leaderTransfer.transfer(ctx)
	default:
		err = n.requests.Ask(ctx, leader, "Transfer", &Empty{}, &Empty{})
	}
	if err != nil {
		return fmt.Errorf("%w: transfer leadership: %w", ErrUnavailable, err)
	}
	return nil
}

// leaderTransfer gives this node's leadership to another voter, so that the cluster need not wait for an election timeout
// (Ongaro's thesis, 3.10). It tells a voter with a complete log to stand for election at once. This is always safe: the
// voter wins only if its log is as complete as a majority's.
//
// Raft's own transfer is not used. After two of them have timed out, the node can reject all writes until it restarts
// (hashicorp/raft#696). It can also choose a voter that is down.
//
// The type has two more jobs. A leader whose disk has failed nominates a voter without preparation (nominateBest). A closing
// leader waits until the others know the next one (awaitNewLeader).
type leaderTransfer struct {
	self         raft.ServerID
	raft         *raft.Raft
	transport    raft.Transport
	statusPoller *statusPoller
	early        *transport.Early         // sends entries while the leader writes them. nil: they are sent afterwards
	pauses       chan<- (<-chan struct{}) // send a channel here to stop new writes until that channel is closed
	timeout      time.Duration            // for a voter to catch up, and again for its election
}

// transferPollEvery is how often a leader checks how far its transfer has come.
const transferPollEvery = 2 * time.Millisecond

// leads reports whether Raft says that this node is the leader. That is so from the election on, before the node takes writes.
func (t *leaderTransfer) leads() bool { return t.raft.State() == raft.Leader }

// others returns the other voters.
func (t *leaderTransfer) others() []raft.Server {
	conf, _ := configuration(t.raft) // after an error, there are none
	return slices.DeleteFunc(slices.Clone(conf.Servers), func(s raft.Server) bool { return s.ID == t.self || s.Suffrage != raft.Voter })
}

// transfer gives leadership to any other voter. It returns nil when this node is not the leader any more.
func (t *leaderTransfer) transfer(ctx context.Context) error { return t.transferTo(ctx, t.others()) }

// transferTo gives leadership to the first of the voters that has the whole log. Meanwhile, commands wait in the queue. So
// the change of the leader makes no outcome unknown.
func (t *leaderTransfer) transferTo(ctx context.Context, voters []raft.Server) error {
	if !t.leads() {
		return nil
	}
	if len(voters) == 0 {
		return errors.New("there is no other voter")
	}
	var asking sync.WaitGroup
	defer asking.Wait()
	preparing, cancel := context.WithTimeout(ctx, t.timeout)
	defer cancel()
	// Stop new writes until this function returns, so that a voter can catch up.
	resume := make(chan struct{})
	defer close(resume)
	select {
	case t.pauses <- resume:
	case <-preparing.Done():
		return t.errIfStillLeader("the last write has not finished")
	}
	// Poll all voters at once. A poll also ends if this node has lost its leadership in another way.
	complete := make(chan raft.Server, len(voters))
	for _, v := range voters {
		asking.Go(func() {
			if poll(preparing, func() bool { return !t.leads() || t.hasWholeLog(preparing, v) }) {
				complete <- v
			}
		})
	}
	select {
	case next := <-complete:
		electing, cancel := context.WithTimeout(ctx, t.timeout)
		defer cancel()
		if t.leads() {
			t.nominate(electing, next)
		}
		poll(electing, func() bool { return !t.leads() })
		// This is also the path of success: errIfStillLeader returns nil if this node leads no longer.
		return t.errIfStillLeader(fmt.Sprintf("node %s was not elected in time", next.ID))
	case <-preparing.Done():
		return t.errIfStillLeader("no other voter has caught up in time")
	}
}

// errIfStillLeader returns why as an error if this node is still the leader, and otherwise nil.
func (t *leaderTransfer) errIfStillLeader(why string) error {
	if !t.leads() {
		return nil
	}
	return errors.New(why)
}

// hasWholeLog reports whether the leader's whole log is committed, and the voter has it.
func (t *leaderTransfer) hasWholeLog(ctx context.Context, voter raft.Server) bool {
	remote := t.statusPoller.ask(ctx, []raft.Server{voter})[0].status
	last := t.raft.LastIndex()
	return remote != nil && remote.Term == t.raft.CurrentTerm() && remote.LastIndex >= last && t.raft.CommitIndex() >= last
}

// poll returns true as soon as condition does, or false when ctx ends.
func poll(ctx context.Context, condition func() bool) bool {
	for !condition() {
		select {
		case <-time.After(transferPollEvery):
		case <-ctx.Done():
			return false
		}
	}
	return true
}

// nominate tells a voter to stand for election at once. It returns when the voter has responded, or when ctx ends.
func (t *leaderTransfer) nominate(ctx context.Context, next raft.Server) {
	header := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(t.self), Addr: t.transport.EncodePeer(t.self, t.transport.LocalAddr())}
	sent := make(chan struct{})
	go func() { // this is not awaited, because only the transport's own timeout ends the call
		defer close(sent)
		_ = t.transport.TimeoutNow(next.ID, next.Address, &raft.TimeoutNowRequest{RPCHeader: header}, &raft.TimeoutNowResponse{})
	}()
	select {
	case <-sent:
	case <-ctx.Done():
	}
}

// abandonTimeout limits how long a failing node tries to leave its cluster in order.
const abandonTimeout = time.Second

// nominateBest nominates the voter with the longest log. Unlike a transfer, it does not wait for this node's log, which may hang.
func (t *leaderTransfer) nominateBest() {
	ctx, cancel := context.WithTimeout(context.Background(), abandonTimeout/2)
	defer cancel()
	if next := t.bestCandidate(ctx, t.others()); next != nil {
		t.nominate(ctx, *next)
	}
}

// arrivalTimeout limits how long a failing leader waits until its last entry has reached another voter.
const arrivalTimeout = 100 * time.Millisecond

// bestCandidate returns the voter with the longest log, or nil if none responds. The entry that this node could not write
// may be on its way to them. bestCandidate waits for it, because a voter that gets it would not elect one that lacks it.
func (t *leaderTransfer) bestCandidate(ctx context.Context, voters []raft.Server) (next *raft.Server) {
	// A leader can send an entry while it still writes it. sent is the index of the last such entry that is not on this node's
	// disk, or 0 if there is none. longest is the highest last index that a voter has reported.
	var sent, longest uint64
	if t.early != nil {
		sent = t.early.Unwritten()
	}
	for began := time.Now(); ; time.Sleep(arrivalTimeout / 20) {
		for i, r := range t.statusPoller.ask(ctx, voters) {
			if r.status != nil && r.status.LastIndex >= longest {
				next, longest = &voters[i], r.status.LastIndex
			}
		}
		if longest >= sent || time.Since(began) >= arrivalTimeout {
			return next
		}
	}
}

// newLeaderTimeout limits how long a closing leader waits until the others have the next leader.
const newLeaderTimeout = 500 * time.Millisecond

// awaitNewLeader returns when no reachable member thinks that this node is the leader. Until then, the members send it
// commands, and it rejects them. If the connection ended instead, they would not know whether the commands were written.
func (t *leaderTransfer) awaitNewLeader() {
	ctx, cancel := context.WithTimeout(context.Background(), newLeaderTimeout)
	defer cancel()
	conf, err := configuration(t.raft)
	for err == nil && ctx.Err() == nil {
		followed := false
		for i, r := range t.statusPoller.ask(ctx, conf.Servers) {
			followed = followed || conf.Servers[i].ID != t.self && r.status != nil && r.status.LeaderID == string(t.self)
		}
		if !followed {
			return
		}
		select {
		case <-time.After(newLeaderTimeout / 20):
		case <-ctx.Done():
		}
	}
}
