package fsm

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/stored"
	"github.com/runlog/runlog/projection"
)

// FoldedRun is a run of a pack with its own projections, without the earlier runs of its thread.
type FoldedRun struct {
	ArchiveRun
	// Run includes the values of the terminal event.
	Run event.Run
	// Transcript and Tools are nil if one of them has grown beyond the limit of [PackWriter.Fold].
	Transcript, Tools projection.Fold
}

// packFold computes all that the archive needs of a run's events, so that they are read only once.
type packFold struct {
	tallier  *projection.Tallier // nil: the summary is known
	folded   *FoldedRun          // nil: nobody needs it
	maxBytes int
}

func newFoldedRun(r *stored.Run) *FoldedRun {
	f := &FoldedRun{
		ArchiveRun: archiveRun(r), Run: *r.View(),
		Transcript: projection.New(projection.KindTranscript), Tools: projection.New(projection.KindTools),
	}
	projection.NumberRun(f.Transcript, uint64(r.Ordinal)+1)
	projection.NumberRun(f.Tools, uint64(r.Ordinal)+1)
	return f
}

// take processes the next record. It always returns true.
func (p *packFold) take(r event.Record) bool {
	if p.tallier != nil {
		p.tallier.Apply(r)
	}
	f := p.folded
	if f == nil {
		return true
	}
	if r.Offset == *f.Run.TerminalOffset {
		fillTerminal(&f.Run, r.Raw)
	}
	if f.Transcript != nil {
		f.Transcript.Apply(r)
		f.Tools.Apply(r)
		if max(f.Transcript.Size(), f.Tools.Size()) > p.maxBytes {
			f.Transcript, f.Tools = nil, nil // a part of them could have text that a later event withdraws
		}
	}
	return true
}
