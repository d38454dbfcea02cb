package state

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm/stored"
)

// The archive keeps ended runs in packs, which are objects in a bucket. A block is a part of a pack that one request reads.
// This file reads blocks, and tells a damaged archive from one that is only unavailable.

// PackSource reads packs from the archive. If a pack is missing or too short, the error must wrap
// [event.ErrArchiveDamaged]. All other errors count as [event.ErrArchiveUnavailable].
type PackSource interface {
	// ReadBlock returns the bytes of a block, which are not changed afterwards. It must limit its time. It must also cache each
	// block that passes [stored.Block.Matches], because the state machine reads the blocks of a thread twice: first in parallel,
	// and then one by one.
	ReadBlock(ctx context.Context, b stored.Block) ([]byte, error)
	// OpenPack reads a whole pack, without the cache.
	OpenPack(ctx context.Context, id command.PackID) (io.ReadCloser, error)
}

// noPacks is the source of a node without an archive.
type noPacks struct{}

var errNoPacks = errors.New("this node was started without an archive")

func (noPacks) ReadBlock(context.Context, stored.Block) ([]byte, error) { return nil, errNoPacks }

func (noPacks) OpenPack(context.Context, command.PackID) (io.ReadCloser, error) {
	return nil, errNoPacks
}

// SourceError classifies an error of a [PackSource]. The result never wraps [stored.ErrDamaged], which stops the node.
func SourceError(ctx context.Context, err error) error {
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	// The source has classified the error itself. Any other error is included only as text, so that it cannot match ErrDamaged.
	case !errors.Is(err, stored.ErrDamaged) && (errors.Is(err, event.ErrArchiveDamaged) || errors.Is(err, event.ErrArchiveUnavailable)):
		return err
	}
	return fmt.Errorf("%w: %v", event.ErrArchiveUnavailable, err)
}

// ReadBlocks reads blocks in parallel and checks them. The caller holds st open. The reads end early when st is about to
// close, because a restore waits for that, and Apply waits for the restore.
func (s *State) ReadBlocks(ctx context.Context, st *stored.Store, blocks []stored.Block) ([][]byte, error) {
	reading, stop := UntilClosing(ctx, st)
	defer stop()
	var readers sync.WaitGroup
	contents, errs := make([][]byte, len(blocks)), make([]error, len(blocks))
	for i, b := range blocks {
		readers.Go(func() {
			if data, err := s.Packs.ReadBlock(reading, b); err != nil {
				errs[i] = SourceError(ctx, err)
			} else if contents[i] = data; !b.Matches(data) {
				errs[i] = stored.DamagedPack(b.Pack, fmt.Sprintf("the bytes at %d have changed", b.Offset))
			}
		})
	}
	readers.Wait()
	// Report damage only if no read has failed for another reason, such as an unavailable bucket.
	var reported error
	for _, err := range errs {
		if err != nil && (reported == nil || errors.Is(reported, event.ErrArchiveDamaged)) {
			reported = err
		}
	}
	return contents, reported
}

// UntilClosing returns a context that ends when st is about to close. The caller calls stop.
func UntilClosing(ctx context.Context, st *stored.Store) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var watcher sync.WaitGroup
	watcher.Go(func() {
		select {
		case <-st.Closing():
			cancel()
		case <-ctx.Done():
		}
	})
	return ctx, func() { cancel(); watcher.Wait() }
}
