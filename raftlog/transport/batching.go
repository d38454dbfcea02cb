package transport

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// A message is filled until it has this many entries, or this many bytes.
const (
	filledEntries = 8192
	filledBytes   = 4 << 20
	// minFilledBytes replaces filledBytes on the slowest link.
	minFilledBytes = 16 << 10
)

// Filling is a transport that adds entries to the messages for a follower that is behind. A follower syncs its disk once
// for each message. So with a slow disk, it keeps up only if the messages are long.
//
// Raft limits a message by its number of entries, and reads all of them before the transport sees their size. So Raft's
// own limit must stay low. Filling appends to Raft's message in place. That works because Raft reads the message again after
// sending, and continues after its last entry.
type Filling struct {
	Full // the wrapped transport
	Log  interface {
		GetLog(index uint64, l *raft.Log) error
	}

	limits sync.Map // by a follower's id: the bytes up to which its messages are filled. See adapt
}

func (f *Filling) limit(id raft.ServerID) int {
	if limit, ok := f.limits.Load(id); ok {
		return limit.(int)
	}
	return filledBytes
}

// adapt changes a follower's limit after a message, because a long one would never pass a slow link within its time limit.
// After an error or a slow message, the limit drops to the minimum. After a fast one, it doubles. The measure is followWithin,
// the time after which a follower without a message no longer counts as following its leader.
//
// Messages that Raft sends through a pipeline do not change the limit. They need not: if the pipeline stalls or the follower
// lags, the pipeline ends, and Raft sends single messages again.
func (f *Filling) adapt(id raft.ServerID, took time.Duration, err error) {
	switch {
	case err != nil || took >= followWithin:
		f.limits.Store(id, minFilledBytes)
	case took < followWithin/2:
		f.limits.Store(id, min(2*f.limit(id), filledBytes))
	}
}

// fill adds only committed entries. They cannot change, even if this node is not the leader any more.
func (f *Filling) fill(id raft.ServerID, args *raft.AppendEntriesRequest) {
	if len(args.Entries) == 0 || lastIndex(args) >= args.LeaderCommitIndex {
		return
	}
	bytes, limit := 0, f.limit(id)
	for _, l := range args.Entries {
		bytes += len(l.Data)
	}
	for lastIndex(args) < args.LeaderCommitIndex && len(args.Entries) < filledEntries && bytes < limit {
		next := new(raft.Log)
		if err := f.Log.GetLog(lastIndex(args)+1, next); err != nil || next.Term > args.Term {
			return // the entry is gone, or a later leader has written it. Raft notices both with its next message
		}
		args.Entries = append(args.Entries, next)
		bytes += len(next.Data)
	}
}

// AppendEntries implements raft.Transport.
func (f *Filling) AppendEntries(id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	f.fill(id, args)
	began := time.Now()
	err := f.Full.AppendEntries(id, target, args, resp)
	if len(args.Entries) > 0 { // heartbeats pass any link
		f.adapt(id, time.Since(began), err)
	}
	return err
}

// AppendEntriesPipeline implements raft.Transport.
func (f *Filling) AppendEntriesPipeline(id raft.ServerID, target raft.ServerAddress) (raft.AppendPipeline, error) {
	p, err := f.Full.AppendEntriesPipeline(id, target)
	if err != nil {
		return nil, err
	}
	return fillingPipeline{p, f, id}, nil
}

type fillingPipeline struct {
	raft.AppendPipeline
	of       *Filling
	follower raft.ServerID
}

// AppendEntries implements raft.AppendPipeline.
func (p fillingPipeline) AppendEntries(args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	p.of.fill(p.follower, args)
	return p.AppendPipeline.AppendEntries(args, resp)
}
