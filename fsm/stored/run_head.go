package stored

import (
	"bytes"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/encoding"
)

// This file has the head of a run: its stored state without its records, and the encoding of that state. It also has the run's open
// spans, and its view for readers. A span is something that an event has begun and none has ended yet, such as a message or a tool call.

// LogHead is what Apply keeps of a log of records, whether a run's or a plain stream's.
type LogHead struct {
	SID       StreamID // the log's internal id, which is never reused
	Tail      event.Offset
	Chain     uint64 // rolling hash over the log's own records: see [chainNext]
	Bytes     uint64 // of the records, encoded
	Producers uint64 // how many idempotent producers are stored for the log
}

// Head is what Apply keeps per run. It stays below 4 KiB: everything that grows with the run has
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
	Answers uint64        // how many interrupts it resumed

	// RetainMs is how long the run is kept after its end, or event.RetainForever; nil: the cluster's
	// retention counts.
	RetainMs *int64

	// Earlier has the holders of the epochs before the present one, oldest first. It is never changed in place.
	Earlier []event.EpochHolder

	// Dispatch is the run's state in the scheduler: which host gets it, and when. It is nil for most runs, and never changed in place.
	Dispatch *event.Dispatch
	// Origin says who has created the run, and which run it retries. Without access control, it is nil for most runs. It is never
	// changed in place.
	Origin *Origin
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

// The first byte of a stored head is its version. Each version adds fields to the one before. An "ending" is the part of a
// dispatch about timeouts, stops and deferred children. A "job" is the part that children and retries inherit, such as the
// priority.
const (
	headDeleted = 0 // replaces the head of a deleted run
	HeadVersion = 3 // the oldest version that can be read. A run that needs no later one still gets it

	headVersionRetained = 4 // of a run with a retention of its own, from event.LevelRetention on
	headVersionTaken    = 5 // of a run with earlier holders, from event.LevelAccess on
	headVersionWaiting  = 6 // of a run with a dispatch, from event.LevelClaims on
	headVersionOrigin   = 7 // of a run with an origin, from event.LevelRetries on
	headVersionEnding   = 8 // of a run with an event.Ending, from event.LevelEndings on
	headVersionJob      = 9 // of a run with an event.Job, from event.LevelJobs on
)

// Statuses are the numbers under which statuses are stored. Add only at the end.
var Statuses = []event.Status{
	event.StatusRunning, event.StatusCompleted, event.StatusWaiting, event.StatusCancelled, event.StatusFailed, event.StatusLost,
}

var leaseStates = []event.LeaseState{"", event.LeaseStateHeld, event.LeaseStateLapsed, event.LeaseStateReleased}

// IsDeleted reports whether a stored head is the marker of a deleted run or stream.
func IsDeleted(value []byte) bool { return len(value) == 1 && value[0] == headDeleted }

