package grammar

import (
	"crypto/sha256"
	"slices"

	"github.com/runlog/runlog/event"
)

// A span is something with a start and an end in a run, such as a message or a tool call. [Progress] tracks the open spans
// of a run. The grammar checks events against them, and the cluster closes them when it ends the run.

// SpanKind is the kind of a span. The numbers are persisted and must stay stable.
type SpanKind uint8

// The kinds of spans.
const (
	SpanText             SpanKind = 1 // TEXT_MESSAGE_*
	SpanReasoningMessage SpanKind = 2 // REASONING_MESSAGE_*
	SpanReasoning        SpanKind = 3 // REASONING_START … REASONING_END
	SpanToolCall         SpanKind = 4 // TOOL_CALL_*
	SpanStep             SpanKind = 5 // STEP_*
	SpanSubagent         SpanKind = 6 // SUBAGENT_*
	spanResult           SpanKind = 7 // a call's result; used only for IDHash
)

// Span is something that a run started and that needs another event: an END or, for a tool call that has ended, its
// result.
type Span struct {
	Kind SpanKind
	ID   string
	Lane string // the subagent that opened it; empty: the run's own agent
	// Chunked says that the span consists of *_CHUNK events: it is a "chunk stream". It has no END, so other events end it, such
	// as the next chunk stream of the same agent.
	Chunked bool
	// Ended says that a tool call has its END. The span stays in the list until the call has its result.
	Ended bool
	// HasResult says that a tool call has its result, but not yet its END.
	HasResult bool
	// Seq is the number of the span in its run, in order of starting, from 1.
	Seq uint64
}

// Limits for what a run can have open at the same time. So the events with which the cluster closes it stay much
// smaller than an entry.
const (
	MaxOpenSpans   = 1024
	maxOpenIDBytes = 64 << 10
)

// Progress is the state of a run's grammar. The zero value is a run without events.
//
// Copies of a Progress can share Spans, so Spans is never changed in place.
type Progress struct {
	Started bool
	// End is the status with which the run ended. It is StatusRunning or empty while the run is open.
	End   event.Status
	Spans []Span // in order of starting
	// LastSeq is the Seq of the span that was started last.
	LastSeq uint64
}

// Ended reports whether the run has a terminal event.
func (p *Progress) Ended() bool { return p.End != "" && p.End != event.StatusRunning }

// Open lists the messages and tool calls that have started and not ended.
func (p *Progress) Open() event.Open {
	o := event.Open{Messages: []string{}, ToolCalls: []string{}}
	for _, s := range p.Spans {
		switch {
		case s.Kind == SpanText || s.Kind == SpanReasoningMessage:
			o.Messages = append(o.Messages, s.ID)
		case s.Kind == SpanToolCall && !s.Ended:
			o.ToolCalls = append(o.ToolCalls, s.ID)
		}
	}
	return o
}

// IDHash identifies an id that a run has used, for one kind of span. It is the first 16 bytes of a SHA-256, so nobody
// can choose two ids with the same hash and block an id with another one.
type IDHash [16]byte

// hashID returns the hash of an id used as kind.
func hashID(kind SpanKind, id string) IDHash {
	var buf [128]byte
	h := sha256.Sum256(append(append(buf[:0], byte(kind)), id...))
	return IDHash(h[:16])
}

func (p *Progress) find(kind SpanKind, id string) int {
	for i, v := range slices.Backward(p.Spans) {
		if v.Kind == kind && v.ID == id {
			return i
		}
	}
	return -1
}

// chunk returns the index of the open chunk stream of an agent or subagent, or -1.
func (p *Progress) chunk(lane string) int {
	for i := range p.Spans {
		if s := &p.Spans[i]; s.Chunked && !s.Ended && s.Lane == lane {
			return i
		}
	}
	return -1
}

func (p *Progress) openBytes() int {
	n := 0
	for i := range p.Spans {
		n += len(p.Spans[i].ID) + len(p.Spans[i].Lane)
	}
	return n
}

func (p *Progress) add(s Span) {
	p.LastSeq++
	s.Seq = p.LastSeq
	p.Spans = append(p.Spans[:len(p.Spans):len(p.Spans)], s)
}

func (p *Progress) remove(i int) {
	next := make([]Span, 0, len(p.Spans)-1)
	p.Spans = append(append(next, p.Spans[:i]...), p.Spans[i+1:]...)
}

// end closes span i. A tool call without a result stays in the list until the result comes. Other spans are removed.
func (p *Progress) end(i int) {
	if s := &p.Spans[i]; s.Kind != SpanToolCall || s.HasResult {
		p.remove(i)
		return
	}
	p.change(i, func(s *Span) { s.Ended = true })
}

// recordResult records the result of call i. If the call has ended, it is removed. If not, it waits for its END.
func (p *Progress) recordResult(i int) {
	if p.Spans[i].Ended {
		p.remove(i)
		return
	}
	p.change(i, func(s *Span) { s.HasResult = true })
}

func (p *Progress) change(i int, f func(*Span)) {
	next := append([]Span(nil), p.Spans...)
	f(&next[i])
	p.Spans = next
}
