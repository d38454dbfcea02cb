package runtrace

import (
	"bytes"
	"cmp"
	"strconv"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
	"github.com/runlog/runlog/internal/traceparent"
	"github.com/runlog/runlog/projection"
	"github.com/runlog/runlog/projection/spending"
)

// The limits of one run: for its spans, and for the span events about its hosts. The run's span counts what was omitted.
const (
	maxSpans  = 10_000
	maxEvents = 128
)

// Builder collects the records of one ended run, and computes its OpenTelemetry spans. The fields hosts, steps and calls collect
// the run's epochs, its step records and its tool calls. spent adds up the tokens in the step records.
type Builder struct {
	run              event.Run
	id               traceparent.SpanID
	texts            *spanTexts // nil: spans have none
	resumedInterrupt string     // the id of the first interrupt that the run resumes
	ledger           spending.Ledger
	hosts            hosts
	steps            steps
	calls            calls
	aguiSteps        []Span         // from STEP_STARTED to STEP_FINISHED
	openAGUISteps    map[string]int // indexes in aguiSteps, by subagent and name
	room             int            // for further spans
	omitted          int64
	failure          string // the name of the agent's exception
	terminal         []byte // the terminal event
}

// New returns a builder for a run. withTexts adds messages, arguments, results and the texts of errors.
func New(run event.Run, withTexts bool) *Builder {
	b := &Builder{run: run, id: traceparent.OfRun(string(run.RunID)), room: maxSpans}
	if withTexts {
		b.texts = newTexts()
	}
	return b
}

// Add reads the next record, with the content of step records. The bytes must not change until [Builder.Spans] has returned.
func (b *Builder) Add(r event.Record) {
	b.hosts.add(r)
	if b.run.TerminalOffset != nil && r.Offset == *b.run.TerminalOffset {
		b.terminal = r.Raw
	}
	if b.texts == nil && bytes.HasPrefix(r.Raw, []byte(`{"type":"TEXT_MESSAGE_CONTENT"`)) { // most events
		return
	}
	kind := textIn(r.Raw, "type")
	switch kind {
	case "RUN_STARTED":
		// Epoch 0 means that no host had the run when it was created.
		b.hosts.queued = r.Epoch == 0
		if resume := elements(scan.Field(scan.Field(r.Raw, "input"), "resume")); len(resume) > 0 {
			b.resumedInterrupt = textIn(resume[0], "interruptId")
		}
	case "RAW":
		if event.IsStepRecord(r.Raw) {
			b.ledger.AddStepRecord(r)
			b.addStepRecord(r, scan.Field(r.Raw, "event"))
		}
	case "CUSTOM":
		// With this event, a host releases the run to let it wait.
		if textIn(r.Raw, "name") == event.WaitingEventName {
			b.hosts.current().released = r.Time
		}
	case "STEP_STARTED", "STEP_FINISHED":
		b.addAGUIStep(r, kind == "STEP_STARTED")
	case "TOOL_CALL_START", "TOOL_CALL_CHUNK", "TOOL_CALL_ARGS", "TOOL_CALL_END", "TOOL_CALL_RESULT":
		b.addCallEvent(r, kind)
	}
	b.texts.add(r.Raw, kind)
}

// ResumedInterrupt returns the id of the first interrupt on which the run's input has a decision, or "".
func (b *Builder) ResumedInterrupt() string { return b.resumedInterrupt }

// reserveSpan reports whether the run may have one more span, and counts it.
func (b *Builder) reserveSpan() bool {
	if b.room == 0 {
		b.omitted++
		return false
	}
	b.room--
	return true
}

// partID returns the id of a span that is no attempt of a step.
func (b *Builder) partID(name string) traceparent.SpanID {
	return traceparent.OfPart(string(b.run.RunID), name)
}

