package raftlog

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/raftlog/datadir"
	"github.com/runlog/runlog/raftlog/peer"
	"github.com/runlog/runlog/raftlog/repair"
	"github.com/runlog/runlog/raftlog/transport"
)

// A node with damaged data fetches a snapshot from another node (package repair). This file has both ends of these calls: the
// RPC methods of the healthy node, and the client of the damaged one ([Lenders]).
//
// If the damaged node has also lost its log, it first asks the leader where the log ends (LogEnd), because the snapshot must
// include that entry. It then opens a snapshot (OpenCopy), and reads it piece by piece (ReadCopy). A "copy" is such an opened
// snapshot.

// LogEndReply is the last index of a leader's log.
type LogEndReply struct{ Index uint64 }

// LogEnd returns the last index of the log, but only on a leader. Before it responds, a majority must confirm, after
// the request, that it is in no later term. This also waits for a write in progress, whose entries a follower may
// have acknowledged already.
func (s *service) LogEnd(_ *Empty, reply *LogEndReply) error {
	n := s.n
	if err := n.started(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), n.cfg.HoldFor)
	defer cancel()
	// The node must have the same leader term before the confirmation and after it has read the index.
	lt := n.leadership.leaderTerm.Load()
	if _, err := n.quorumCheck.thorough.await(ctx); err != nil {
		return err
	}
	reply.Index = n.raft.LastIndex()
	if lt == nil || n.leadership.leaderTerm.Load() != lt {
		return errNotReady
	}
	return nil
}

// CopyArgs asks for a state that includes all entries up to AtLeast.
type CopyArgs struct {
	NodeID  string
	AtLeast uint64
}

// OpenCopy opens a snapshot of this node's state for a node that repairs itself.
func (s *service) OpenCopy(args *CopyArgs, reply *repair.Copy) (err error) {
	n := s.n
	if err := n.started(); err != nil {
		return err
	}
	*reply, err = n.repairSource.Open(args.NodeID, func() (*raft.SnapshotMeta, io.ReadCloser, error) {
		ctx, cancel := context.WithTimeout(context.Background(), n.cfg.HoldFor)
		defer cancel()
		return n.freshSnapshot(ctx, args.AtLeast)
	})
	if err == nil {
		n.logger.Info("lending the state to a node that repairs itself", "to", args.NodeID, "index", reply.Index, "bytes", reply.Size)
	}
	return err
}

// freshSnapshot opens a snapshot that includes the entry at index. Taking a snapshot is cheap, because it only records that the
// state is on disk. The state is exported when the snapshot is opened.
func (n *Node) freshSnapshot(ctx context.Context, index uint64) (*raft.SnapshotMeta, io.ReadCloser, error) {
	if err := n.state.WaitApplied(ctx, index); err != nil {
		return nil, nil, fmt.Errorf("the state ends at entry %d, before %d: %w", n.state.Applied(), index, err)
	}
	if err := n.await(ctx, n.raft.Snapshot()); err != nil && !errors.Is(err, raft.ErrNothingNewToSnapshot) {
		return nil, nil, fmt.Errorf("take a snapshot: %w", err)
	}
	newest, err := n.snapshots.Newest()
	if err != nil {
		return nil, nil, err
	}
	if newest == nil || newest.Index < index {
		return nil, nil, fmt.Errorf("there is no snapshot of entry %d yet", index)
	}
	return n.snapshots.Open(newest.ID())
}

// PieceArgs asks for the next piece of a copy.
type PieceArgs struct {
	ID     uint64
	Offset int64
}

// ReadCopy reads the next piece of an opened copy.
func (s *service) ReadCopy(args *PieceArgs, reply *repair.Piece) (err error) {
	*reply, err = s.n.repairSource.Read(args.ID, args.Offset)
	return err
}

// Lenders is the client with which a damaged node fetches a snapshot from the other nodes. It implements [repair.Lenders]
// with the internal RPC and needs no [Node].
type Lenders struct {
	dir   string
	level event.Level
	peers *peer.Client
}

// NewLenders returns the client for the damaged node with that data directory. level is the newest level that this node
// supports. 0 means event.LevelCurrent. Close the client after the repair.
func NewLenders(dir string, level event.Level, security Security) *Lenders {
	return newLenders(dir, level, transport.Dial(security))
}

func newLenders(dir string, level event.Level, dial func(context.Context, raft.ServerAddress) (net.Conn, error)) *Lenders {
	orDefault(&level, event.LevelCurrent)
	l := &Lenders{dir: dir, level: level}
	l.peers = peer.NewClient(dial, l.hello)
	return l
}

// Close ends the connections.
func (l *Lenders) Close() { l.peers.Close(ErrClosed) }

// hello sends what the directory says about the node, which is not running.
func (l *Lenders) hello(call peer.Call) error {
	id, err := datadir.Read(l.dir)
	if err != nil {
		return err
	}
	local := Greeting{NodeID: id.NodeID, DirID: id.DirID, ClusterID: datadir.ReadCluster(l.dir).ClusterID, Level: l.level}
	var remote Greeting
	if err := call("Hello", &local, &remote); err != nil {
		return err
	}
	if remote.Stranger {
		// The cluster knows this node's id with another data directory. No retry can change that, so the repair ends.
		return repair.Final(ErrStranger)
	}
	if remote.Refused != "" {
		return errors.New(remote.Refused)
	}
	return nil
}

// call calls a method of the node at addr. After an error it closes the connection, so that the next call resolves the host name
// again. It does not check the called node's id: every member can serve a snapshot, and this node's list of them can be out of
// date.
func (l *Lenders) call(ctx context.Context, addr raft.ServerAddress, method string, args, reply any) error {
	err := l.peers.Call(ctx, addr, method, args, reply)
	if err != nil {
		l.peers.Drop(addr)
	}
	return err
}

// LogEnd implements repair.Lenders.
func (l *Lenders) LogEnd(ctx context.Context, addr raft.ServerAddress) (uint64, error) {
	var reply LogEndReply
	err := l.call(ctx, addr, "LogEnd", &Empty{}, &reply)
	return reply.Index, err
}

// OpenCopy implements repair.Lenders.
func (l *Lenders) OpenCopy(ctx context.Context, addr raft.ServerAddress, to string, atLeast uint64) (c repair.Copy, err error) {
	err = l.call(ctx, addr, "OpenCopy", &CopyArgs{to, atLeast}, &c)
	return c, err
}

// ReadCopy implements repair.Lenders.
func (l *Lenders) ReadCopy(ctx context.Context, addr raft.ServerAddress, id uint64, offset int64) (p repair.Piece, err error) {
	err = l.call(ctx, addr, "ReadCopy", &PieceArgs{id, offset}, &p)
	return p, err
}
