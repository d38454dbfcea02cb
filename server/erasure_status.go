package server

import (
	"cmp"
	"context"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/gateway/admin"
)

// Erasure reports whether the content that was deleted up to a log index has left all files. The index 0 means all deletions so
// far. With start, the erasure is also requested. The report has three parts: the files of each member, the archive, and the forks
// that still keep the events of deleted runs. A fork is a stream that begins with the events of its source, and shares them.
func (c cluster) Erasure(ctx context.Context, index uint64, start bool) (e event.Erasure, err error) {
	applied := c.state.Applied()
	if index > applied {
		return e, admin.ErrFutureIndex
	}
	e.Index = cmp.Or(index, applied)
	if e.Nodes, err = c.Node.Erasure(ctx, e.Index, start); err != nil {
		return e, err
	}
	if e.Archive, err = c.archive.Erasure(ctx, e.Index, start); err != nil {
		return e, err
	}
	e.Forks, err = c.state.KeepingForks(ctx)
	return e, err
}
