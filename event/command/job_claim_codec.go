package command

import (
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/encoding"
)

// This file has the binary encoding of claims and their results, and of the fields with which a new run waits for a claim.
//
// In the decoders, w.Count(n) reads the length of a list whose elements have at least n bytes each. So a damaged length cannot
// cause a huge allocation.

// encode writes: holder; agent; leaseMs varint; takeoverMs varint; maxTakeovers varint; idempotency key; count uvarint; per
// run: run, epoch uvarint, [Pick.Company] uvarint (how many equally suspect runs were on its host when that died).
func (c *ClaimRuns) encode(dst []byte) []byte {
	w := encoding.Writer{B: dst}
	w.Text(string(c.Holder))
	w.Text(string(c.Agent))
	w.Varint(c.LeaseMs)
	w.Varint(c.TakeoverMs)
	w.Varint(int64(c.MaxTakeovers))
	w.Raw(c.Key[:])
	w.Uvarint(uint64(len(c.Picks)))
	for _, p := range c.Picks {
		w.B = appendNameAndEpoch(w.B, p.Run, p.Epoch, uint64(p.Company))
	}
	return w.B
}

func decodeClaimRuns(w *wireDecoder) Command {
	c := &ClaimRuns{Holder: event.HolderID(w.Text()), Agent: event.AgentName(w.Text()), LeaseMs: w.Varint(), TakeoverMs: w.Varint(), MaxTakeovers: int(w.Varint())}
	copy(c.Key[:], w.Take(16))
	c.Picks = make([]Pick, w.Count(3))
	for i := range c.Picks {
		c.Picks[i] = Pick{Run: event.RunID(w.Text()), Epoch: event.Epoch(w.Uvarint()), Company: int(w.Uvarint())}
	}
	return c
}

// encode writes: holder; agent; leaseMs varint; takeoverMs varint; idempotency key; count uvarint; per run: run, position
// of its creation in the entry uvarint.
func (c *ClaimNewRuns) encode(dst []byte) []byte {
	w := encoding.Writer{B: dst}
	w.Text(string(c.Holder))
	w.Text(string(c.Agent))
	w.Varint(c.LeaseMs)
	w.Varint(c.TakeoverMs)
	w.Raw(c.Key[:])
	w.Uvarint(uint64(len(c.Runs)))
	for _, r := range c.Runs {
		w.Text(string(r.Run))
		w.Uvarint(uint64(r.Position))
	}
	return w.B
}

func decodeClaimNewRuns(w *wireDecoder) Command {
	c := &ClaimNewRuns{Holder: event.HolderID(w.Text()), Agent: event.AgentName(w.Text()), LeaseMs: w.Varint(), TakeoverMs: w.Varint()}
	copy(c.Key[:], w.Take(16))
	c.Runs = make([]NewRun, w.Count(2))
	for i := range c.Runs {
		c.Runs[i] = NewRun{Run: event.RunID(w.Text()), Position: int(w.Uvarint())}
	}
	return c
}

func (c StartRun) encode(dst []byte) []byte { return encoding.AppendBytes(dst, c.Run) }
func decodeStartRun(w *wireDecoder) Command { return StartRun{Run: event.RunID(w.Text())} }

// decodeAcquireNamedLease reads an [AcquireLease] that is followed by the name of an agent.
func decodeAcquireNamedLease(w *wireDecoder) Command {
	c := decodeAcquireLease(w).(AcquireLease)
	c.Agent = event.AgentName(w.Text())
	return c
}

// appendClaimed appends the result of a claim, without the fields of [appendOrigins].
func appendClaimed(dst []byte, c *ClaimResult) []byte {
	w := encoding.Writer{B: dst}
	w.Uvarint(uint64(len(c.Runs)))
	for _, r := range c.Runs {
		w.Text(string(r.RunID))
		w.Text(string(r.ThreadID))
		w.Text(string(r.Agent))
		w.Uvarint(uint64(r.Epoch))
		w.Uvarint(uint64(r.Tail))
		w.Varint(r.TakeoverMs)
		w.Varint(int64(r.Takeovers))
		w.Text(string(r.CallerRunID))
		w.Text(r.Limit.Key)
		w.Varint(int64(r.Limit.Max))
	}
	w.Varint(int64(c.Now))
	return w.B
}

func (w *wireDecoder) claimed() *ClaimResult {
	runs := make([]Claimed, w.Count(10))
	for i := range runs {
		runs[i] = Claimed{
			RunID: event.RunID(w.Text()), ThreadID: event.ThreadID(w.Text()), Agent: event.AgentName(w.Text()),
			Epoch: event.Epoch(w.Uvarint()), Tail: event.Offset(w.Uvarint()), TakeoverMs: w.Varint(), Takeovers: int(w.Varint()),
			CallerRunID: event.RunID(w.Text()), Limit: event.Limit{Key: w.Text(), Max: int(w.Varint())},
		}
	}
	return &ClaimResult{runs, event.Time(w.Varint())}
}

func (c *ClaimResult) hasOrigins() bool {
	return slices.ContainsFunc(c.Runs, func(r Claimed) bool { return r.RetryOf != "" || r.CreatedBy.Key != "" })
}

// appendOrigins appends, for each claimed run, which run it retries and who has created it.
func appendOrigins(dst []byte, c *ClaimResult) []byte {
	w := encoding.Writer{B: dst}
	for _, r := range c.Runs {
		for _, text := range []string{string(r.RetryOf), string(r.FirstRunID), string(r.CreatedBy.Key), r.CreatedBy.Sub} {
			w.Text(text)
		}
	}
	return w.B
}

// origins reads the fields of [appendOrigins] into the runs of c, and returns c.
func (w *wireDecoder) origins(c *ClaimResult) *ClaimResult {
	for i := range c.Runs {
		r := &c.Runs[i]
		r.RetryOf, r.FirstRunID, r.CreatedBy = event.RunID(w.Text()), event.RunID(w.Text()), event.Creator{Key: event.KeyID(w.Text()), Sub: w.Text()}
	}
	return c
}

// decodeAcquireAnyLease reads an [AcquireLease] of a host that supports retries, and so may get any run. The flag has no bytes of
// its own: the command's kind implies it.
func decodeAcquireAnyLease(w *wireDecoder) Command {
	c := decodeAcquireNamedLease(w).(AcquireLease)
	c.KnowsRetries = true
	return c
}
