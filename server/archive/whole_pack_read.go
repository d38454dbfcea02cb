package archive

import (
	"context"
	"sync"

	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm"
	"github.com/runlog/runlog/server/archive/bucket"
)

// A pack is an object in the bucket with the events of many ended runs, divided into blocks. Usually a read fetches single
// blocks, and keeps them in a cache. This file fetches a whole pack instead.

// prefetchedPack returns all bytes of a pack, which it downloads at the first call. The leader reads every run of a pack when it
// rewrites the pack or writes its tables. With a prefetchedPack in the context, this takes at most one request, and leaves the block
// cache to the clients.
type prefetchedPack func() ([]byte, error)

type prefetchKey struct{ id command.PackID }

// withWholePack returns a context in which the first read of a block of the pack downloads all of it.
func (r *reader) withWholePack(ctx context.Context, id command.PackID) context.Context {
	return context.WithValue(ctx, prefetchKey{id}, prefetchedPack(sync.OnceValues(func() ([]byte, error) {
		data, err := bucket.Read(ctx, r.store, packPath(id), 0, bucket.ToEnd)
		if err != nil {
			return nil, r.readError(ctx, id, err)
		}
		return data, nil
	})))
}

// block returns one block of the pack, after it has checked the block's checksum.
func (download prefetchedPack) block(b fsm.Block) ([]byte, error) {
	data, err := download()
	if err != nil {
		return nil, err
	}
	if end := b.Offset + b.Size; end <= int64(len(data)) && b.Matches(data[b.Offset:end]) {
		return data[b.Offset:end:end], nil
	}
	return nil, changedBlockError(b)
}