// addAGUIStep reads a STEP_STARTED or a STEP_FINISHED. These are AG-UI's own steps, and not those of step records. Both events end
// an open step with their name. A step without an end lasts until the end of the run.
func (b *Builder) addAGUIStep(r event.Record, starts bool) {
	name := textIn(r.Raw, "stepName")
	key := textIn(r.Raw, "subagentRunId") + "\x00" + name
	if at, isOpen := b.openAGUISteps[key]; isOpen {
		b.aguiSteps[at].End = r.Time
		delete(b.openAGUISteps, key)
	}
	if !starts || !b.reserveSpan() {
		return
	}
	if b.openAGUISteps == nil {
		b.openAGUISteps = map[string]int{}
	}
	// "stage N" only serves to derive the span's id, and is not shown.
	s := Span{ID: b.partID("stage " + strconv.Itoa(len(b.aguiSteps))), Parent: b.id, Name: cut(name, maxNameBytes), Start: r.Time, End: b.end()}
	s.set("runlog.kind", "step")
	b.openAGUISteps[key], b.aguiSteps = len(b.aguiSteps), append(b.aguiSteps, s)
}

func (b *Builder) end() event.Time {
	if b.run.EndedAt == nil {
		return b.run.UpdatedAt
	}
	return *b.run.EndedAt
}

// Spans returns the spans of the run. The first one is the run's own, below parent.
func (b *Builder) Spans(parent traceparent.SpanID) []Span {
	spans := append(b.appendCalls(b.appendSteps([]Span{b.runSpan(parent)})), b.aguiSteps...)
	// A run that began without a host gets a span for its time in the queue, in two cases. A host has got it later, so its epoch
	// is above 0. Or it has ended in the queue: it was skipped, or has not completed and has only two events, its start and end.
	// The span ends at the first sign of work.
	endedInQueue := b.run.Skipped || b.run.Tail <= 2 && b.run.Status != event.StatusCompleted
	if b.hosts.queued && (b.run.Epoch > 0 || endedInQueue) {
		queue := Span{ID: b.partID("queue"), Parent: b.id, Name: "queue", Start: b.run.StartedAt, End: b.end()}
		if len(b.hosts.epochs) > 0 {
			queue.End = b.hosts.epochs[0].began
		}
		for _, s := range spans[1:] {
			queue.End = min(queue.End, s.Start)
		}
		queue.set("runlog.kind", "queue")
		spans = append(spans, queue)
	}
	for i := range spans {
		s := &spans[i]
		s.Start = max(s.Start, b.run.StartedAt)
		s.End = max(s.End, s.Start)
		s.set("runlog.run", string(b.run.RunID))
		s.set("gen_ai.conversation.id", string(b.run.ThreadID))
		s.set("gen_ai.agent.name", string(b.run.Agent))
	}
	return spans
}

func (b *Builder) runSpan(parent traceparent.SpanID) Span {
	s := Span{ID: b.id, Start: b.run.StartedAt, End: b.end(), Events: b.hostEvents()}
	if parent != b.id { // a run that begins a trace names its own span as the parent
		s.Parent = parent
	}
	s.operation("invoke_agent", string(b.run.Agent))
	s.set("runlog.kind", "run")
	s.set("runlog.status", string(b.run.Status))
	s.set("runlog.caller", string(b.run.CallerRunID))
	s.set("runlog.retry_of", string(b.run.RetryOf))
	s.set("runlog.taken_by", string(b.run.TakenBy))
	if b.omitted > 0 {
		s.count("runlog.omitted", b.omitted)
	}
	failure, _, usage, result := projection.Terminal(b.terminal)
	// If the terminal event has no usage, or only an empty list, use the sum of the step records.
	if len(usage) <= len("[]") {
		usage = b.ledger.RecordedUsage()
	}
	s.setUsage(usageEntries(usage))
	if failure != nil {
		// "_OTHER" is OpenTelemetry's value for an error without a known type.
		s.fail(cmp.Or(b.failure, failure.Code, "_OTHER"))
		b.texts.setErrorMessage(&s, failure.Message)
	}
	b.texts.setConversation(&s, result, b.run.Status)
	return s
}
