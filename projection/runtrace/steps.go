package runtrace

import (
	"cmp"
	"strings"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/childrun"
	"github.com/runlog/runlog/event/scan"
	"github.com/runlog/runlog/internal/traceparent"
)

// This file turns step records into spans: one for each attempt, and one around the attempts of a step that has several. [CallSpans]
// finds the span below which a child run belongs.
//
// A step's name is a path, such as "plan#1/tool:CALL#1". Its last part, without the number, is the label. A record with "begin"
// starts an attempt, and one with "step", "retry" or "cancelled" ends it.
//
// In the [Builder], b.id is the span of the whole run, and b.hosts has one entry for each epoch. b.texts collects what
// spans show as content. It is nil if they show none, and its methods then do nothing.

// steps has what the step records say.
type steps struct {
	all   []*step // in the order of their first start
	named map[string]*step
}

type step struct {
	name, label string
	callID      string // of a tool
	attempts    []*attempt
}

// attempt is one execution of a step. Its output and instructions are kept only if the trace is to include texts.
type attempt struct {
	id, parent   traceparent.SpanID
	host         hostEpoch
	number       int // in its epoch
	start, end   event.Time
	isTimedWait  bool     // it began as a wait with a time
	outcome      []byte   // the content of the record that has ended it, or nil
	output       []part   // the messages and calls that it has written
	instructions string   // the instructions of a model
	usage        [][]byte // the entries of its model calls
}

// addStepRecord reads a step record. content is its field "event".
func (b *Builder) addStepRecord(r event.Record, content []byte) {
	var begun, ended string
	fields := scan.Fields(content)
	for name, value, ok := fields.Next(); ok; name, value, ok = fields.Next() {
		switch string(name) {
		case "begin":
			begun = textOf(value)
		case "step", "retry", "cancelled":
			ended = textOf(value)
		// The record has the instructions that a model got. Its value names the step of that model call.
		case "told":
			if instructions, s := b.texts.instructionsIn(content), b.steps.named[textOf(value)]; s != nil {
				s.newest().instructions = instructions
			}
		// The record of a model call names its step.
		case "in":
			if s := b.steps.named[textOf(value)]; s != nil {
				s.newest().addUsage(scan.Field(content, "usage"))
			}
		// The first "begin" of a host names that host.
		case "host":
			b.hosts.current().holder = event.HolderID(textOf(value))
		case "released":
			b.hosts.current().released = r.Time
		// The agent itself has thrown an exception.
		case "failure":
			b.failure = cmp.Or(textIn(value, "code"), textIn(value, "name"))
			b.texts.recordFailure(textIn(value, "message"))
		}
	}
	switch {
	case ended != "":
		b.endAttempt(r, ended, content)
	case begun != "":
		// For a top-level step, "ms" says how long the host has been running the agent. So the host began that much earlier.
		if t := b.hosts.current(); !strings.Contains(begun, "/") {
			t.began = max(min(t.began, r.Time-event.Time(numberOf(scan.Field(content, "ms")))), b.run.StartedAt)
		}
		if a := b.beginAttempt(r, begun); a != nil {
			a.isTimedWait = scan.Field(content, "until") != nil
		}
	}
}

// unescaper decodes the label in a step's name.
var unescaper = strings.NewReplacer("%25", "%", "%2F", "/", "%23", "#")

// labelOf returns the name that the agent has given to a step. runlog's packages begin the names of their own steps with "%". For
// these the result is empty, except for a summary, which calls a model. "%2" begins an escape in a name of the agent.
func labelOf(name string) string {
	label, _, _ := strings.Cut(name[strings.LastIndexByte(name, '/')+1:], "#")
	if strings.HasPrefix(label, "%") && !strings.HasPrefix(label, "%2") && label != "%summary" {
		return ""
	}
	return unescaper.Replace(label)
}

