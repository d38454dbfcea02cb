package read

import (
	"github.com/cespare/xxhash/v2"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/index"
	"github.com/runlog/runlog/fsm/stored"
	"github.com/runlog/runlog/projection"
)

// AddToIndex adds an ended run to a catalog of the search index. whole must have processed all records of the run.
func AddToIndex(b *index.Builder, r *stored.Run, whole *projection.WholeRun) error {
	tally := whole.Tally()
	tally.Agent = r.Agent()
	texts, withdraws := whole.Texts()
	row := index.Row{
		SID: event.SID(r.SID), Chain: r.Chain, IDHash: IDHash(r.ID), StartedAt: r.StartedAt,
		Status: stored.NumberOf(stored.Statuses, r.Status), Withdraws: withdraws,
	}
	return b.Add(row, index.Detail{Thread: []byte(r.Thread), Counts: tally.EncodeCounts(), Summary: tally.Encode()}, texts)
}

// IDHash returns the hash by which a row of the index names its run.
func IDHash(id event.RunID) uint64 { return xxhash.Sum64String(string(id)) }
