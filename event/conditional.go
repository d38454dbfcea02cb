package event

import (
	"encoding/binary"

	"github.com/runlog/runlog/event/encoding"
)

// Conditional applies a command only if a condition holds. A producer's repeated append gets its usual answer.
type Conditional struct {
	If      Condition
	Command Command // not a Conditional
}

// Condition is what a writer expects of a run or of a plain stream.
type Condition struct {
	Run    RunID
	Stream StreamName // only without Run
	// Tail is the expected tail, or nil. What does not exist has the tail 0. The refusal is an [OffsetConflict].
	Tail *Offset
	// Exists requires that the run or stream exists, and that it has one of Versions if there are any.
	Exists   bool
	Versions []StreamVersion
}

// StreamVersion is a state of a run or stream, as an ETag names it.
type StreamVersion struct {
	Generation Generation // empty for a run
	Tail       Offset
	Closed     bool
}

// Kind returns the command's number.
func (*Conditional) Kind() Kind { return KindConditional }

func (c *Conditional) encode(dst []byte) []byte {
	dst = encoding.AppendBytes(encoding.AppendBytes(dst, c.If.Run), c.If.Stream)
	dst = encoding.AppendFlag(appendOptional(dst, (*uint64)(c.If.Tail)), c.If.Exists)
	dst = binary.AppendUvarint(dst, uint64(len(c.If.Versions)))
	for _, v := range c.If.Versions {
		dst = encoding.AppendFlag(binary.AppendUvarint(encoding.AppendBytes(dst, v.Generation), uint64(v.Tail)), v.Closed)
	}
	return encoding.AppendBytes(dst, AppendCommand(nil, c.Command))
}

func decodeConditional(w *wire) Command {
	c := &Conditional{If: Condition{Run: RunID(w.Text()), Stream: StreamName(w.Text()), Tail: (*Offset)(w.optional()), Exists: w.Flag()}}
	for n := w.Uvarint(); n > 0 && w.Err() == nil; n-- {
		c.If.Versions = append(c.If.Versions, StreamVersion{Generation(w.Text()), Offset(w.Uvarint()), w.Flag()})
	}
	inner := w.Bytes()
	if len(inner) == 0 || Kind(inner[0]) == KindConditional {
		w.Fail()
		return nil
	}
	var err error
	if c.Command, err = DecodeCommand(inner); err != nil {
		w.Fail()
		return nil
	}
	return c
}

// These functions use the table of kinds, so its initializer cannot name them.
func init() {
	row := &kinds[KindConditional]
	row.decode = decodeConditional
	row.finishes = func(c Command) bool { return !Grows(AppendCommand(nil, c.(*Conditional).Command)) }
	row.repeatable = func(c Command) bool { // with a producer, the condition does not apply to the repetition
		inner := c.(*Conditional).Command
		return (inner.Kind() == KindAppendStream || inner.Kind() == KindAppendRunStream) && Repeatable(inner)
	}
	row.cost = func(_ int, decode func() Command) int {
		c, ok := decode().(*Conditional)
		if !ok {
			return 0
		}
		inner := AppendCommand(nil, c.Command)
		return Cost(inner) - 2*len(inner)
	}
}

// CodePreconditionFailed is the code of [PreconditionFailed].
const CodePreconditionFailed = "precondition_failed"

// ErrPreconditionFailed is a [PreconditionFailed] for errors.Is.
var ErrPreconditionFailed error = &PreconditionFailed{}

// PreconditionFailed: If-Match does not hold.
type PreconditionFailed struct{}

// Code returns [CodePreconditionFailed].
func (*PreconditionFailed) Code() string { return CodePreconditionFailed }

// Error says what If-Match can name.
func (*PreconditionFailed) Error() string {
	return "If-Match does not name the current ETag, so nothing was written; only streams have an ETag for writes"
}

// Is matches any [PreconditionFailed].
func (e *PreconditionFailed) Is(t error) bool { return sameCode(e, t) }
