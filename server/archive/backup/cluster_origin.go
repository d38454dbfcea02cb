package backup

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"slices"

	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/raftlog/applied"
	"github.com/runlog/runlog/raftlog/datadir"
	"github.com/runlog/runlog/server/archive/bucket"
)

// A restored or recovered cluster stores its origin in its folder: from which cluster it comes, and at which index. So an
// operator can tell the copy from the original.

// originKey is the object with the origin of a restored or recovered cluster. A restore does not need it.
const originKey = "origin"

// NoteOrigin writes the origin of the cluster to its folder, unless the folder has it. Call it after [Shipper.Resume].
func (s *Shipper) NoteOrigin(ctx context.Context, origin datadir.Origin) error {
	folder := s.cfg.Store
	if found, err := readOrigin(ctx, folder, origin.ClusterID); err != nil || found != nil {
		return err
	}
	last, _ := s.cfg.State.StateHash()
	origin.UnusedUntil = unusedUntil(s.cfg.Log, origin.Index, last)
	text, err := json.Marshal(origin)
	if err != nil {
		return err
	}
	return folder.Put(ctx, originKey, bytes.NewReader(append(text, '\n')))
}

var errUsed = errors.New("a client has written")

// unusedUntil returns the index up to which no client has written to the restored cluster, or 0 if that is not known. It reads
// the Raft log from the entry after the index origin up to last.
//
// [Summarize] needs the result to tell that nobody has used the copy. It cannot read these first entries in the bucket, because
// the backup of the new cluster begins with a copy of the state that already includes them.
func unusedUntil(log Log, origin, last uint64) (index uint64) {
	_ = log.Read(origin+1, last, func(stored applied.Entry) error { // an error only ends the search
		// An entry without data has changed the members, which is no write of a client.
		if len(stored.Data) > 0 {
			if e, err := command.DecodeEntry(stored.Data); err != nil || slices.ContainsFunc(e.Commands, isWrite) {
				return errUsed
			}
		}
		index = stored.Index
		return nil
	})
	return index
}

// readOrigin returns nil if the folder has no origin, or a damaged one.
func readOrigin(ctx context.Context, folder bucket.Store, cluster string) (*datadir.Origin, error) {
	text, err := bucket.Read(ctx, folder, originKey, 0, bucket.ToEnd)
	if err != nil && !absent(err) {
		return nil, err
	}
	return datadir.ParseOrigin(text, cluster), nil
}
