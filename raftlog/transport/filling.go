package transport

import "github.com/hashicorp/raft"

// A message is filled until it has this many entries, or this many bytes.
const (
	filledEntries = 8192
	filledBytes   = 4 << 20
)

// Filling is a transport that adds entries to the messages for a follower that is behind. A follower syncs its disk once
// for each message. So with a slow disk, it keeps up only if the messages are long.
//
// Raft limits a message by its number of entries, and reads all of them before the transport sees their size. So Raft's
// own limit must stay low. Raft looks at the message again after sending, and continues after its last entry.
type Filling struct {
	Full
	Log interface {
		GetLog(index uint64, l *raft.Log) error
	}
}

// fill adds only committed entries. They cannot change, even if this node is not the leader any more.
func (f Filling) fill(args *raft.AppendEntriesRequest) {
	if len(args.Entries) == 0 {
		return
	}
	bytes := 0
	for _, l := range args.Entries {
		bytes += len(l.Data)
	}
	for lastIndex(args) < args.LeaderCommitIndex && len(args.Entries) < filledEntries && bytes < filledBytes {
		next := new(raft.Log)
		if err := f.Log.GetLog(lastIndex(args)+1, next); err != nil || next.Term > args.Term {
			return // Raft notices both with its next message
		}
		args.Entries = append(args.Entries, next)
		bytes += len(next.Data)
	}
}

// AppendEntries implements raft.Transport.
func (f Filling) AppendEntries(id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	f.fill(args)
	return f.Full.AppendEntries(id, target, args, resp)
}

// AppendEntriesPipeline implements raft.Transport.
func (f Filling) AppendEntriesPipeline(id raft.ServerID, target raft.ServerAddress) (raft.AppendPipeline, error) {
	p, err := f.Full.AppendEntriesPipeline(id, target)
	if err != nil {
		return nil, err
	}
	return fillingPipeline{p, f}, nil
}

type fillingPipeline struct {
	raft.AppendPipeline
	of Filling
}

// AppendEntries implements raft.AppendPipeline.
func (p fillingPipeline) AppendEntries(args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	p.of.fill(args)
	return p.AppendPipeline.AppendEntries(args, resp)
}
