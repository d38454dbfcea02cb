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
		err = n.handover.transfer(ctx)
	default:
		err = n.questions.Ask(ctx, leader, "Transfer", &Empty{}, &Empty{})
	}
	if err != nil {
		return fmt.Errorf("%w: transfer leadership: %w", ErrUnavailable, err)
	}
	return nil
}

// handover gives this node's leadership to another voter, so that the cluster need not wait for an election timeout
// (Ongaro's thesis, 3.10). It tells a voter with a complete log to stand for election at once. This is always safe: the
// voter wins only if its log is as complete as a majority's.
//
// Raft's own transfer is not used. After two of them have timed out, the node can refuse all writes until it restarts
// (hashicorp/raft#696). It can also choose a voter that is down.
type handover struct {
	self      raft.ServerID
	raft      *raft.Raft
	transport raft.Transport
	survey    *survey
	early     *transport.Early         // nil: entries are sent after their write
	pauses    chan<- (<-chan struct{}) // see committer.pauses
	timeout   time.Duration            // for a voter to catch up, and again for its election
}

// lookEvery is how often a leader looks how far its handover has come.
const lookEvery = 2 * time.Millisecond

// leads reports whether Raft says that this node is the leader, even if its tenure has not begun.
func (h *handover) leads() bool { return h.raft.State() == raft.Leader }

// others returns the other voters.
func (h *handover) others() []raft.Server {
	conf, _ := configuration(h.raft) // after an error, there are none
	return slices.DeleteFunc(slices.Clone(conf.Servers), func(s raft.Server) bool { return s.ID == h.self || s.Suffrage != raft.Voter })
}

// transfer gives leadership to any other voter. It returns nil when this node is not the leader any more.
func (h *handover) transfer(ctx context.Context) error { return h.transferTo(ctx, h.others()) }

// transferTo gives leadership to the first of the voters that has the whole log. Meanwhile, commands wait in the queue. So
// the change of the leader makes no outcome unknown.
func (h *handover) transferTo(ctx context.Context, voters []raft.Server) error {
	if !h.leads() {
		return nil
	}
	if len(voters) == 0 {
		return errors.New("there is no other voter")
	}
	var asking sync.WaitGroup
	defer asking.Wait()
	preparing, cancel := context.WithTimeout(ctx, h.timeout)
	defer cancel()
	resume := make(chan struct{})
	defer close(resume)
	select {
	case h.pauses <- resume:
	case <-preparing.Done():
		return h.failed("the last write has not finished")
	}
	complete := make(chan raft.Server, len(voters))
	for _, v := range voters {
		asking.Go(func() {
			if poll(preparing, func() bool { return !h.leads() || h.hasAll(preparing, v) }) {
				complete <- v
			}
		})
	}
	select {
	case next := <-complete:
		electing, cancel := context.WithTimeout(ctx, h.timeout)
		defer cancel()
		if h.leads() {
			h.nominate(electing, next)
		}
		poll(electing, func() bool { return !h.leads() })
		return h.failed(fmt.Sprintf("node %s was not elected in time", next.ID))
	case <-preparing.Done():
		return h.failed("no other voter has caught up in time")
	}
}

// failed returns why as an error if this node is still the leader, and otherwise nil.
func (h *handover) failed(why string) error {
	if !h.leads() {
		return nil
	}
	return errors.New(why)
}

// hasAll reports whether the leader's whole log is committed, and the voter has it.
func (h *handover) hasAll(ctx context.Context, voter raft.Server) bool {
	theirs := h.survey.ask(ctx, []raft.Server{voter})[0].status
	last := h.raft.LastIndex()
	return theirs != nil && theirs.Term == h.raft.CurrentTerm() && theirs.LastIndex >= last && h.raft.CommitIndex() >= last
}

// poll returns true as soon as so does, or false when ctx ends.
func poll(ctx context.Context, so func() bool) bool {
	for !so() {
		select {
		case <-time.After(lookEvery):
		case <-ctx.Done():
			return false
		}
	}
	return true
}

// nominate tells a voter to stand for election at once. It returns when the voter has answered, or when ctx ends.
func (h *handover) nominate(ctx context.Context, next raft.Server) {
	header := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(h.self), Addr: h.transport.EncodePeer(h.self, h.transport.LocalAddr())}
	sent := make(chan struct{})
	go func() { // this is not awaited, because only the transport's own timeout ends the call
		defer close(sent)
		_ = h.transport.TimeoutNow(next.ID, next.Address, &raft.TimeoutNowRequest{RPCHeader: header}, &raft.TimeoutNowResponse{})
	}()
	select {
	case <-sent:
	case <-ctx.Done():
	}
}

// abandonTimeout limits how long a failing node tries to leave its cluster in order.
const abandonTimeout = time.Second

// yield nominates the voter with the longest log. Unlike a transfer, it does not wait for this node's log, which may hang.
func (h *handover) yield() {
	ctx, cancel := context.WithTimeout(context.Background(), abandonTimeout/2)
	defer cancel()
	if next := h.successor(ctx, h.others()); next != nil {
		h.nominate(ctx, *next)
	}
}

// arrivalTimeout limits how long a failing leader waits until its last entry has reached another voter.
const arrivalTimeout = 100 * time.Millisecond

// successor returns the voter with the longest log, or nil if none answers. The entry that this node could not write
// may be on its way to them. successor waits for it, because a voter that gets it would not elect one that lacks it.
func (h *handover) successor(ctx context.Context, voters []raft.Server) (next *raft.Server) {
	var sent, longest uint64
	if h.early != nil {
		sent = h.early.Unwritten()
	}
	for began := time.Now(); ; time.Sleep(arrivalTimeout / 20) {
		for i, r := range h.survey.ask(ctx, voters) {
			if r.status != nil && r.status.LastIndex >= longest {
				next, longest = &voters[i], r.status.LastIndex
			}
		}
		if longest >= sent || time.Since(began) >= arrivalTimeout {
			return next
		}
	}
}

// successionTimeout limits how long a closing leader waits until the others have the next leader.
const successionTimeout = 500 * time.Millisecond

// awaitSuccession returns when no answering member thinks that this node is the leader. Until then, they send it
// commands, and it rejects them. If the connection ended instead, they would not know whether the commands were
// written.
func (h *handover) awaitSuccession() {
	ctx, cancel := context.WithTimeout(context.Background(), successionTimeout)
	defer cancel()
	conf, err := configuration(h.raft)
	for err == nil && ctx.Err() == nil {
		followed := false
		for i, r := range h.survey.ask(ctx, conf.Servers) {
			followed = followed || conf.Servers[i].ID != h.self && r.status != nil && r.status.LeaderID == string(h.self)
		}
		if !followed {
			return
		}
		select {
		case <-time.After(successionTimeout / 20):
		case <-ctx.Done():
		}
	}
}
