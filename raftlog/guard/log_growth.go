package guard

import (
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/event/command"
)

// Growth counts how much the log has grown since the last snapshot, and says when the next one is due. Its methods
// can be called from any goroutine.
type Growth struct {
	bytes, entries atomic.Int64
	limit          int64
	full           chan struct{} // signalled at limit bytes
	reads          atomic.Bool   // reads count, too
}

// Full gets a signal when the log has grown by the limit.
func (g *Growth) Full() <-chan struct{} { return g.full }

// Counted returns how much was stored since the last snapshot.
func (g *Growth) Counted() (bytes, entries int64) { return g.bytes.Load(), g.entries.Load() }

// Taken subtracts what a snapshot includes.
func (g *Growth) Taken(bytes, entries int64) {
	g.bytes.Add(-bytes)
	g.entries.Add(-entries)
}

// CountReads says whether entries that are read count as growth, too. The counters begin at zero in each process. But while Raft
// starts, it reads the log after the last snapshot once. Counting these reads gives the growth from before the restart.
func (g *Growth) CountReads(enabled bool) { g.reads.Store(enabled) }

func (g *Growth) add(bytes, entries int64) {
	g.entries.Add(entries)
	if g.bytes.Add(bytes) >= g.limit {
		select {
		case g.full <- struct{}{}:
		default:
		}
	}
}

// sizeOf returns the size of an entry with its events decompressed. The time to apply it again depends on this size.
func sizeOf(l *raft.Log) int64 {
	if l.Type != raft.LogCommand {
		return int64(len(l.Data))
	}
	return int64(command.EntrySize(l.Data))
}
