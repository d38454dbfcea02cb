package transport

import (
	"github.com/hashicorp/raft"
)

// This file limits the size of an AppendEntries message. The leader leaves out entries that do not fit, and splits very large
// entries into pieces. The follower joins the pieces.

// maxMessageBytes limits the entries in one message. Raft limits only their number, and an entry can have 16 MiB. So a
// node that catches up would have to store and write hundreds of megabytes at once.
const maxMessageBytes = 16 << 20

// limitSize returns the message that is sent instead of Raft's. It also shortens Raft's own message, so that Raft sends the
// remaining entries later. Only the returned copy has pieces.
func limitSize(args *raft.AppendEntriesRequest) *raft.AppendEntriesRequest {
	truncate(args)
	sent := *args
	sent.Entries = split(args.Entries)
	return &sent
}

// truncate removes entries from the end of a message that is too large. At least one stays. Raft reads the message
// again after sending, and continues after its last entry.
func truncate(args *raft.AppendEntriesRequest) {
	bytes := 0
	for i, l := range args.Entries {
		bytes += len(l.Data)
		if bytes > maxMessageBytes && i > 0 {
			args.Entries = args.Entries[:i]
			return
		}
	}
}

// pieceBytes is how much of an entry Raft's codec reads at once. It reads a longer one in steps of this size, and
// copies everything at each step. For 16 MiB, these copies are half a gigabyte.
const pieceBytes = 256 << 10

// wholeBytes is the size up to which an entry is sent in one piece.
const wholeBytes = 4 << 20

// split divides large entries into pieces, which have the index of their entry. It does not change its argument.
func split(entries []*raft.Log) []*raft.Log {
	large := false
	for _, l := range entries {
		large = large || len(l.Data) > wholeBytes
	}
	if !large {
		return entries
	}
	var pieces []*raft.Log
	for _, l := range entries {
		// This loop runs only for a large entry. A small entry is appended whole, below.
		for rest := l.Data; len(rest) > 0 && len(l.Data) > wholeBytes; {
			piece := *l
			piece.Data = rest[:min(len(rest), pieceBytes)]
			rest = rest[len(piece.Data):]
			pieces = append(pieces, &piece)
		}
		if len(l.Data) <= wholeBytes {
			pieces = append(pieces, l)
		}
	}
	return pieces
}

// joinPieces returns a message with its entries as they were before split.
func joinPieces(a *raft.AppendEntriesRequest) *raft.AppendEntriesRequest {
	// Two neighbours with the same index are pieces of one entry.
	for i := 1; i < len(a.Entries); i++ {
		if a.Entries[i].Index == a.Entries[i-1].Index {
			joined := *a
			joined.Entries = join(a.Entries)
			return &joined
		}
	}
	return a // unchanged, because the leader may be in this process
}

// join undoes split.
func join(pieces []*raft.Log) []*raft.Log {
	var entries []*raft.Log
	for len(pieces) > 0 {
		n, bytes := 0, 0
		for n < len(pieces) && pieces[n].Index == pieces[0].Index {
			bytes += len(pieces[n].Data)
			n++
		}
		entry := pieces[0]
		if n > 1 {
			data := make([]byte, 0, bytes)
			for _, p := range pieces[:n] {
				data = append(data, p.Data...)
			}
			entry.Data = data
		}
		entries = append(entries, entry)
		pieces = pieces[n:]
	}
	return entries
}
