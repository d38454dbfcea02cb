package stored

import (
	"bytes"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/event/encoding"
	"github.com/runlog/runlog/event/grammar"
)

// This file has the head of a run: its stored state without its records. It also has the run's open spans, and its view for readers.
// A span is something that an event has begun and none has ended yet, such as a message or a tool call.

// LogHead is what Apply keeps of a log of records, whether a run's or a plain stream's.
type LogHead struct {
	SID       StreamID // the log's internal id, which is never reused
	Tail      event.Offset
	Chain     uint64 // rolling hash over the log's own records: see [chainNext]
	Bytes     uint64 // of the records, encoded
	Producers uint64 // how many idempotent producers are stored for the log
}

// Head is what Apply keeps per run. It stays below 5 KiB: everything that grows with the run has
// keys of its own.
type Head struct {
	ID     event.RunID
	Thread event.ThreadID
	Parent event.RunID
	LogHead
	Strict   bool // its events must follow the strict grammar
	Status   event.Status
	Started  bool     // the run has an event
	LastSeq  uint64   // of the last span that was started
	OpenSeqs []uint64 // the numbers of the open spans, each of which has its own key

	Epoch      event.Epoch
	Holder     event.HolderID
	LeaseMs    int64
	Lease      event.LeaseState // empty: never leased
	TakeoverMs *int64           // how long the run may be without a live lease before the cluster ends it; nil: for ever
	// WindowMs is the takeover window that a release has set for the next host. If it is nil, TakeoverMs counts.
	WindowMs *int64

	CancelRequested bool
	CancelWithinMs  int64

	Terminal event.Offset // of the terminal event

	StartedAt, UpdatedAt, EndedAt event.Time

	Used    uint64      // how many ids the run's events have used, such as those of messages and calls
	UsedXor Fingerprint // of their hashes, so that a lost id is noticed

	CreateKey   event.IdempotencyKey // of the request that has created the run
	CreateEpoch event.Epoch          // that the creation granted; 0: no lease
	// Acquired holds the last acquisitions that came with a key, oldest first. It is never changed in place.
	Acquired []Acquisition

	MetadataBytes uint64

	Framing framing       // whether its events are bare, or wrapped in numbered records
	Ordinal event.Ordinal // its number in its thread
	Resumes uint64        // how many interrupts it resumed

	// RetainMs is how long the run is kept after its end, or event.RetainForever; nil: the cluster's
	// retention counts.
	RetainMs *int64

	// Earlier has the holders of the epochs before the present one, oldest first. It is never changed in place.
	Earlier []event.EpochHolder

	// Dispatch is the run's state in the scheduler: which host gets it, and when. It is nil for most runs, and never changed in place.
	Dispatch *command.Dispatch
	// Origin says who has created the run, and which run it retries. Without access control, it is nil for most runs. It is never
	// changed in place.
	Origin *Origin

	// Independent says that the run begins an independent job: see [interrupts.IndependentKey]. Only a tagged head has it.
	Independent bool
	// Needs is how many runs of the thread lie between this one and the oldest that it needs, including that one: see
	// neededRun in the rules. Only a tagged head has it.
	Needs uint64
	// Recorded has the times of a run that has happened before it was written to the log. Only a tagged head has it.
	Recorded event.RecordedTimes
	// Error is the beginning of the error of a failed or lost run, for lists. Only a tagged head has it. It is never changed in place.
	Error *event.RunError
	// Tagged says that the head is stored with tagged fields, as those of all runs from [command.LevelSafeDefaults] on are.
	Tagged bool
}

// MaxEarlier is how many earlier holders a run stores.
const MaxEarlier = 8

// Acquisition is an Idempotency-Key and the epoch that it got.
type Acquisition struct {
	Key   event.IdempotencyKey
	Epoch event.Epoch
}

// MaxAcquisitions bounds the acquisitions whose keys a run stores.
const MaxAcquisitions = 8

// Statuses are the numbers under which statuses are stored. Add only at the end.
var Statuses = []event.Status{
	event.StatusRunning, event.StatusCompleted, event.StatusWaiting, event.StatusCancelled, event.StatusFailed, event.StatusLost,
}

var leaseStates = []event.LeaseState{"", event.LeaseStateHeld, event.LeaseStateLapsed, event.LeaseStateReleased}

// IsDeleted reports whether a stored head is the marker of a deleted run or stream.
func IsDeleted(value []byte) bool { return len(value) == 1 && value[0] == headDeleted }

