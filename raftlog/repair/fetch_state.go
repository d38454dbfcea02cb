package repair

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/raftlog/snapshot"
)

// stateFetcher gets the state of another node and stores it as a received snapshot.
type stateFetcher struct {
	nodeID     string // the id of this node
	sources    Lenders
	snapshots  *snapshot.Store
	awaitSpace func(ctx context.Context, size uint64) error // can be nil
	log        *slog.Logger
}

// fetchFromAny asks each node once, until one gives a state that includes the log up to minIndex, or until an error is marked
// with [Final]. withoutLog says that this node's log is lost, too. Then the state must include everything that a leader has.
func (f *stateFetcher) fetchFromAny(ctx context.Context, addrs []raft.ServerAddress, minIndex uint64, withoutLog bool) error {
	if withoutLog {
		end, err := f.leaderLastIndex(ctx, addrs)
		if err != nil {
			return err
		}
		minIndex = max(minIndex, end)
	}
	var errs []error
	for _, a := range addrs {
		err := f.fetchFrom(ctx, a, minIndex)
		if err == nil || isFinal(err) {
			return err
		}
		errs = append(errs, fmt.Errorf("%s: %w", a, err))
	}
	return errors.Join(errs...)
}

// requestTimeout limits how long a request to another node can take. That node may wait for a majority or for its disk.
const requestTimeout = 15 * time.Second

// leaderLastIndex returns the last index of a leader's log. A majority must have confirmed this leader just now.
func (f *stateFetcher) leaderLastIndex(ctx context.Context, addrs []raft.ServerAddress) (uint64, error) {
	var errs []error
	for _, a := range addrs {
		ctx, cancel := context.WithTimeout(ctx, requestTimeout)
		end, err := f.sources.LogEnd(ctx, a)
		cancel()
		if err == nil {
			return end, nil
		}
		errs = append(errs, fmt.Errorf("%s: %w", a, err))
	}
	return 0, fmt.Errorf("no leader responds, and a damaged log can be replaced only with a leader's help: %w", errors.Join(errs...))
}

// openTimeout limits how long another node can take to write its state to a file.
const openTimeout = 10 * time.Minute

// fetchFrom gets and stores the state of the node at addr.
func (f *stateFetcher) fetchFrom(ctx context.Context, addr raft.ServerAddress, minIndex uint64) (err error) {
	openCtx, cancel := context.WithTimeout(ctx, openTimeout)
	defer cancel()
	state, err := f.sources.OpenCopy(openCtx, addr, f.nodeID, minIndex)
	if err != nil {
		return err
	}
	if state.Index < minIndex {
		return fmt.Errorf("its state ends at entry %d, before %d", state.Index, minIndex)
	}
	// The other node closes its copy if this takes long. The next round then opens a new one.
	if f.awaitSpace != nil {
		if err := f.awaitSpace(ctx, uint64(state.Size)); err != nil {
			return err
		}
	}
	conf := raft.DecodeConfiguration(state.Configuration)
	if !slices.ContainsFunc(conf.Servers, func(s raft.Server) bool { return s.ID == raft.ServerID(f.nodeID) }) {
		f.log.Warn("the cluster does not have this node as a member any more")
	}
	sink, err := f.snapshots.Create(raft.SnapshotVersionMax, state.Index, state.Term, conf, state.ConfigurationIndex, nil)
	if err != nil {
		return err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, sink.Cancel())
		}
	}()
	// Copy the snapshot piece by piece. An empty piece is its end, and closing the sink makes it durable.
	for offset := int64(0); ; {
		readCtx, cancel := context.WithTimeout(ctx, requestTimeout)
		piece, err := f.sources.ReadCopy(readCtx, addr, state.ID, offset)
		cancel()
		switch {
		case err != nil:
			return err
		case !piece.checksumMatches():
			return fmt.Errorf("the piece at %d arrived with errors", offset)
		case len(piece.Data) == 0 && offset != state.Size:
			return fmt.Errorf("received %d bytes instead of %d", offset, state.Size)
		case len(piece.Data) == 0:
			return sink.Close()
		}
		if _, err := sink.Write(piece.Data); err != nil {
			return err
		}
		offset += int64(len(piece.Data))
	}
}
