package command

import (
	"encoding/binary"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/encoding"
)

// Conditional applies a command only if a condition holds, such as If-Match or an expected tail. If a producer retries an
// append, it gets the usual result for a duplicate.
type Conditional struct {
	If      Condition
	Command Command // not a Conditional
}

// Condition is what a writer expects of a run or of a plain stream. If Run and Stream are both empty, the condition is about
// the schedule that the command names.
type Condition struct {
	Run    event.RunID
	Stream event.StreamName // only without Run
	// Tail is the expected tail, or nil. What does not exist has the tail 0. The refusal is an [event.OffsetConflict].
	Tail *event.Offset
	// Exists requires that the run or stream exists, and that it has one of Versions if there are any.
	Exists   bool
	Versions []StreamVersion
	// Unless is If-None-Match, or nil without that header. Entries from before [LevelLifetimes] lack it.
	Unless *Exclusion
}

// Exclusion has the states in which a run, a stream or a schedule must not be. Without Versions, it must not exist.
type Exclusion struct{ Versions []StreamVersion }

// NeedsSubject reports whether the condition is false for a run or stream that does not exist.
func (c *Condition) NeedsSubject() bool { return c.Exists || c.Tail != nil && *c.Tail > 0 }

// Check returns a refusal if the condition is false for something that exists with this version.
func (c *Condition) Check(v StreamVersion) event.Refusal {
	switch {
	case c.Tail != nil && *c.Tail != v.Tail:
		return &event.OffsetConflict{Expected: *c.Tail, Tail: v.Tail}
	case len(c.Versions) > 0 && !slices.Contains(c.Versions, v):
		return &event.PreconditionFailed{}
	case c.Unless != nil && (len(c.Unless.Versions) == 0 || slices.Contains(c.Unless.Versions, v)):
		return &event.PreconditionFailed{Excluded: true}
	}
	return nil
}

// StreamVersion is a state of a run or stream, as an ETag names it.
type StreamVersion struct {
	Generation Generation // empty for a run
	Tail       event.Offset
	Closed     bool
}

// Kind returns the command's number. With If-None-Match it has another one, because its layout is longer.
func (c *Conditional) Kind() Kind {
	if c.If.Unless != nil {
		return KindExcluding
	}
	return KindConditional
}

// encode writes one of these kinds:
//
//   - Conditional: run; stream; flag [tail uvarint]; must exist flag; count uvarint, and per version: generation, tail
//     uvarint, closed flag; the whole other command, as a str
//   - Excluding, if Unless is set: as Conditional; then the count and the versions of Unless. A count of 0 is If-None-Match: *
func (c *Conditional) encode(dst []byte) []byte {
	dst = encoding.AppendBytes(encoding.AppendBytes(dst, c.If.Run), c.If.Stream)
	dst = encoding.AppendFlag(appendOptional(dst, (*uint64)(c.If.Tail)), c.If.Exists)
	dst = encoding.AppendBytes(appendVersions(dst, c.If.Versions), Encode(nil, c.Command))
	if c.If.Unless != nil {
		dst = appendVersions(dst, c.If.Unless.Versions)
	}
	return dst
}

func appendVersions(dst []byte, versions []StreamVersion) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(versions)))
	for _, v := range versions {
		dst = encoding.AppendFlag(binary.AppendUvarint(encoding.AppendBytes(dst, v.Generation), uint64(v.Tail)), v.Closed)
	}
	return dst
}

func decodeVersions(w *wireDecoder) (versions []StreamVersion) {
	for n := w.Uvarint(); n > 0 && w.Err() == nil; n-- {
		versions = append(versions, StreamVersion{Generation(w.Text()), event.Offset(w.Uvarint()), w.Flag()})
	}
	return versions
}

func decodeExcluding(w *wireDecoder) Command {
	c, ok := decodeConditional(w).(*Conditional)
	if !ok {
		return nil
	}
	c.If.Unless = &Exclusion{decodeVersions(w)}
	return c
}

func decodeConditional(w *wireDecoder) Command {
	c := &Conditional{If: Condition{Run: event.RunID(w.Text()), Stream: event.StreamName(w.Text()), Tail: (*event.Offset)(w.optional()), Exists: w.Flag()}}
	c.If.Versions = decodeVersions(w)
	inner := w.Bytes()
	if len(inner) == 0 || Kind(inner[0]) == KindConditional || Kind(inner[0]) == KindExcluding {
		w.Fail()
		return nil
	}
	var err error
	if c.Command, err = Decode(inner); err != nil {
		w.Fail()
		return nil
	}
	return c
}

// init completes the rows of both conditional kinds. Their functions read the table of kinds, so naming them in the table
// would be an initialization cycle.
func init() {
	conditional, excluding := &kinds[KindConditional], &kinds[KindExcluding]
	conditional.decode, excluding.decode = decodeConditional, decodeExcluding
	conditional.repeatable, excluding.repeatable = isConditionalRepeatable, isExcludingRepeatable
	conditional.finishes, excluding.finishes = addsNoData, addsNoData
	conditional.cost, excluding.cost = innerCost, innerCost
}

// isConditionalRepeatable reports whether the command may be proposed again after an unknown outcome. The first attempt may have
// made the condition false. That does no harm to an append with a producer, because Apply checks no condition for its duplicate.
func isConditionalRepeatable(c Command) bool {
	inner := c.(*Conditional).Command
	return (inner.Kind() == KindAppendStream || inner.Kind() == KindAppendRunStream) && Repeatable(inner)
}

// isExcludingRepeatable is the same with If-None-Match. The first attempt can create the run or stream, so that the retry is
// refused. That misleads no caller: after such a retry, package raftlog reports an unknown outcome instead of the refusal.
func isExcludingRepeatable(c Command) bool { return Repeatable(c.(*Conditional).Command) }

// addsNoData reports whether a node with a full disk would accept the inner command: see [Grows].
func addsNoData(c Command) bool { return !Grows(Encode(nil, c.(*Conditional).Command)) }

// innerCost returns what the inner command adds to the [Cost] of a conditional one.
func innerCost(_ int, decode func() Command) int {
	c, ok := decode().(*Conditional)
	if !ok {
		return 0
	}
	inner := Encode(nil, c.Command)
	// [Cost] has already counted twice the size of the outer command, which contains the inner one.
	return Cost(inner) - 2*len(inner)
}
