package raftlog

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/raftlog/failover"
)

// This file declares the service of the internal RPC, with its small methods. The other methods are in the files of their
// subjects. Nodes of different versions call each other, so the names of methods and fields must not change.
//
// It also has two services for other packages: opaque requests to a node or to the leader ([Node.Ask], [Node.AskLeader]), and
// the broadcast of tracing data ([Node.ShareTraced]).

// started returns an error until the node is open. Other nodes can call it before.
func (n *Node) started() error {
	select {
	case <-n.opened:
		return nil
	default:
		return errors.New("the node is starting")
	}
}

// service has the methods that other nodes can call. net/rpc needs exported methods with two arguments.
type service struct{ n *Node }

// connection is the service on one connection.
type connection struct {
	*service
	ctx context.Context // ends when the other node is gone
}

// on returns the receiver of the calls on one connection. It is a [peer.Receiver].
func (s *service) on(ctx context.Context) any { return &connection{s, ctx} }

// leaderTerm returns the term in which this node is the leader. It is nil if the node does not lead, or is still starting.
func (s *service) leaderTerm() *leaderTerm {
	if s.n.started() != nil {
		return nil
	}
	return s.n.leadership.leaderTerm.Load()
}

// Empty is an argument or reply without content. gob rejects a struct without fields.
type Empty struct{ Unused bool }

// Forward commits a group of commands that a follower has collected from its clients and sent to this node, its leader.
func (s *service) Forward(args *ForwardArgs, reply *ForwardReply) (err error) {
	if s.leaderTerm() == nil {
		// A reply without outcomes tells the caller that this node does not lead, and that nothing was appended.
		return nil
	}
	reply.Answers, err = s.n.committer.accept(args.Commands)
	return err
}

// Status returns [Node.Status]. It fails if the caller offers a snapshot that contradicts this node, or does not fit.
func (s *service) Status(args *StatusArgs, reply *Status) error {
	if err := s.n.started(); err != nil {
		return err
	}
	*reply = s.n.Status()
	if len(args.Terms) > 0 {
		if err := s.n.terms.adopt(args.Terms); err != nil {
			s.n.failStop(err)
			return err
		}
	}
	if args.SnapshotBytes > 0 {
		return s.n.snapshotSpace.announce(args.SnapshotBytes)
	}
	return nil
}

// LeaderGone tells a node that cannot connect to its leader whether that leader's port refuses this node, too.
func (s *service) LeaderGone(leader *failover.Leader, reply *failover.Finding) error {
	if err := s.n.started(); err != nil {
		return err
	}
	*reply = s.n.failover.Look(context.Background(), *leader)
	return nil
}

// Reach says whether this node is cut off from a leader, and whether it can replace that leader.
func (s *service) Reach(leader *failover.Leader, reply *failover.Reach) error {
	if err := s.n.started(); err != nil {
		return err
	}
	*reply = s.n.succession.Reach(*leader)
	return nil
}

// Transfer gives leadership to another node if this node is the leader.
func (s *service) Transfer(_ *Empty, _ *Empty) error {
	if s.leaderTerm() == nil {
		return errors.New("not the leader")
	}
	return s.n.leaderTransfer.transfer(context.Background())
}

// Question is a request for [Config.HandleRequest], or its response. This package does not know the content.
type Question struct {
	Body      []byte
	ForLeader bool
}

// Peers returns the Raft addresses of the other members by their ids.
func (n *Node) Peers() (map[string]string, error) {
	conf, err := configuration(n.raft)
	peers := make(map[string]string)
	for _, s := range conf.Servers {
		if s.ID != n.id {
			peers[string(s.ID)] = string(s.Address)
		}
	}
	return peers, err
}

// Ask returns what [Config.HandleRequest] returns on the node with the Raft address addr. That node need not be a member.
func (n *Node) Ask(ctx context.Context, addr string, request []byte) ([]byte, error) {
	var reply Question
	err := n.requests.Ask(ctx, raft.ServerAddress(addr), "Answer", &Question{Body: request}, &reply)
	return reply.Body, err
}

// AskLeader returns what [Config.HandleRequest] returns on the leader, which can be this node. After an error it asks again, until
// ctx ends or up to Config.HoldFor, and then returns [ErrUnavailable].
func (n *Node) AskLeader(ctx context.Context, request []byte) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, n.cfg.HoldFor)
	defer cancel()
	for {
		changed := n.leadership.changed.C()
		args, reply := &Question{Body: request, ForLeader: true}, Question{}
		var err error
		if leader, ok := n.leadership.remoteLeader(); ok {
			err = n.requests.Ask(ctx, leader, "Answer", args, &reply)
		} else {
			reply.Body, err = (&service{n}).handleRequest(ctx, args)
		}
		if err == nil {
			return reply.Body, nil
		}
		// pause waits briefly for a change of the leader. It fails if ctx has ended, or the node closes.
		if n.leadership.pause(ctx, changed) != nil {
			return nil, fmt.Errorf("%w: %w", ErrUnavailable, err)
		}
	}
}

// Answer responds to another node's [Node.Ask] or [Node.AskLeader].
func (s *service) Answer(args *Question, reply *Question) (err error) {
	if err := s.n.started(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), s.n.cfg.HoldFor)
	defer cancel()
	reply.Body, err = s.handleRequest(ctx, args)
	return err
}

func (s *service) handleRequest(ctx context.Context, q *Question) ([]byte, error) {
	switch {
	case q.ForLeader && s.n.leadership.leaderTerm.Load() == nil:
		return nil, errNotReady
	case s.n.cfg.HandleRequest == nil:
		return nil, errors.New("this node serves no such requests")
	}
	return s.n.cfg.HandleRequest(ctx, q.Body)
}

// Traced says that these events were written by a request that belongs to a trace. It is not stored: only nodes that run
// when the events are written learn of it.
type Traced struct {
	Run  string
	From uint64 // the first offset
	To   uint64 // the offset after the last event
	// Parent is the span of the request, as the value of a traceparent header.
	Parent string
	// Exported makes this another kind of message, and the other fields are then empty. It says that the leader has exported the
	// traces of the runs before this offset of the stream of changes.
	Exported uint64
}

// tracedWithin limits how long a member can take to accept a [Traced].
const tracedWithin = time.Second

// ShareTraced tells the other members. It returns when they have responded or a second has passed.
func (n *Node) ShareTraced(t Traced) {
	conf, err := configuration(n.raft)
	if err != nil {
		return // the node is closing
	}
	ctx, cancel := context.WithTimeout(context.Background(), tracedWithin)
	defer cancel()
	done := make(chan struct{}, len(conf.Servers))
	calls := 0
	for _, s := range conf.Servers {
		if s.ID == n.id {
			continue
		}
		calls++
		go func() {
			_ = n.requests.Call(ctx, s.Address, "Traced", &t, &Empty{}) // a lost span does no harm
			done <- struct{}{}
		}()
	}
	for range calls {
		<-done
	}
}

// Traced receives what another node sends with [Node.ShareTraced].
func (s *service) Traced(args *Traced, _ *Empty) error {
	if s.n.cfg.OnTraced != nil {
		s.n.cfg.OnTraced(*args)
	}
	return nil
}
