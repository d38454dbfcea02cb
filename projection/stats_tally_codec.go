package projection

import (
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/encoding"
	"github.com/runlog/runlog/projection/spending"
)

// A tally is what one run adds to lists and statistics. Statistics need only its "counts": its tool calls, its late results
// (those for the calls of earlier runs), and its usage of tokens. The search index stores them in the following form. The form
// has no version, because the index has one.
//
//	number        uvarint
//	agent         text
//	ended at      varint
//	started       count uvarint, then a call key uint64 for each
//	calls         count uvarint, then for each: name, failed flag, interrupted flag, waiting uvarint, two durations varint,
//	              kind of the result uint8, edited flag
//	late results  count uvarint, then for each: call key uint64, failed flag, interrupted flag, timed flag, duration varint,
//	              streamed flag, kind uint8
//	decisions     see writeDecisions
//	end           see writeRunEnd
//	withdrawn     like started
//	bill          see [spending.Bill.Encode]
//	failure       flag, then if it is set: code, message, exception, the exception's message, step, its label

// EncodeCounts returns the calls, the late results, the usage and the failure in their stored form.
func (t *Tally) EncodeCounts() []byte {
	var w encoding.Writer
	w.Uvarint(t.Number)
	w.Text(string(t.Agent))
	w.Varint(int64(t.EndedAt))
	writeCallKeys(&w, t.Started)
	w.Uvarint(uint64(len(t.Calls)))
	for _, c := range t.Calls {
		w.Text(c.Name)
		w.Flag(c.Failed)
		w.Flag(c.Interrupted)
		w.Uvarint(uint64(c.Waiting))
		w.Varint(c.LoggedMs)
		w.Varint(c.RecordedMs)
		w.Byte(byte(c.result))
		w.Flag(c.isEdited)
	}
	w.Uvarint(uint64(len(t.Late)))
	for _, late := range t.Late {
		w.Uint64(uint64(late.Call))
		w.Flag(late.Failed)
		w.Flag(late.Interrupted)
		w.Flag(late.Timed)
		w.Varint(late.TookMs)
		w.Flag(late.Streamed)
		w.Byte(byte(late.kind))
	}
	writeDecisions(&w, t.decisions)
	writeRunEnd(&w, &t.end)
	writeCallKeys(&w, t.withdrawn)
	t.Bill.Encode(&w)
	if w.Flag(t.Failure != nil); t.Failure != nil {
		f := t.Failure
		for _, text := range []string{f.Code, f.Message, f.Exception, f.ExceptionMessage, f.Step, f.StepLabel} {
			w.Text(text)
		}
	}
	return w.B
}

// Clone returns a tally that stays valid when t is changed or decoded anew.
func (t *Tally) Clone() *Tally {
	c := *t
	c.Calls, c.waiting, c.Late = slices.Clone(t.Calls), slices.Clone(t.waiting), slices.Clone(t.Late)
	c.Started, c.Bill = slices.Clone(t.Started), t.Bill.Clone()
	if t.Failure != nil {
		c.Failure = new(*t.Failure)
	}
	return &c
}

// CloneCalls is [Tally.Clone] for only what [Statistics.AddCalls] needs.
func (t *Tally) CloneCalls() *Tally {
	c := &Tally{Calls: slices.Clone(t.Calls), decisions: t.decisions, end: t.end}
	c.Late, c.Started = slices.Clone(t.Late), slices.Clone(t.Started)
	return c
}

// CountsDecoder reads the counts of many tallies with few allocations. The zero value is ready for use.
type CountsDecoder struct {
	tally   Tally
	failure TalliedFailure // of tally
	bills   spending.Decoder
	names   map[string]string
	recent  [32]string // by length. To compare a name costs less than to hash it
}

// maxDecodedNames limits the names that a [CountsDecoder] stores.
const maxDecodedNames = 4096

// Decode reads what [Tally.EncodeCounts] returned. The tally has no titles and no sums, and is valid until the next call.
// The error is [ErrCorrupt].
func (d *CountsDecoder) Decode(data []byte) (*Tally, error) {
	r, t := encoding.Read(data), &d.tally
	t.Calls, t.waiting, t.Late, t.Untitled = t.Calls[:0], t.waiting[:0], t.Late[:0], true
	t.Number, t.Agent = r.Uvarint(), event.AgentName(d.intern(r.Bytes()))
	t.EndedAt, t.Started = event.Time(r.Varint()), appendCallKeys(t.Started[:0], &r)
	for range r.Count(8) { // the argument is the least size of an element
		// The fields are Name, Failed, Interrupted, Waiting, LoggedMs, RecordedMs, result and isEdited. Waiting is 0 if the call has its result.
		c := TalliedCall{d.intern(r.Bytes()), r.Flag(), r.Flag(), CallKey(r.Uvarint()), r.Varint(), r.Varint(), resultKind(r.Byte()), r.Flag()}
		if t.Calls = append(t.Calls, c); c.Waiting != 0 {
			t.waiting = append(t.waiting, waitingCall{call: c.Waiting})
		}
	}
	for range r.Count(14) {
		t.Late = append(t.Late, LateResult{CallKey(r.Uint64()), r.Flag(), r.Flag(), r.Flag(), r.Varint(), r.Flag(), resultKind(r.Byte())})
	}
	t.decisions, t.end, t.withdrawn = readDecisions(&r), readRunEnd(&r), appendCallKeys(nil, &r)
	d.bills.Decode(&r, &t.Bill)
	if t.Failure = nil; r.Flag() {
		d.failure = TalliedFailure{
			Code: d.intern(r.Bytes()), Message: r.Text(), Exception: d.intern(r.Bytes()), ExceptionMessage: r.Text(),
			Step: r.Text(), StepLabel: d.intern(r.Bytes()),
		}
		t.Failure = &d.failure
	}
	if r.Err() != nil || len(r.Rest()) > 0 {
		return nil, ErrCorrupt
	}
	return t, nil
}

// intern returns a name as a string. It allocates each name only once.
func (d *CountsDecoder) intern(b []byte) string {
	recent := &d.recent[len(b)%len(d.recent)]
	if *recent == string(b) {
		return *recent
	}
	name, known := d.names[string(b)]
	if !known {
		if name = string(b); len(d.names) < maxDecodedNames {
			put(&d.names, name, name) // creates the map if it is nil
		}
	}
	*recent = name
	return name
}
