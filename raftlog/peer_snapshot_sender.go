package raftlog

import (
	"context"
	"fmt"
	"io"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/raftlog/peer"
	"github.com/runlog/runlog/raftlog/snapshot"
	"github.com/runlog/runlog/raftlog/transport"
)

// snapshotSender is the transport with which the leader sends a snapshot to a member that is far behind. For that it must export
// its whole state to a file, which is expensive. Raft opens a snapshot before it dials, and tries again every ten seconds while
// the member is down. So the sender first checks that the member responds, and only then exports.
type snapshotSender struct {
	transport.Full
	requests *peer.Client
	exports  *atomic.Int32 // how many are running
}

// probeBytes is more than a jumbo frame. So a member that loses large packets does not respond to the probe.
const probeBytes = 32 << 10

// InstallSnapshot implements raft.Transport.
func (s snapshotSender) InstallSnapshot(id raft.ServerID, target raft.ServerAddress, args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	// A node's own snapshot has no content on disk. Unexported is its placeholder, and Export writes the state to a temporary
	// file. Raft has put the placeholder's size into args, so the size is replaced, too.
	if placeholder, ok := data.(*snapshot.Unexported); ok {
		if err := s.probe(target); err != nil {
			return fmt.Errorf("the member does not respond to a message of %d KiB: %w", probeBytes>>10, err)
		}
		s.exports.Add(1)
		meta, state, err := placeholder.Export()
		s.exports.Add(-1)
		if err != nil {
			return err
		}
		defer state.Close()
		args.Size, data = meta.Size, state
	}
	return s.Full.InstallSnapshot(id, target, args, resp, data)
}

// probe asks a member for its status. Nodes of all versions respond, and ignore the padding.
func (s snapshotSender) probe(target raft.ServerAddress) error {
	ctx, cancel := context.WithTimeout(context.Background(), 3*statusTimeout)
	defer cancel()
	request := struct {
		Unused  bool // gob needs one field that Empty has, too
		Padding []byte
	}{Padding: make([]byte, probeBytes)}
	return s.requests.Ask(ctx, target, "Status", &request, new(Status))
}
