package raftlog

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/raftlog/datadir"
	"github.com/runlog/runlog/raftlog/peer"
)

// ReadIndex waits until this node's state includes everything that was committed on any node when it was called. So a
// local read after it is linearizable (Ongaro's thesis, section 6.4). During an election it waits, until ctx ends or
// up to Config.HoldFor, and then returns ErrUnavailable. It returns nil only if a majority has confirmed the leader
// after the call began.
func (n *Node) ReadIndex(ctx context.Context) error { return n.reads.catchUp(ctx) }

// WaitApplied waits until this node's state includes the log entry at index.
func (n *Node) WaitApplied(ctx context.Context, index uint64) error {
	return n.state.WaitApplied(ctx, index)
}

// readIndexer asks the leader for its commit index, and waits until this node's state has reached that index. It also serves a
// cheaper variant for checks of credentials: see [Node.KeyIndex].
type readIndexer struct {
	self        datadir.Identity
	term        func() uint64
	leadership  *leadership
	quorumCheck *quorumCheck
	requests    *peer.Client
	state       interface {
		WaitApplied(ctx context.Context, index uint64) error
		KeysChanged() uint64
	}
	leaderWait time.Duration
}

// catchUp implements [Node.ReadIndex].
func (r *readIndexer) catchUp(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, r.leaderWait)
	defer cancel()
	index, err := r.retryRequest(ctx, r.index)
	if err != nil {
		return err
	}
	if err = r.state.WaitApplied(ctx, index); err != nil {
		return fmt.Errorf("%w: state behind entry %d: %w", ErrUnavailable, index, err)
	}
	return nil
}

// retryRequest repeats a request to the leader until it gets a response or ctx ends.
func (r *readIndexer) retryRequest(ctx context.Context, request func(context.Context) (uint64, error)) (uint64, error) {
	for {
		changed := r.leadership.changed.C()
		index, err := request(ctx)
		if err == nil {
			return index, nil
		}
		switch pauseErr := r.leadership.pause(ctx, changed); {
		case errors.Is(pauseErr, ErrClosed):
			return 0, fmt.Errorf("%w: %w", ErrUnavailable, ErrClosed)
		case pauseErr != nil:
			return 0, fmt.Errorf("%w: read index: %w", ErrUnavailable, err)
		}
	}
}

// index asks the leader how far the log is committed. The leader can be this node.
func (r *readIndexer) index(ctx context.Context) (uint64, error) {
	// leaderTerm is set only on the leader. quick.await confirms with one round trip that a majority still follows this node,
	// and returns the index.
	if r.leadership.leaderTerm.Load() != nil {
		return r.quorumCheck.quick.await(ctx)
	}
	leader, ok := r.leadership.remoteLeader()
	if !ok {
		return 0, errNotReady
	}
	var reply ReadIndexReply
	err := r.requests.Ask(ctx, leader, "ReadIndex", &ReadIndexArgs{NodeID: r.self.NodeID, DirID: r.self.DirID, Term: r.term()}, &reply)
	return reply.Index, err
}

// ReadIndexArgs names the node that reads, and its term after the read began.
type ReadIndexArgs struct {
	NodeID, DirID string
	Term          uint64
}

// ReadIndexReply is a log index that includes everything committed before the read began.
type ReadIndexReply struct{ Index uint64 }

// ReadIndex responds to a follower's request for a read index.
func (s *service) ReadIndex(reader *ReadIndexArgs, reply *ReadIndexReply) (err error) {
	if err := s.n.started(); err != nil {
		return err
	}
	// Shortcut: in a cluster of three, the leader and the reading follower are a majority, so no other node must be asked. But
	// a node that was replaced can still have a connection, and must not count for the new node with its id. So the reader's
	// data directory must be the one in the roster, which is the list of members.
	if member, ok := s.n.state.Roster().Member(reader.NodeID); ok && member.DirID == reader.DirID {
		if reply.Index, err = s.n.quorumCheck.confirmedByReader(raft.ServerID(reader.NodeID), reader.Term); err == nil {
			return nil
		}
	}
	// Otherwise ask the voters whether this node is still the leader.
	ctx, cancel := context.WithTimeout(context.Background(), s.n.cfg.HoldFor)
	defer cancel()
	reply.Index, err = s.n.quorumCheck.quick.await(ctx)
	return err
}

var errNotReady = errors.New("this node does not lead, or not yet")

// KeyIndex asks the leader for the last log entry that changed an access key. A state that includes this entry has every
// change of the keys that was acknowledged before the call.
//
// This is a read index for keys only. It does not make a node wait for other entries that it has not applied yet.
// The errors are those of [Node.ReadIndex].
func (n *Node) KeyIndex(ctx context.Context) (uint64, error) {
	ctx, cancel := context.WithTimeout(ctx, n.cfg.HoldFor)
	defer cancel()
	return n.reads.retryRequest(ctx, n.reads.keyIndex)
}

func (r *readIndexer) keyIndex(ctx context.Context) (uint64, error) {
	if r.leadership.leaderTerm.Load() != nil {
		return r.keyIndexAsLeader(ctx)
	}
	leader, ok := r.leadership.remoteLeader()
	if !ok {
		return 0, errNotReady
	}
	var reply ReadIndexReply
	err := r.requests.Ask(ctx, leader, "KeyIndex", &Empty{}, &reply)
	return reply.Index, err
}

// keyIndexAsLeader returns the key index on the leader. A later leader can have revoked a key only if a majority is in its
// term. So a majority in this node's term shows that there was none.
func (r *readIndexer) keyIndexAsLeader(ctx context.Context) (uint64, error) {
	_, err := r.quorumCheck.quick.await(ctx)
	return r.state.KeysChanged(), err
}

// KeyIndex responds to another node's request.
func (s *service) KeyIndex(_ *Empty, reply *ReadIndexReply) (err error) {
	if err := s.n.started(); err != nil {
		return err
	}
	reply.Index, err = s.n.reads.keyIndexAsLeader(context.Background())
	return err
}
