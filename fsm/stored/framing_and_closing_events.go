package stored

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/event/grammar"
)

// This file has the framing of a run's events, and chooses the closing events with which the cluster ends a run when no host does.
// Framing comes from the Durable Streams protocol, whose clients can wrap each event in a numbered record.

// framing says how a run's log holds its events: bare, or each wrapped in a numbered record (see [event.Wrap]). Records is true
// for the second form. The first event that a client writes decides this. Until then, Records says what the client that opened
// the run expects to read, in case the cluster must write the closing events. The zero value is a run with bare events, or
// without events.
type framing struct {
	Records bool
	Seq     uint64 // of the last record
	// StreamSeq is the largest Stream-Seq accepted; empty: none was sent.
	StreamSeq string
}

func (f *framing) encode(e *Encoder) {
	e.Flag(f.Records)
	e.Uvarint(f.Seq)
	e.Text(f.StreamSeq)
}

func (f *framing) decode(d *Decoder) {
	*f = framing{Records: d.Flag(), Seq: d.Uvarint(), StreamSeq: d.Text()}
}

// Closers returns the events with which the cluster ends the run, and the status that they give it. This is the wanted one, unless
// the run has timed out or has diverged.
func (r *Run) Closers(wanted event.Status, level event.Level) ([]event.Event, event.Status) {
	p := r.Progress()
	if r.Dispatch.TimedOut() {
		return grammar.TimeoutClosers(&p, r.ID, r.Thread), event.StatusFailed
	}
	// Hosts have given the run back, because their code does not fit its step records.
	if d := r.Dispatch; d != nil && d.GivenBack.Failed {
		return grammar.DivergedClosers(&p, r.ID, r.Thread, d.GivenBack.Message), event.StatusFailed
	}
	// No host has ever got the run: it never had a lease, and has only its RUN_STARTED.
	if wanted == event.StatusLost && r.Epoch == 0 && r.Tail == 1 && level >= command.LevelJobs {
		return grammar.UnhostedClosers(&p, r.ID, r.Thread), wanted
	}
	closers := grammar.Closers(&p, r.ID, r.Thread, wanted)
	// The only remaining reason for a failure is that too many hosts have died with the run. Newer levels have a better message.
	if wanted == event.StatusFailed && level >= command.LevelIdleRuns {
		closers[len(closers)-1].Raw = []byte(tooManyTakeovers)
	}
	return closers, wanted
}

// tooManyTakeovers names both causes, because the cluster cannot tell them apart. Its bytes must stay, like those of all
// closing events: each node writes them itself, and nodes of different versions must store the same events.
const tooManyTakeovers = `{"type":"RUN_ERROR","message":"Too many hosts in a row lost this run, and it made no progress. ` +
	`They died, or a blocked event loop kept them from renewing the lease.","code":"` + event.CodeTooManyTakeovers + `"}`

// ClosingBytes is how many bytes of JSON ending the run would write.
func (r *Run) ClosingBytes(status event.Status, level event.Level) uint64 {
	closers, _ := r.Closers(status, level)
	n := uint64(0)
	for _, e := range closers {
		n += uint64(len(e.Raw))
		if r.Framing.Records {
			n += event.WrapBytes
		}
	}
	return n
}
