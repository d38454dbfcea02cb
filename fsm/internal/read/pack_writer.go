package read

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"hash"
	"io"

	"github.com/cespare/xxhash/v2"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm/index"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
	"github.com/runlog/runlog/projection"
)

// PackWriter writes the content of a pack, which is an object in the archive with many ended runs. It also makes the
// command that adds the pack to the state. That command gives each run a pointer, which names its pack and its blocks (ranges of
// the pack). While it reads a run, the writer can also compute its projections and add it to a catalog of the search index.
//
// A deleted run can be in a pack, too, if forks (streams that begin with its records) still read it. Only one goroutine can use
// a PackWriter.
type PackWriter struct {
	state *state.State
	w     io.Writer
	sum   hash.Hash
	pack  command.ArchiveRuns
	err   error // why the content cannot be used

	folded       func(*FoldedRun) error // can be nil
	maxFoldBytes int
	catalog      *index.Builder // can be nil
}

// FoldedRun is a run of a pack with its own projections, without the earlier runs of its thread.
type FoldedRun struct {
	ArchiveRun
	// Run includes the values of the terminal event.
	Run event.Run
	// Transcript and Tools are nil if one of them has grown beyond the limit of [PackWriter.Fold].
	Transcript, Tools projection.Fold
	// OutcomeFacts is the result of [projection.WholeRun.OutcomeFacts].
	OutcomeFacts []byte
}

// NewPackWriter begins a pack. w should be memory or a local file, because a view of the state is open during a write.
func (rd *ArchiveReader) NewPackWriter(w io.Writer) *PackWriter {
	p := &PackWriter{state: rd.state, w: w, sum: sha256.New()}
	p.write([]byte(stored.PackMagic))
	return p
}

// Fold makes [PackWriter.Add] call f with each run that it has added, unless only forks keep that run. A projection
// can have about maxBytes. An error of f ends the pack.
func (p *PackWriter) Fold(maxBytes int, f func(*FoldedRun) error) {
	p.maxFoldBytes, p.folded = maxBytes, f
}

// Index makes [PackWriter.Add] add each run to a catalog, unless only forks keep that run. Call [PackWriter.Fold] too: a run
// whose projections are too large gets no words.
func (p *PackWriter) Index(catalog *index.Builder) { p.catalog = catalog }

// Len returns the number of runs in the pack.
func (p *PackWriter) Len() int { return len(p.pack.Runs) }

// Size returns the number of bytes that were written.
func (p *PackWriter) Size() int64 { return int64(p.pack.Size) }

// Err returns the error after which the pack cannot be continued or finished, or nil.
func (p *PackWriter) Err() error { return p.err }

// Add adds a run from [ArchiveReader.WaitingRuns] or [ArchiveReader.PackRuns]. It reads this node's copy, or else the
// run's current pack. The error is [event.ErrRunDeleted] if no pack needs the run any more. After an error, other runs
// can be added, unless a part of this run was written: see [PackWriter.Err].
func (p *PackWriter) Add(ctx context.Context, sid event.SID) error {
	if p.err != nil {
		return p.err
	}
	if p.Len() == command.MaxPackRuns {
		return fmt.Errorf("fsm: a pack has at most %d runs", command.MaxPackRuns)
	}
	packed := command.PackedRun{SID: sid, Offset: p.pack.Size}
	ended, err := p.writeRun(ctx, &packed)
	if err == nil {
		p.pack.Runs, p.pack.LastEnd = append(p.pack.Runs, packed), max(p.pack.LastEnd, ended)
	} else if p.pack.Size > packed.Offset {
		// A part of the run is in the pack, but no pointer leads there. A deletion of the run would never find these bytes, so
		// the pack must not be used.
		p.err = err
	}
	return p.state.StopIfDamaged(err)
}

// Finish returns the command for the pack, after its content was stored under this id.
func (p *PackWriter) Finish(id command.PackID) (*command.ArchiveRuns, error) {
	if p.err != nil {
		return nil, p.err
	}
	c := p.pack
	c.Pack, c.SHA256 = id, [32]byte(p.sum.Sum(nil))
	return &c, nil
}

func (p *PackWriter) write(data []byte) {
	p.sum.Write(data)
	p.pack.Size += uint64(len(data))
	if _, err := p.w.Write(data); p.err == nil {
		p.err = err
	}
}