// encode returns the stored form.
//
// Layout:
//
//   - version: u8: 3, 4 with retainMs, 5 with earlier holders, 6 with a dispatch, 7 with an origin, 8 with an ending, or 9
//     with a job
//   - run, thread, parent: str each
//   - sid: 16 bytes
//   - strict: flag
//   - status: u8: 0 running, 1 completed, 2 waiting, 3 cancelled, 4 failed, 5 lost
//   - started: flag: the run has an event
//   - last span number: uvarint
//   - open spans: count uvarint, then their numbers as differences, uvarint each
//   - epoch: uvarint
//   - holder: str
//   - leaseMs: varint
//   - lease: u8: 0 never leased, 1 held, 2 lapsed, 3 released
//   - takeoverMs: flag, varint. Without a value, the cluster never ends the run
//   - window after a release: flag, varint. Without a value, takeoverMs counts
//   - cancel requested: flag
//   - withinMs of the cancel: varint
//   - tail: uvarint
//   - chain: u64
//   - bytes of encoded records: uvarint
//   - terminal offset: uvarint
//   - started, updated, ended: varint each, ms since 1970
//   - ids used: count uvarint, XOR of their hashes 16 bytes
//   - producers stored: uvarint
//   - idempotency key of the creation: 16 bytes
//   - epoch that the creation granted: uvarint, 0: no lease
//   - last acquisitions with a key, at most 8: count uvarint, then per acquisition: key 16 bytes, epoch uvarint
//   - bytes of metadata: uvarint
//   - ordinal: the run's number in its thread: uvarint
//   - interrupts that the run resumed: uvarint
//   - framing: records, last record's number, last Stream-Seq: flag, uvarint, str
//   - retainMs: how long the run is kept after its end, −1: for ever: varint, only in version 4. From version 5 on: flag
//     [varint]
//   - earlier holders, at most 8, oldest first: from version 5 on: uvarint, then for each: epoch uvarint; holder text
//   - origin: in version 7, or after a flag from version 8 on: key and sub of its creator; the first run of its retries;
//     key and sub of that run's creator: str each. Then flag: a dispatch follows
//   - dispatch: in versions 6, 8 and 9, or after that flag: see [encodeDispatch]
//   - ending: from version 8 on: see [encodeEnding]
//   - job: only in version 9: see [encodeJob]
//
// The head lists the open spans. A span that is not in this list does not count, even if its key still exists.
func (h *Head) encode() []byte {
	e := Encoder{encoding.Writer{B: make([]byte, 0, 256)}}
	// A head is stored in the oldest version that has all its fields in use.
	job := hasJob(h.Dispatch)
	ending := job || hasEnding(h.Dispatch)
	switch {
	case job:
		e.Byte(headVersionJob)
	case ending:
		e.Byte(headVersionEnding)
	case h.Origin != nil:
		e.Byte(headVersionOrigin)
	case h.Dispatch != nil:
		e.Byte(headVersionWaiting)
	case len(h.Earlier) > 0:
		e.Byte(headVersionTaken)
	case h.RetainMs != nil:
		e.Byte(headVersionRetained)
	default:
		e.Byte(HeadVersion)
	}
	e.Text(string(h.ID))
	e.Text(string(h.Thread))
	e.Text(string(h.Parent))
	e.Raw(h.SID[:])
	e.Flag(h.Strict)
	e.Byte(NumberOf(Statuses, h.Status))
	e.Flag(h.Started)
	e.Uvarint(h.LastSeq)
	e.Uvarint(uint64(len(h.OpenSeqs)))
	last := uint64(0)
	for _, seq := range h.OpenSeqs {
		e.Uvarint(seq - last)
		last = seq
	}
	e.Uvarint(uint64(h.Epoch))
	e.Text(string(h.Holder))
	e.Varint(h.LeaseMs)
	e.Byte(NumberOf(leaseStates, h.Lease))
	e.optionalVarint(h.TakeoverMs)
	e.optionalVarint(h.WindowMs)
	e.Flag(h.CancelRequested)
	e.Varint(h.CancelWithinMs)
	e.Uvarint(uint64(h.Tail))
	e.Uint64(h.Chain)
	e.Uvarint(h.Bytes)
	e.Uvarint(uint64(h.Terminal))
	e.Varint(int64(h.StartedAt))
	e.Varint(int64(h.UpdatedAt))
	e.Varint(int64(h.EndedAt))
	e.Uvarint(h.Used)
	e.Raw(h.UsedXor[:])
	e.Uvarint(h.Producers)
	e.Raw(h.CreateKey[:])
	e.Uvarint(uint64(h.CreateEpoch))
	e.Uvarint(uint64(len(h.Acquired)))
	for i := range h.Acquired {
		e.Raw(h.Acquired[i].Key[:])
		e.Uvarint(uint64(h.Acquired[i].Epoch))
	}
	e.Uvarint(h.MetadataBytes)
	e.Uvarint(uint64(h.Ordinal))
	e.Uvarint(h.Answers)
	h.Framing.encode(&e)
	// The condition is true from version 5 on. Version 4 has RetainMs without a flag, and version 3 has none.
	if len(h.Earlier) > 0 || h.Dispatch != nil || h.Origin != nil {
		e.optionalVarint(h.RetainMs)
		e.Uvarint(uint64(len(h.Earlier)))
		for _, held := range h.Earlier {
			e.Uvarint(uint64(held.Epoch))
			e.Text(string(held.Holder))
		}
	} else if h.RetainMs != nil {
		e.Varint(*h.RetainMs)
	}
	// From version 8 on, the version does not show whether there is an origin.
	if ending {
		e.Flag(h.Origin != nil)
	}
	if h.Origin != nil {
		h.Origin.encode(&e)
		e.Flag(h.Dispatch != nil)
	}
	if h.Dispatch != nil {
		encodeDispatch(&e, h.Dispatch)
	}
	if ending {
		encodeEnding(&e, h.Dispatch)
	}
	if job {
		encodeJob(&e, h.Dispatch)
	}
	return e.B
}

