package raftlog

import (
	"context"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/raftlog/datadir"
	"github.com/runlog/runlog/raftlog/peer"
	"github.com/runlog/runlog/raftlog/snapshot"
	"github.com/runlog/runlog/raftlog/transport"
)

// snapshotSender is the transport with which the leader sends a snapshot to a member that is far behind. For that it must export
// its whole state to a file, which is expensive. Raft opens a snapshot before it dials, and tries again every ten seconds while
// the member is down or has no space. So the sender first asks the member, and only then exports.
type snapshotSender struct {
	transport.Full
	requests *peer.Client
	state    interface {
		ExportBytes(context.Context) (uint64, error)
	}
	terms   *termMemory
	exports *atomic.Int32 // how many are running

	mu         sync.Mutex // is held while the state is measured
	content    uint64     // the last result of ExportBytes
	measuredAt time.Time
}

const (
	// offerBytes is more than a jumbo frame. So a member that loses large packets does not respond to an offer.
	offerBytes = 32 << 10
	// measureEvery limits how often the state's keys are read for a member that cannot take a snapshot.
	measureEvery = time.Minute
)

// InstallSnapshot implements raft.Transport.
func (s *snapshotSender) InstallSnapshot(id raft.ServerID, target raft.ServerAddress, args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	// The first offer has no size, so that a member that is down or contradicted causes no work.
	if err := s.offer(target, 0); err != nil {
		return err
	}
	// A node's own snapshot has no content on disk. Unexported is its placeholder, and Export writes the state to a temporary
	// file. Raft has put the placeholder's size into args, so the size is replaced, too.
	if placeholder, ok := data.(*snapshot.Unexported); ok {
		meta, state, err := s.exportFor(target, placeholder)
		if err != nil {
			return err
		}
		defer state.Close()
		args.Size, data = meta.Size, state
	}
	return s.Full.InstallSnapshot(id, target, args, resp, data)
}

// exportFor exports the state if a member has space for it.
func (s *snapshotSender) exportFor(target raft.ServerAddress, placeholder *snapshot.Unexported) (*raft.SnapshotMeta, io.ReadCloser, error) {
	s.exports.Add(1)
	defer s.exports.Add(-1)
	content, err := s.contentBytes()
	if err == nil {
		err = s.offer(target, content)
	}
	if err != nil {
		return nil, nil, err
	}
	return placeholder.Export()
}

// contentBytes returns the size of the keys and values in an export, as it was within the last minute.
func (s *snapshotSender) contentBytes() (uint64, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if time.Since(s.measuredAt) < measureEvery {
		return s.content, nil
	}
	content, err := s.state.ExportBytes(context.Background())
	if err == nil {
		s.content, s.measuredAt = content, time.Now()
	}
	return content, err
}

// StatusArgs asks for a node's status.
type StatusArgs struct {
	Unused bool // gob needs one field that [Empty] has, too
	// SnapshotBytes is the size of the keys and values in a snapshot that the caller wants to send, or 0.
	SnapshotBytes uint64
	// Terms is the history of the caller, if it offers a snapshot.
	Terms   datadir.TermHistory
	Padding []byte
}

// offer returns nil if a member responds, has no entry that a snapshot would lose, and has space for that content.
func (s *snapshotSender) offer(target raft.ServerAddress, content uint64) error {
	ctx, cancel := context.WithTimeout(context.Background(), 3*statusTimeout)
	defer cancel()
	args := &StatusArgs{SnapshotBytes: content, Terms: s.terms.current(), Padding: make([]byte, offerBytes)}
	if err := s.requests.Ask(ctx, target, "Status", args, new(Status)); err != nil {
		return fmt.Errorf("offer a snapshot in a message of %d KiB: %w", offerBytes>>10, err)
	}
	return nil
}
