package event

import "unicode/utf8"

// When the cluster ends a run itself, for example because its host is lost, Apply writes the last events of the run.
// This file builds these closing events, which the names call "closers".

// CodeHostLost is the code of the RUN_ERROR that the cluster writes for a lost host.
const CodeHostLost = "host_lost"

// Closers returns the events with which the cluster ends a run. p says which messages, calls, steps and subagents (the spans)
// are open. The events close them in an order that standard AG-UI clients accept. Each tool call without a result gets one
// that says it was interrupted. The terminal event comes last. The result depends only on the arguments. It must stay
// stable, because a replayed log must give the same bytes.
//
// With StatusLost, the terminal event is RUN_ERROR with [CodeHostLost]. With StatusCancelled, it is RUN_FINISHED with
// outcome cancelled. With StatusFailed, it is RUN_ERROR with [CodeTooManyTakeovers]. With StatusCompleted, it is a plain
// RUN_FINISHED.
func Closers(p *Progress, run RunID, thread ThreadID, status Status) []Event {
	c := closeSpans(p, run, thread, interruptedBy(status))
	switch status {
	case StatusCancelled:
		c.subagents(p)
		c.add(Header{Type: TypeRunFinished, RunID: run, ThreadID: thread, Outcome: OutcomeCancelled},
			`"threadId":`, quote(string(thread)), `,"runId":`, quote(string(run)), `,"outcome":{"type":"cancelled"}`)
	case StatusCompleted:
		c.add(Header{Type: TypeRunFinished, RunID: run, ThreadID: thread}, `"threadId":`, quote(string(thread)), `,"runId":`, quote(string(run)))
	case StatusFailed:
		c.add(Header{Type: TypeRunError},
			`"message":"Too many hosts in a row died with this run, and it made no progress.","code":"`+CodeTooManyTakeovers+`"`)
	default:
		c.add(Header{Type: TypeRunError},
			`"message":"The host of this run was lost, and no other took it over in time.","code":"`+CodeHostLost+`"`)
	}
	return c.events
}

// TimeoutClosers is [Closers] for a run that has timed out. The terminal event is RUN_ERROR with [CodeRunTimeout].
func TimeoutClosers(p *Progress, run RunID, thread ThreadID) []Event {
	c := closeSpans(p, run, thread, "timeout")
	c.add(Header{Type: TypeRunError}, `"message":"The run has timed out.","code":"`+CodeRunTimeout+`"`)
	return c.events
}

// DivergedClosers is [Closers] for a run that no host can continue, because the agent's steps differ from the stored step
// records. The terminal event is RUN_ERROR with [CodeStepsDiverged].
func DivergedClosers(p *Progress, run RunID, thread ThreadID, message string) []Event {
	c := closeSpans(p, run, thread, CodeStepsDiverged)
	c.add(Header{Type: TypeRunError}, `"message":`, quote(message), `,"code":"`+CodeStepsDiverged+`"`)
	return c.events
}

// UnhostedMessage is the message of the last event of [UnhostedClosers]. It is stored, and marks a run that has done nothing.
const UnhostedMessage = "This run never had a host, because none claimed it in time. With keepWaiting, a run waits until a host comes."

// UnhostedClosers is [Closers] for a run that is lost before any host has claimed it.
func UnhostedClosers(p *Progress, run RunID, thread ThreadID) []Event {
	c := closeSpans(p, run, thread, CodeHostLost)
	c.add(Header{Type: TypeRunError}, `"message":"`+UnhostedMessage+`","code":"`+CodeHostLost+`"`)
	return c.events
}

// closers collects the closing events of one run.
type closers struct{ events []Event }

// closeSpans returns the events that every end needs. reason says why tool calls were interrupted.
func closeSpans(p *Progress, run RunID, thread ThreadID, reason string) (c closers) {
	if !p.Started {
		c.add(Header{Type: TypeRunStarted, RunID: run, ThreadID: thread},
			`"threadId":`, quote(string(thread)), `,"runId":`, quote(string(run)))
	}
	c.messages(p)
	c.calls(p, reason)
	c.steps(p)
	return c
}