// beginAttempt returns nil for an attempt that gets no span.
func (b *Builder) beginAttempt(r event.Record, name string) *attempt {
	label := labelOf(name)
	if label == "" || !b.reserveSpan() {
		return nil
	}
	outer, s := b.steps.around(name), b.steps.named[name]
	if s == nil {
		s = &step{name: name, label: label}
		// The step of a tool has the label "tool:ID" or "execute:ID". If one is inside the other, only the outer one stands for the call.
		if kind, id, _ := strings.Cut(label, ":"); id != "" && (kind == "tool" || kind == "execute") {
			s.label = kind
			if outer == nil || outer.callID != id {
				s.callID, b.calls.byID(id).hasStep = id, true
			}
		}
		if b.steps.named == nil {
			b.steps.named = map[string]*step{}
		}
		b.steps.all, b.steps.named[name] = append(b.steps.all, s), s
	}
	a := &attempt{parent: b.id, host: *b.hosts.current(), number: 1, start: r.Time}
	if outer != nil {
		a.parent = outer.newest().id
	}
	if len(s.attempts) > 0 && s.newest().host.epoch == a.host.epoch {
		a.number = s.newest().number + 1
	}
	a.id = traceparent.OfAttempt(string(b.run.RunID), uint64(r.Epoch), name, a.number)
	s.attempts = append(s.attempts, a)
	return a
}

// maxAttemptUsage limits the entries of usage that an attempt keeps.
const maxAttemptUsage = 10_000

func (a *attempt) addUsage(list []byte) {
	if len(a.usage) < maxAttemptUsage {
		a.usage = append(a.usage, elements(list)...)
	}
}

func (s *step) newest() *attempt { return s.attempts[len(s.attempts)-1] }

// around returns the nearest step with a span that has this one inside it, or nil.
func (all *steps) around(name string) (outer *step) {
	for outer == nil && strings.Contains(name, "/") {
		name = name[:strings.LastIndexByte(name, '/')]
		outer = all.named[name]
	}
	return outer
}

func (b *Builder) endAttempt(r event.Record, name string, content []byte) {
	var a *attempt
	if s := b.steps.named[name]; s != nil {
		a = s.newest()
	} else if b.room > 0 { // the limit of spans is not reached
		a = b.beginAttempt(r, name) // the step has no "begin" here: it has begun in the run that this one retries
	}
	if a == nil || a.outcome != nil {
		return
	}
	// popOutput returns the messages and calls since the last end of a step. They count as this attempt's output.
	a.outcome, a.end, a.output = content, r.Time, b.texts.popOutput()
	a.addUsage(scan.Field(content, "usage")) // from a host up to level 18
	// The start record of a quick step is stored together with its result.
	a.start = min(a.start, r.Time-event.Time(numberOf(scan.Field(content, "tookMs"))))
}

// appendSteps appends the spans of all steps.
func (b *Builder) appendSteps(spans []Span) []Span {
	for _, s := range b.steps.all {
		first := len(spans)
		for n := range s.attempts {
			spans = append(spans, b.attemptSpan(s, n))
		}
		// Several attempts get one span around them, but only if they have the same parent. They do not if the enclosing step has
		// run again. Each attempt then stays below the attempt that has called it.
		attempts := spans[first:]
		if last := attempts[len(attempts)-1]; len(attempts) > 1 && last.Parent == attempts[0].Parent {
			whole := Span{ID: b.partID("step " + s.name), Parent: last.Parent, Name: "attempts of " + last.Name, Start: attempts[0].Start, End: last.End, Failed: last.Failed}
			whole.set("runlog.kind", "attempts")
			whole.set("runlog.step", s.name)
			for i := range attempts {
				attempts[i].Parent = whole.ID
			}
			spans = append(spans, whole)
		}
	}
	return spans
}

