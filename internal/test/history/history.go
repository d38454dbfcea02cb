package history

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/runlog/runlog/event"
)

// History is everything that is known about one run. All times come from one monotonic clock, that of the
// clients.
type History struct {
	Run event.RunID
	// Lease is the duration of the run's leases. 0 means that the run has none.
	Lease    time.Duration
	Ops      []Op
	Sessions []Session
	// Replicas has the run as each node had it at the end, when no operation was in progress.
	Replicas []Replica
}

// Kind is the kind of an operation.
type Kind string

// The operations.
const (
	Append  Kind = "append"
	Acquire Kind = "acquire"
	Renew   Kind = "renew"
	Read    Kind = "read" // linearizable, of the whole run
)

// Outcome is what a client knows about its operation at the end.
type Outcome string

// The outcomes. Only with Unknown it is open whether anything was written.
const (
	Done    Outcome = "done"
	Refused Outcome = "refused"
	Unknown Outcome = "unknown"
)

// Op is one operation as its client saw it, including all attempts. A client has only one operation at a time.
type Op struct {
	Client  int
	Kind    Kind
	Outcome Outcome
	// Call is when the operation started. Return is when the client got the response or gave up.
	Call, Return time.Duration

	// Epoch is the epoch of an append or renewal (nil: none), or the epoch that an acquisition got.
	Epoch *event.Epoch
	// Expect is the expected offset of an append. nil means any.
	Expect *event.Offset
	// Events are the exact events of an append. All events of a run are different.
	Events []string

	// First is the offset of an append's first event.
	First event.Offset
	// Tail is the run's tail after an append, at the response to an acquisition, or at a read.
	Tail event.Offset
	// Chain is the [Chain] of the events that a read returned. Ended says whether the run had ended.
	Chain uint64
	Ended bool
	// Refusal is the reason for Refused. nil means that no node accepted the request, and nothing was written.
	Refusal event.Refusal
}

// String returns the operation in one line.
func (o Op) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "client %d, %v to %v: %s", o.Client, o.Call.Round(time.Millisecond), o.Return.Round(time.Millisecond), o.Kind)
	if o.Epoch != nil {
		fmt.Fprintf(&b, " at epoch %d", *o.Epoch)
	}
	if o.Expect != nil {
		fmt.Fprintf(&b, " expecting %d", *o.Expect)
	}
	if len(o.Events) > 0 {
		fmt.Fprintf(&b, " of %s", strings.Join(o.Events, " "))
	}
	fmt.Fprintf(&b, ": %s", o.Outcome)
	switch {
	case o.Refusal != nil:
		fmt.Fprintf(&b, ", %v", o.Refusal)
	case o.Outcome == Done && o.Kind == Append:
		fmt.Fprintf(&b, ", offset %d", o.First)
	case o.Outcome == Done && o.Kind != Renew:
		fmt.Fprintf(&b, ", tail %d", o.Tail)
	}
	return b.String()
}

// Tell writes the history for people: first the operations in the order of their calls, then the log.
func (h *History) Tell(w io.Writer) error {
	ops := slices.Clone(h.Ops)
	slices.SortStableFunc(ops, func(a, b Op) int { return cmp.Compare(a.Call, b.Call) })
	for _, o := range ops {
		if _, err := fmt.Fprintln(w, o); err != nil {
			return err
		}
	}
	for _, r := range h.Longest() {
		if _, err := fmt.Fprintf(w, "%d at epoch %d, log time %d: %s\n", r.Offset, r.Epoch, r.Time, r.Raw); err != nil {
			return err
		}
	}
	return nil
}

// Session is one connection of a reader, with everything that the server sent on it.
type Session struct {
	Reader string
	From   event.Offset // the first requested offset
	Seen   []Seen
	// Over means that the server ended the stream cleanly, which it may do only after the terminal event.
	Over bool
}

// Seen is one event that a reader got.
type Seen struct {
	Offset event.Offset
	Raw    string
	At     time.Duration
}

// Replica is the run on one node.
type Replica struct {
	Node    string
	Records []event.Record
}

// Chain returns the hash of a log after adding an event. before is the hash without this event, 0 for an empty
// log.
func Chain(before uint64, raw []byte) uint64 {
	var d xxhash.Digest
	d.Reset()
	_, _ = d.Write(binary.BigEndian.AppendUint64(nil, before))
	_, _ = d.Write(raw)
	return d.Sum64()
}

// Longest returns the longest log of all replicas. They are equal unless nodes diverged.
func (h *History) Longest() []event.Record {
	var log []event.Record
	for _, r := range h.Replicas {
		if len(r.Records) > len(log) {
			log = r.Records
		}
	}
	return log
}
