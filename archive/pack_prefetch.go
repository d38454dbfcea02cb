package archive

import (
	"context"
	"sync"

	"github.com/runlog/runlog/archive/bucket"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm"
)

// heldPack returns all bytes of a pack. The leader reads every run of a pack when it rewrites the pack or writes its
// tables. With the pack in the context, this takes at most one request, and leaves the cache to the clients.
type heldPack func() ([]byte, error)

type heldKey struct{ id event.PackID }

// withWholePack returns a context in which the first read of a block of the pack downloads all of it.
func (r *reader) withWholePack(ctx context.Context, id event.PackID) context.Context {
	return context.WithValue(ctx, heldKey{id}, heldPack(sync.OnceValues(func() ([]byte, error) {
		data, err := bucket.Read(ctx, r.store, packPath(id), 0, bucket.ToEnd)
		if err != nil {
			return nil, r.readError(ctx, id, err)
		}
		return data, nil
	})))
}

func (h heldPack) block(b fsm.Block) ([]byte, error) {
	data, err := h()
	if err != nil {
		return nil, err
	}
	if end := b.Offset + b.Size; end <= int64(len(data)) && b.Matches(data[b.Offset:end]) {
		return data[b.Offset:end:end], nil
	}
	return nil, changed(b)
}
