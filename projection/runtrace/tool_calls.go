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
	hasStep    bool
	failed     bool
	arguments  joinedDeltas
	result     []byte // JSON
}

// byID returns the call with an id, and adds it if it is new. Above the limit, a new call is not stored.
func (all *calls) byID(id string) *call {
	c := all.named[id]
	if c == nil {
		c = &call{id: id}
		if all.named == nil {
			all.named = map[string]*call{}
		}
		if len(all.all) < 2*maxSpans {
			all.all, all.named[id] = append(all.all, c), c
		}
	}
	return c
}

// idIn returns the id of the call to which an event belongs.
func (all *calls) idIn(raw []byte, kind string) string {
	id := textIn(raw, "toolCallId")
	if kind == "TOOL_CALL_CHUNK" {
		all.chunk = cmp.Or(id, all.chunk)
		return all.chunk
	}
	return id
}

// addCallEvent reads an event of a tool call. The call's span begins at its last event before the result, when the arguments are
// complete.
func (b *Builder) addCallEvent(r event.Record, kind string) {
	c := b.calls.byID(b.calls.idIn(r.Raw, kind))
	if kind != "TOOL_CALL_RESULT" {
		c.start = r.Time
		b.describeFrom(c, r.Raw, kind)
		if kind == "TOOL_CALL_END" && !isWithdrawal(r.Raw) {
			b.texts.recordCall(c)
		}
		return
	}
	metadata := scan.Member(r.Raw, "metadata")
	c.end, c.failed = r.Time, string(scan.Member(metadata, "failed")) == "true" || isInterruption(metadata)
	if b.texts != nil {
		c.result = scan.Member(r.Raw, "content")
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

// appendCalls adds the calls that have got a result without a step.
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

func isWithdrawal(raw []byte) bool {
	return string(scan.Member(scan.Member(raw, "metadata"), event.WithdrawnKey)) == "true"
}