// attemptSpan returns the span of the step's attempt with index n.
func (b *Builder) attemptSpan(st *step, n int) Span {
	a := st.attempts[n]
	s := Span{ID: a.id, Parent: a.parent, Name: cut(st.label, maxNameBytes), Start: a.start, End: a.end}
	model, kind := s.setUsage(a.usage), "step"
	switch {
	case st.callID != "":
		kind = "tool"
		b.describeCall(&s, b.calls.byID(st.callID), n == len(st.attempts)-1)
	// Only a step that runs a function stores "tookMs". So an outcome without it is that of a wait, unless it was interrupted.
	case a.isTimedWait || a.outcome != nil && scan.Field(a.outcome, "tookMs") == nil && !isInterruption(a.outcome):
		kind = "wait" // for a time, a message or a child
	case len(a.usage) > 0 || st.label == "model" || strings.HasPrefix(st.label, "model:"):
		kind, s.Remote = "model", true
		s.operation("chat", model)
		b.texts.setInstructions(&s, a.instructions)
		b.texts.setOutput(&s, a.output)
	}
	// Tools and models with an output have their texts already. Any other step shows its value.
	if st.callID == "" && len(a.output) == 0 {
		b.texts.set(&s, "runlog.result", string(scan.Field(a.outcome, "value")))
	}
	s.set("runlog.kind", kind)
	s.set("runlog.step", st.name)
	s.count("runlog.attempt", int64(n+1))
	s.count("runlog.epoch", int64(a.host.epoch))
	s.set("runlog.host", b.holderOf(a.host))
	s.set("runlog.status", b.setOutcome(&s, st, n))
	return s
}

func isInterruption(outcome []byte) bool {
	return string(scan.Field(outcome, "interrupted")) == "true"
}

// setOutcome gives the span of an attempt its end and its error, and returns its status.
func (b *Builder) setOutcome(s *Span, st *step, n int) string {
	a := st.attempts[n]
	code, cause := textIn(a.outcome, "code"), scan.Field(a.outcome, "cause")
	switch failure := scan.Field(a.outcome, "error"); {
	case a.outcome == nil:
		return b.setOpenOutcome(s, st, n)
	case isInterruption(a.outcome):
		s.fail(cmp.Or(code, "interrupted"))
		return "interrupted"
	case failure != nil:
		// "_OTHER" is OpenTelemetry's value for an error of unknown type.
		s.fail(cmp.Or(code, textIn(cause, "code"), textIn(cause, "name"), "_OTHER"))
		b.texts.setErrorMessage(s, textOf(failure))
		return "failed"
	case scan.Field(a.outcome, "cancelled") != nil:
		return "cancelled"
	}
	return "finished"
}

// setOpenOutcome is setOutcome for an attempt that no record has ended. It ends when its host leaves, or at the next attempt.
func (b *Builder) setOpenOutcome(s *Span, st *step, n int) string {
	a, isLast := st.attempts[n], n == len(st.attempts)-1
	end, released := b.hosts.endOf(a.host.epoch, b.end())
	s.End = end
	if !isLast {
		s.End = min(end, st.attempts[n+1].start)
	}
	switch {
	// A wait for a time goes on without a host, so it has lasted until the end of the run.
	case a.isTimedWait && isLast:
		s.End = b.end()
		return "cancelled"
	// The host has released the run on purpose.
	case released:
		return "released"
	case isLast && a.host.epoch == b.run.Epoch && b.run.Status != event.StatusLost:
		return "cancelled" // the run has ended without it
	}
	// The host was lost during the attempt.
	s.fail("cut_off")
	return "cutOff"
}

// CallSpans finds the steps of a run that can have called children. The zero value has no records.
type CallSpans struct {
	spans map[childrun.CallID]traceparent.SpanID
}

// Add reads the next step record of a run.
func (c *CallSpans) Add(run event.Run, r event.Record) {
	name := textIn(scan.Field(r.Raw, "event"), "begin")
	if labelOf(name) == "" || len(c.spans) == maxSpans {
		return
	}
	if c.spans == nil {
		c.spans = map[childrun.CallID]traceparent.SpanID{}
	}
	// A child's call id is a hash of the step's key. The key comes from the first run, so that it stays the same in a retry.
	call := childrun.CallOf(event.StepKey(cmp.Or(run.FirstRunID, run.RunID), name))
	if _, known := c.spans[call]; !known {
		c.spans[call] = traceparent.OfAttempt(string(run.RunID), uint64(r.Epoch), name, 1)
	}
}

// Of returns the span of the step that has made a call.
func (c *CallSpans) Of(call childrun.CallID) (span traceparent.SpanID, ok bool) {
	span, ok = c.spans[call]
	return span, ok
}