// Run is a run's head with its open spans and its metadata. These two are never changed in place, so copies may share them.
type Run struct {
	Head
	Open     []grammar.Span
	Metadata []byte
}

// EncodeHead returns the stored head.
func (r *Run) EncodeHead() []byte {
	h := r.Head
	h.OpenSeqs = make([]uint64, len(r.Open))
	for i := range r.Open {
		h.OpenSeqs[i] = r.Open[i].Seq
	}
	return h.encode()
}

// Ended reports whether the run has its terminal event.
func (r *Run) Ended() bool { return r.Status != event.StatusRunning }

func (r *Run) grammar() event.Grammar {
	if r.Strict {
		return event.GrammarStrict
	}
	return event.GrammarLenient
}

// Progress returns the state of the run's grammar.
func (r *Run) Progress() grammar.Progress {
	return grammar.Progress{Started: r.Started, End: r.Status, Spans: r.Open, LastSeq: r.LastSeq}
}

// View returns the run as readers see it, without the fields that come from its terminal event.
func (r *Run) View() *event.Run {
	p := r.Progress()
	open := p.Open()
	v := &event.Run{
		RunID: r.ID, ThreadID: r.Thread, ParentRunID: r.Parent,
		Status: r.Status, Ended: r.Ended(), Epoch: r.Epoch, Tail: r.Tail,
		StartedAt: r.StartedAt, UpdatedAt: r.UpdatedAt,
		CancelRequested: r.CancelRequested, Grammar: r.grammar(), Open: &open, Metadata: bytes.Clone(r.Metadata),
		EarlierHolders: r.Earlier, Recorded: r.Recorded,
	}
	if r.Lease != "" {
		v.Lease = &event.Lease{Holder: r.Holder, LeaseMs: r.LeaseMs, State: r.Lease}
	}
	if r.TakeoverMs != nil {
		ms := *r.TakeoverMs
		v.TakeoverMs = &ms
	}
	if r.RetainMs != nil {
		ms := *r.RetainMs
		v.RetainMs = &ms
	}
	if r.Ended() {
		endedAt, terminal := r.EndedAt, r.Terminal
		v.EndedAt, v.TerminalOffset = &endedAt, &terminal
	}
	r.showDispatch(v)
	r.showEnding(v)
	r.showOrigin(v)
	return v
}

// encodeSpan returns the stored form.
//
// Layout: kind u8 (1 text, 2 reasoning message, 3 reasoning, 4 tool call, 5 step, 6 subagent); chunked flag; ended flag;
// has its result flag (HasResult); number uvarint; id str; subagent str (Lane).
func encodeSpan(s *grammar.Span) []byte {
	e := Encoder{encoding.Writer{B: make([]byte, 0, 16+len(s.ID)+len(s.Lane))}}
	e.Byte(byte(s.Kind))
	e.Flag(s.Chunked)
	e.Flag(s.Ended)
	e.Flag(s.HasResult)
	e.Uvarint(s.Seq)
	e.Text(s.ID)
	e.Text(s.Lane)
	return e.B
}

func decodeSpan(b []byte) (grammar.Span, error) {
	d := Decoder{encoding.Read(b)}
	s := grammar.Span{Kind: grammar.SpanKind(d.Byte()), Chunked: d.Flag(), Ended: d.Flag(), HasResult: d.Flag(), Seq: d.Uvarint(), ID: d.Text(), Lane: d.Text()}
	return s, d.done("span")
}

// Opened applies the settings of the request that has created or acquired the run through Durable Streams.
func (r *Run) Opened(c *command.OpenRunStream) {
	if c.TakeoverMs != nil {
		r.TakeoverMs = c.TakeoverMs
	}
	// The framing can change only while the run has no events.
	if r.Tail == 0 {
		r.Framing.Records = c.Records
	}
}

// LeaseKey returns the key of the request that got the present epoch, or zero.
func (r *Run) LeaseKey() event.IdempotencyKey {
	if n := len(r.Acquired); n > 0 && r.Acquired[n-1].Epoch == r.Epoch {
		return r.Acquired[n-1].Key
	}
	return event.IdempotencyKey{}
}

// AcquiredBy returns the epoch that a request with that key was granted.
func (r *Run) AcquiredBy(key event.IdempotencyKey) (event.Epoch, bool) {
	if key == (event.IdempotencyKey{}) {
		return 0, false
	}
	for _, a := range r.Acquired {
		if a.Key == key {
			return a.Epoch, true
		}
	}
	return 0, false
}
