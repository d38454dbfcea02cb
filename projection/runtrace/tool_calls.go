package runtrace

import (
	"cmp"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
)

// calls has the tool calls that a run has made, or to which it has given a result. A call adds its name and its arguments to the
// span of its step. A call without a step gets a span of its own.
type calls struct {
	all   []*call // in the order of their first mention
	named map[string]*call
	chunk string // the id of the last TOOL_CALL_CHUNK that had one
}

type call struct {
	id, name   string
	start, end event.Time
	hasStep    bool // a step runs the call; steps.go sets it
	failed     bool
	arguments  joinedDeltas
	result     []byte // JSON
}

// byID returns the call with an id, and adds it if it is new. To bound the memory, it stores at most twice as many calls as
// a run can have spans. A further call is returned, but not stored.
func (cs *calls) byID(id string) *call {
	c := cs.named[id]
	if c == nil {
		c = &call{id: id}
		if cs.named == nil {
			cs.named = map[string]*call{}
		}
		if len(cs.all) < 2*maxSpans {
			cs.all, cs.named[id] = append(cs.all, c), c
		}
	}
	return c
}

// idIn returns the id of the call to which an event belongs. A TOOL_CALL_CHUNK without an id continues the call of the
// previous chunk.
func (cs *calls) idIn(raw []byte, kind string) string {
	id := textIn(raw, "toolCallId")
	if kind == "TOOL_CALL_CHUNK" {
		cs.chunk = cmp.Or(id, cs.chunk)
		return cs.chunk
	}
	return id
}

// addCallEvent reads an event of a tool call. The call's span begins at its last event before the result, when the arguments are
// complete.
//
// b.texts collects the content that spans show, such as arguments and results. It is nil if spans show no content. Its methods
// then do nothing.
func (b *Builder) addCallEvent(r event.Record, kind string) {
	c := b.calls.byID(b.calls.idIn(r.Raw, kind))
	if kind != "TOOL_CALL_RESULT" {
		c.start = r.Time
		b.describeFrom(c, r.Raw, kind)
		if kind == "TOOL_CALL_END" && !isWithdrawal(r.Raw) {
			b.texts.recordCall(c) // the call becomes part of the output of the next step that ends
		}
		return
	}
	metadata := scan.Field(r.Raw, "metadata")
	// The metadata of a result has the flag "failed" or "interrupted" if the tool did not succeed.
	c.end, c.failed = r.Time, string(scan.Field(metadata, "failed")) == "true" || isInterruption(metadata)
	if b.texts != nil {
		c.result = scan.Field(r.Raw, "content")
	}
}

// describeFrom takes the name and the arguments of a call from one of its events.
func (b *Builder) describeFrom(c *call, raw []byte, kind string) {
	if kind == "TOOL_CALL_START" {
		c.arguments = nil // a new host can use the id of a withdrawn call
	}
	if kind != "TOOL_CALL_ARGS" {
		c.name = cmp.Or(textIn(raw, "toolCallName"), c.name)
	}
	b.texts.join(&c.arguments, raw)
}

// LacksCalls reports whether the run has run tools for the calls of another run, as after an approval. Such a call has neither a
// start nor a name in this run.
func (b *Builder) LacksCalls() bool {
	for _, c := range b.calls.all {
		if c.start == 0 && c.name == "" {
			return true
		}
	}
	return false
}

// AddEarlier reads a record of the run that this one resumes or retries, for the names and arguments of such calls.
func (b *Builder) AddEarlier(r event.Record) {
	switch kind := textIn(r.Raw, "type"); kind {
	case "TOOL_CALL_START", "TOOL_CALL_CHUNK", "TOOL_CALL_ARGS":
		if c := b.calls.named[b.calls.idIn(r.Raw, kind)]; c != nil && c.start == 0 {
			b.describeFrom(c, r.Raw, kind)
		}
	}
}

// appendCalls adds a span for each call that has got a result without a step, as long as the run may have more spans.
func (b *Builder) appendCalls(spans []Span) []Span {
	for _, c := range b.calls.all {
		if c.hasStep || c.end == 0 || !b.reserveSpan() {
			continue
		}
		s := Span{ID: b.partID("call " + c.id), Parent: b.id, Start: cmp.Or(c.start, c.end), End: c.end}
		s.set("runlog.kind", "tool")
		b.describeCall(&s, c, true)
		if c.failed {
			s.fail("tool_error")
		}
		spans = append(spans, s)
	}
	return spans
}

func (b *Builder) describeCall(s *Span, c *call, withResult bool) {
	s.operation("execute_tool", c.name)
	s.set("gen_ai.tool.name", c.name)
	s.set("gen_ai.tool.call.id", c.id)
	b.texts.set(s, "gen_ai.tool.call.arguments", c.arguments.String())
	if withResult {
		b.texts.set(s, "gen_ai.tool.call.result", cmp.Or(textOf(c.result), string(c.result)))
	}
}

// isWithdrawal reports whether an END event removes its call from the transcript, instead of completing it.
func isWithdrawal(raw []byte) bool {
	return string(scan.Field(scan.Field(raw, "metadata"), event.WithdrawnKey)) == "true"
}