// DecodeHead reads what [Run.EncodeHead] returned.
func DecodeHead(b []byte) (Head, error) {
	d := Decoder{encoding.Read(b)}
	v := d.Byte()
	if v < HeadVersion || v > headVersionJob {
		return Head{}, unknownVersion("a run", v, headVersionJob)
	}
	var h Head
	h.ID = event.RunID(d.Text())
	h.Thread = event.ThreadID(d.Text())
	h.Parent = event.RunID(d.Text())
	copy(h.SID[:], d.Take(16))
	h.Strict = d.Flag()
	h.Status = readEnum(&d, Statuses)
	h.Started = d.Flag()
	h.LastSeq = d.Uvarint()
	if n := d.Uvarint(); n <= event.MaxOpenSpans {
		last := uint64(0)
		for range n {
			last += d.Uvarint()
			h.OpenSeqs = append(h.OpenSeqs, last)
		}
	} else {
		d.Fail()
	}
	h.Epoch = event.Epoch(d.Uvarint())
	h.Holder = event.HolderID(d.Text())
	h.LeaseMs = d.Varint()
	h.Lease = readEnum(&d, leaseStates)
	h.TakeoverMs = d.optionalVarint()
	h.WindowMs = d.optionalVarint()
	h.CancelRequested = d.Flag()
	h.CancelWithinMs = d.Varint()
	h.Tail = event.Offset(d.Uvarint())
	h.Chain = d.Uint64()
	h.Bytes = d.Uvarint()
	h.Terminal = event.Offset(d.Uvarint())
	h.StartedAt = event.Time(d.Varint())
	h.UpdatedAt = event.Time(d.Varint())
	h.EndedAt = event.Time(d.Varint())
	h.Used = d.Uvarint()
	copy(h.UsedXor[:], d.Take(16))
	h.Producers = d.Uvarint()
	copy(h.CreateKey[:], d.Take(16))
	h.CreateEpoch = event.Epoch(d.Uvarint())
	if n := d.Uvarint(); n <= MaxAcquisitions {
		for range n {
			var a Acquisition
			copy(a.Key[:], d.Take(16))
			a.Epoch = event.Epoch(d.Uvarint())
			h.Acquired = append(h.Acquired, a)
		}
	} else {
		d.Fail()
	}
	h.MetadataBytes = d.Uvarint()
	h.Ordinal, h.Answers = event.Ordinal(d.Uvarint()), d.Uvarint()
	h.Framing.decode(&d)
	switch v {
	case headVersionRetained:
		ms := d.Varint()
		h.RetainMs = &ms
	case headVersionTaken, headVersionWaiting, headVersionOrigin, headVersionEnding, headVersionJob:
		h.RetainMs = d.optionalVarint()
		n := d.Uvarint()
		// Version 5 is written only for a run with earlier holders.
		if n == 0 && v == headVersionTaken || n > MaxEarlier {
			d.Fail()
			break
		}
		for range n {
			h.Earlier = append(h.Earlier, event.EpochHolder{Epoch: event.Epoch(d.Uvarint()), Holder: event.HolderID(d.Text())})
		}
	}
	// Version 7 always has an origin, and later versions have a flag for it. After an origin, a flag says whether a dispatch follows.
	hasDispatch := v == headVersionWaiting || v >= headVersionEnding
	if v == headVersionOrigin || v >= headVersionEnding && d.Flag() {
		h.Origin = decodeOrigin(&d)
		hasDispatch = d.Flag() || hasDispatch
	}
	if hasDispatch {
		h.Dispatch = decodeDispatch(&d)
	}
	if v >= headVersionEnding {
		decodeEnding(&d, h.Dispatch)
	}
	if v >= headVersionJob {
		decodeJob(&d, h.Dispatch)
	}
	return h, d.done("head")
}

// Run is a run's head with its open spans and its metadata. These two are never changed in place, so copies may share them.
type Run struct {
	Head
	Open     []event.Span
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
func (r *Run) Progress() event.Progress {
	return event.Progress{Started: r.Started, End: r.Status, Spans: r.Open, LastSeq: r.LastSeq}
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
		EarlierHolders: r.Earlier,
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
// has its result flag (Answered); number uvarint; id str; subagent str (Lane).
func encodeSpan(s *event.Span) []byte {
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

func decodeSpan(b []byte) (event.Span, error) {
	d := Decoder{encoding.Read(b)}
	s := event.Span{Kind: event.SpanKind(d.Byte()), Chunked: d.Flag(), Ended: d.Flag(), HasResult: d.Flag(), Seq: d.Uvarint(), ID: d.Text(), Lane: d.Text()}
	return s, d.done("span")
}

// Opened applies the settings of the request that has created or acquired the run through Durable Streams.
func (r *Run) Opened(c *event.OpenRunStream) {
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
