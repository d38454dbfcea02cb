package raftlog

import (
	"context"
	"errors"
	"time"

	"github.com/runlog/runlog/raftlog/failover"
)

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

// tenure returns the node's tenure. It is also nil while the node starts.
func (s *service) tenure() *tenure {
	if s.n.started() != nil {
		return nil
	}
	return s.n.leadership.tenure.Load()
}

// Empty is an argument or reply without content. gob rejects a struct without fields.
type Empty struct{ Unused bool }

// ReadIndexReply is a log index that includes everything committed before the call.
type ReadIndexReply struct{ Index uint64 }

// Forward commits the group of another node.
func (s *service) Forward(args *ForwardArgs, reply *ForwardReply) (err error) {
	if s.tenure() == nil {
		return nil
	}
	reply.Answers, err = s.n.committer.accept(args.Commands)
	return err
}

// ReadIndex answers a follower's request for a read index.
func (s *service) ReadIndex(_ *Empty, reply *ReadIndexReply) error {
	if err := s.n.started(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), s.n.cfg.HoldFor)
	defer cancel()
	index, err := s.n.verified.await(ctx)
	reply.Index = index
	return err
}

// Status returns [Node.Status].
func (s *service) Status(_ *Empty, reply *Status) error {
	if err := s.n.started(); err != nil {
		return err
	}
	*reply = s.n.Status()
	return nil
}

// LeaderGone answers a node whose connection to its leader was refused.
func (s *service) LeaderGone(leader *failover.Leader, reply *failover.Finding) error {
	if err := s.n.started(); err != nil {
		return err
	}
	*reply = s.n.failover.Look(context.Background(), *leader)
	return nil
}

// Transfer gives leadership to another node if this node is the leader.
func (s *service) Transfer(_ *Empty, _ *Empty) error {
	if s.tenure() == nil {
		return errors.New("not the leader")
	}
	return s.n.handover.transfer(context.Background())
}

// Traced says that these events were written by a request that belongs to a trace. It is not stored: only nodes that run
// when the events are written learn of it.
type Traced struct {
	Run  string
	From uint64 // the first offset
	To   uint64 // the offset after the last event
	// Parent is the span of the request, as the value of a traceparent header.
	Parent string
}

// tracedWithin limits how long a member can take to accept a [Traced].
const tracedWithin = time.Second

// ShareTraced tells the other members. It returns when they have answered or a second has passed. Older versions do not
// know the call and ignore it.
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
			_ = n.questions.Call(ctx, s.Address, "Traced", &t, &Empty{}) // a lost span does no harm
			done <- struct{}{}
		}()
	}
	for range calls {
		<-done
	}
}

// Traced takes what another node tells with [Node.ShareTraced].
func (s *service) Traced(args *Traced, _ *Empty) error {
	if s.n.cfg.OnTraced != nil {
		s.n.cfg.OnTraced(*args)
	}
	return nil
}
