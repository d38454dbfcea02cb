package stored

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/encoding"
	"github.com/runlog/runlog/event/grammar"
)

// This file has the forms of a head from before [command.LevelSafeDefaults]. They are still written for the runs of that time,
// because a head's bytes are a part of the state hash, which a replay of their log must not change.

// The first byte of a stored head is its version. Up to 9, each adds fields to the one before. An "ending" is the part of a
// dispatch about timeouts, stops and deferred children. A "job" is the part that children and retries inherit, such as the
// priority.
const (
	headDeleted = 0 // replaces the head of a deleted run
	HeadVersion = 3 // the oldest version that can be read. A run that needs no later one still gets it

	headVersionRetained = 4 // of a run with a retention of its own, from command.LevelRetention on
	headVersionTaken    = 5 // of a run with earlier holders, from command.LevelAccess on
	headVersionWaiting  = 6 // of a run with a dispatch, from command.LevelClaims on
	headVersionOrigin   = 7 // of a run with an origin, from command.LevelRetries on
	headVersionEnding   = 8 // of a run with an command.Ending, from command.LevelEndings on
	headVersionJob      = 9 // of a run with an event.Job, from command.LevelJobs on

	headVersionTagged = 10 // the last version: see run_head_codec.go
)

// encodeVersioned returns the stored form of a head that is not tagged.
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
func (h *Head) encodeVersioned() []byte {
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
		e.B = appendAcquisition(e.B, h.Acquired[i])
	}
	e.Uvarint(h.MetadataBytes)
	e.Uvarint(uint64(h.Ordinal))
	e.Uvarint(h.Resumes)
	h.Framing.encode(&e)
	// The condition is true from version 5 on. Version 4 has RetainMs without a flag, and version 3 has none.
	if len(h.Earlier) > 0 || h.Dispatch != nil || h.Origin != nil {
		e.optionalVarint(h.RetainMs)
		e.Uvarint(uint64(len(h.Earlier)))
		for _, held := range h.Earlier {
			e.B = appendEpochHolder(e.B, held)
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

// decodeVersionedHead reads what follows the version v of a head that is not tagged.
func decodeVersionedHead(d *Decoder, v byte) (Head, error) {
	if v < HeadVersion || v > headVersionJob {
		return Head{}, unknownVersion("a run", v, headVersionTagged)
	}
	var h Head
	h.ID = event.RunID(d.Text())
	h.Thread = event.ThreadID(d.Text())
	h.Parent = event.RunID(d.Text())
	copy(h.SID[:], d.Take(16))
	h.Strict = d.Flag()
	h.Status = readEnum(d, Statuses)
	h.Started = d.Flag()
	h.LastSeq = d.Uvarint()
	if n := d.Uvarint(); n <= grammar.MaxOpenSpans {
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
	h.Lease = readEnum(d, leaseStates)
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
			h.Acquired = append(h.Acquired, readAcquisition(&d.Reader))
		}
	} else {
		d.Fail()
	}
	h.MetadataBytes = d.Uvarint()
	h.Ordinal, h.Resumes = event.Ordinal(d.Uvarint()), d.Uvarint()
	h.Framing.decode(d)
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
			h.Earlier = append(h.Earlier, readEpochHolder(&d.Reader))
		}
	}
	// Version 7 always has an origin, and later versions have a flag for it. After an origin, a flag says whether a dispatch follows.
	hasDispatch := v == headVersionWaiting || v >= headVersionEnding
	if v == headVersionOrigin || v >= headVersionEnding && d.Flag() {
		h.Origin = decodeOrigin(d)
		hasDispatch = d.Flag() || hasDispatch
	}
	if hasDispatch {
		h.Dispatch = decodeDispatch(d)
	}
	if v >= headVersionEnding {
		decodeEnding(d, h.Dispatch)
	}
	if v >= headVersionJob {
		decodeJob(d, h.Dispatch)
	}
	return h, d.done("head")
}