// writeRun writes the blocks of a run and fills in packed. It reads each event only once. It returns the run's end, or 0 for a deleted run.
func (p *PackWriter) writeRun(ctx context.Context, packed *command.PackedRun) (ended event.Time, err error) {
	src, archived, err := p.open(stored.StreamID(packed.SID))
	if err != nil {
		return 0, err
	}
	defer src.Close()
	// whole computes the run's summary and projections. It needs the run's number in its thread, counted from 1.
	whole := projection.NewWholeRun(uint64(src.Run.Ordinal)+1, p.maxFoldBytes)
	var terminal []byte
	// The blocks get the records as they are stored. The projections need the events without a wrapper of Durable Streams.
	err = p.writeBlocks(ctx, src, packed, src.Unwrapping(func(r event.Record) bool {
		if whole.Apply(r); r.Offset == src.Run.Terminal {
			terminal = r.Raw
		}
		return true
	}))
	if err != nil {
		return 0, err
	}
	// The pointer gets the rolling hash of the run's records (Chain). It also gets the run's summary, so that lists never read
	// from the archive. A run that moves from another pack keeps the summary that it has.
	if packed.Chain = src.Chain; archived != nil {
		packed.Summary = archived.Summary
	} else {
		tally := whole.Tally()
		tally.Started = nil // the summary in a pointer has no such field. The one in the search index has it
		packed.Summary = tally.Encode()
	}
	// A run without an id is deleted, and only forks keep it. It gets no row in the index, and no projections.
	if src.Run.ID == "" {
		return 0, nil
	}
	if p.catalog != nil {
		if err := AddToIndex(p.catalog, src.Run, whole); err != nil {
			return 0, err
		}
	}
	if p.folded != nil {
		run := &FoldedRun{ArchiveRun: archiveRun(src.Run), Run: *src.Run.View(), OutcomeFacts: whole.OutcomeFacts()}
		run.Transcript, run.Tools = whole.Folds()
		// The error, outcome, usage and result come from the terminal event. If it has no usage, the run's other events give it.
		if fillTerminal(&run.Run, terminal); run.Run.Usage == nil {
			run.Run.Usage = whole.RecordedUsage()
		}
		err = p.folded(run)
	}
	return src.Run.EndedAt, err
}

// writeBlocks writes the blocks of a run and adds them to packed. It calls each with all records.
func (p *PackWriter) writeBlocks(ctx context.Context, src *state.RunRead, packed *command.PackedRun, each func(event.Record) bool) (err error) {
	put := func(records uint64, data []byte) error {
		p.write(data)
		packed.Blocks = append(packed.Blocks, command.PackBlock{Records: records, Size: uint64(len(data)), Hash: xxhash.Sum64(data)})
		return errors.Join(p.err, ctx.Err())
	}
	// This node has the run's events, so the blocks are made from them.
	if src.Pointer == nil {
		return src.Store.WriteBlocks(src.Txn, src.SID, src.Tail, src.Chain, each, put)
	}
	// Only the run's old pack has the events. Its blocks are copied unchanged. That needs no view of Badger, so Pause releases
	// the view before the downloads.
	src.Pause()
	for at := event.Offset(0); at < src.Tail && err == nil; {
		block, _, end := src.Pointer.BlockAt(at)
		var contents [][]byte
		if contents, err = p.state.ReadBlocks(ctx, src.Store, []stored.Block{block}); err == nil {
			err = src.Store.EachInBlock(src.Pointer, contents[0], at, each)
		}
		if err == nil {
			at, err = end, put(uint64(end-at), contents[0])
		}
	}
	return err
}

// open opens an ended run as Badger has it. A run that only forks keep gets a head with nothing but its log. archived
// is the run's pointer, also if this node has a copy. The caller closes the run.
func (p *PackWriter) open(sid stored.StreamID) (src *state.RunRead, archived *stored.Pointer, err error) {
	err = p.state.ViewStored(func(v *stored.View) error {
		r, err := stored.LiveRun(v.Txn, sid)
		if err == nil {
			archived, err = stored.GetPointer(v.Txn, sid)
		}
		switch {
		case err != nil:
			return err
		// The run is deleted, and has no pointer that a fork could need.
		case r == nil && archived == nil:
			return event.ErrRunDeleted
		// The run is deleted, but forks still read its records.
		case r == nil:
			r = &stored.Run{SID: sid, Tail: archived.Tail(), Chain: archived.Chain}
		case !r.Ended():
			return &event.RunActive{}
		}
		// The read gets the pointer only if this node has no copy, because it then reads from the archive.
		var pointer *stored.Pointer
		if archived != nil {
			pointer, err = stored.PointerWithoutCopy(v.Txn, sid)
		}
		if err == nil {
			// Hold keeps the view open after this function, until src is closed.
			src = &state.RunRead{Run: r, LogHead: r.LogHead, View: v.Hold(), Pointer: pointer}
		}
		return err
	})
	return src, archived, err
}
