package raftlog

import (
	"context"
	"fmt"
	"slices"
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

// handover gives this node's leadership to another voter, so that the cluster need not wait for an election timeout.
type handover struct {
	self      raft.ServerID
	raft      *raft.Raft
	transport raft.Transport
	survey    *survey
	early     *transport.Early // nil: entries are sent after their write
}

// leads reports whether Raft says that this node is the leader, even if its tenure has not begun.
func (h *handover) leads() bool { return h.raft.State() == raft.Leader }

// transfer gives leadership to another node in the normal way. It returns when another node was told to stand for
// election, or when ctx ends. A node that is not the leader has nothing to do.
func (h *handover) transfer(ctx context.Context) error {
	if !h.leads() {
		return nil
	}
	done := make(chan error, 1)
	future := h.raft.LeadershipTransfer()
	// This is not awaited, because Raft may not answer when it shuts down or its store hangs.
	go func() { done <- future.Error() }()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// abandonTimeout limits how long a failing node tries to leave its cluster in order.
const abandonTimeout = time.Second

// yield tells the voter with the longest log to stand for election at once. This is also the last step of a normal
// leadership transfer (Ongaro's thesis, 3.10). Raft's own transfer needs the leader's main loop, which hangs if its
// log does. This is safe: the voter wins only if its log is as complete as a majority's.
func (h *handover) yield() {
	conf, err := configuration(h.raft)
	if err != nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), abandonTimeout/2)
	defer cancel()
	others := slices.DeleteFunc(slices.Clone(conf.Servers), func(s raft.Server) bool { return s.ID == h.self || s.Suffrage != raft.Voter })
	next := h.successor(ctx, others)
	if next == nil {
		return
	}
	header := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(h.self), Addr: h.transport.EncodePeer(h.self, h.transport.LocalAddr())}
	sent := make(chan struct{})
	go func() {
		defer close(sent)
		_ = h.transport.TimeoutNow(next.ID, next.Address, &raft.TimeoutNowRequest{RPCHeader: header}, &raft.TimeoutNowResponse{})
	}()
	select {
	case <-sent:
	case <-ctx.Done():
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