// add appends an event. Its JSON consists of its type, the given pieces of JSON, and h.Lane, which is the id of the subagent
// that the event belongs to, if there is one.
func (c *closers) add(h Header, pieces ...string) {
	raw := append([]byte(`{"type":"`), h.Type.String()...)
	raw = append(raw, `",`...)
	for _, piece := range pieces {
		raw = append(raw, piece...)
	}
	if h.SubagentRunID != "" {
		raw = append(raw, `,"subagentRunId":`...)
		raw = append(raw, quote(h.SubagentRunID)...)
	}
	c.events = append(c.events, Event{Raw: append(raw, '}'), Header: h})
}

// messages ends the text messages and the reasoning that began with a START event. Those that came as *_CHUNK events
// (Chunked) end by themselves.
func (c *closers) messages(p *Progress) {
	for _, kind := range []struct {
		span SpanKind
		end  Type
	}{
		{SpanReasoningMessage, TypeReasoningMessageEnd}, {SpanReasoning, TypeReasoningEnd}, {SpanText, TypeTextMessageEnd},
	} {
		for _, s := range p.Spans {
			if s.Kind == kind.span && !s.Chunked {
				c.add(Header{Type: kind.end, ID: s.ID, SubagentRunID: s.Lane}, `"messageId":`, quote(s.ID))
			}
		}
	}
}

// calls ends the open tool calls, and gives an "interrupted" result to each call that has no result.
func (c *closers) calls(p *Progress, reason string) {
	for _, s := range p.Spans {
		if s.Kind == SpanToolCall && !s.Ended && !s.Chunked {
			c.add(Header{Type: TypeToolCallEnd, ID: s.ID, SubagentRunID: s.Lane}, `"toolCallId":`, quote(s.ID))
		}
	}
	for _, s := range p.Spans {
		if s.Kind == SpanToolCall && !s.HasResult {
			c.add(Header{Type: TypeToolCallResult, ID: s.ID, MessageID: s.ID + "-result", SubagentRunID: s.Lane},
				`"messageId":`, quote(s.ID+"-result"), `,"toolCallId":`, quote(s.ID),
				`,"content":"{\"status\":\"interrupted\",\"reason\":\"`, reason, `\"}","role":"tool","metadata":{"interrupted":true}`)
		}
	}
}

func interruptedBy(status Status) string {
	if status == StatusCancelled {
		return "cancelled"
	}
	return CodeHostLost
}

func (c *closers) steps(p *Progress) {
	for _, s := range p.Spans {
		if s.Kind == SpanStep {
			c.add(Header{Type: TypeStepFinished, ID: s.ID, SubagentRunID: s.Lane}, `"stepName":`, quote(s.ID))
		}
	}
}

// subagents ends the open subagents, the last started first. RUN_FINISHED requires that none is open.
func (c *closers) subagents(p *Progress) {
	for i := len(p.Spans) - 1; i >= 0; i-- {
		if s := p.Spans[i]; s.Kind == SpanSubagent {
			c.add(Header{Type: TypeSubagentError, ID: s.ID}, `"subagentRunId":`, quote(s.ID), `,"message":"cancelled"`)
		}
	}
}

// quote returns s as a JSON string. It is our own function, so that a changed library cannot change the bytes that a
// replayed log gives.
func quote(s string) string {
	const hex = "0123456789abcdef"
	b := make([]byte, 0, len(s)+2)
	b = append(b, '"')
	for _, r := range s {
		switch {
		case r == '"' || r == '\\':
			b = append(b, '\\', byte(r))
		case r < 0x20:
			b = append(b, '\\', 'u', '0', '0', hex[r>>4], hex[r&15])
		default:
			b = utf8.AppendRune(b, r)
		}
	}
	return string(append(b, '"'))
}

// ClosingBytes returns how many bytes of JSON [Closers] would write.
func ClosingBytes(p *Progress, run RunID, thread ThreadID, status Status) uint64 {
	n := 0
	for _, e := range Closers(p, run, thread, status) {
		n += len(e.Raw)
	}
	return uint64(n)
}
