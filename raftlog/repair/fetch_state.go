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

// borrower gets the state of another node and stores it as a received snapshot.
type borrower struct {
	nodeID    string // the id of this node
	lenders   Lenders
	snapshots *snapshot.Store
	log       *slog.Logger
}

// ask asks each node once, until one gives a state that includes the entry need. withoutLog says that the log is
// lost, too. Then the state must include everything that a leader has.
func (b *borrower) ask(ctx context.Context, addrs []raft.ServerAddress, need uint64, withoutLog bool) error {
	if withoutLog {
		end, err := b.leadersEnd(ctx, addrs)
		if err != nil {
			return err
		}
		need = max(need, end)
	}
	var errs []error
	for _, a := range addrs {
		err := b.borrow(ctx, a, need)
		if err == nil || isFinal(err) {
			return err
		}
		errs = append(errs, fmt.Errorf("%s: %w", a, err))
	}
	return errors.Join(errs...)
}

// askPatience limits how long a question to another node can take. That node may wait for a majority or for its disk.
const askPatience = 15 * time.Second

// leadersEnd returns the last index of a leader's log. A majority must have confirmed this leader just now.
func (b *borrower) leadersEnd(ctx context.Context, addrs []raft.ServerAddress) (uint64, error) {
	var errs []error
	for _, a := range addrs {
		ctx, cancel := context.WithTimeout(ctx, askPatience)
		end, err := b.lenders.LogEnd(ctx, a)
		cancel()
		if err == nil {
			return end, nil
		}
		errs = append(errs, fmt.Errorf("%s: %w", a, err))
	}
	return 0, fmt.Errorf("no leader responds, and a damaged log can be replaced only with a leader's help: %w", errors.Join(errs...))
}

// openPatience limits how long another node can take to write its state to a file.
const openPatience = 10 * time.Minute

// borrow gets and stores the state of the node at addr.
func (b *borrower) borrow(ctx context.Context, addr raft.ServerAddress, need uint64) (err error) {
	open, cancel := context.WithTimeout(ctx, openPatience)
	defer cancel()
	c, err := b.lenders.OpenCopy(open, addr, b.nodeID, need)
	if err != nil {
		return err
	}
	if c.Index < need {
		return fmt.Errorf("its state ends at entry %d, before %d", c.Index, need)
	}
	conf := raft.DecodeConfiguration(c.Configuration)
	if !slices.ContainsFunc(conf.Servers, func(s raft.Server) bool { return s.ID == raft.ServerID(b.nodeID) }) {
		b.log.Warn("the cluster does not have this node as a member any more")
	}
	sink, err := b.snapshots.Create(raft.SnapshotVersionMax, c.Index, c.Term, conf, c.ConfigurationIndex, nil)
	if err != nil {
		return err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, sink.Cancel())
		}
	}()
	for offset := int64(0); ; {
		ask, cancel := context.WithTimeout(ctx, askPatience)
		piece, err := b.lenders.ReadCopy(ask, addr, c.ID, offset)
		cancel()
		switch {
		case err != nil:
			return err
		case !piece.sound():
			return fmt.Errorf("the piece at %d arrived with errors", offset)
		case len(piece.Data) == 0 && offset != c.Size:
			return fmt.Errorf("received %d bytes instead of %d", offset, c.Size)
		case len(piece.Data) == 0:
			return sink.Close()
		}
		if _, err := sink.Write(piece.Data); err != nil {
			return err
		}
		offset += int64(len(piece.Data))
	}
}
