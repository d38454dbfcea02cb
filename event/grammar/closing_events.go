package grammar

import (
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
)

// When the cluster ends a run itself, for example because its host is lost, Apply writes the last events of the run.
// This file builds these closing events, which the names call "closers".

// Closers returns the events with which the cluster ends a run. p says which messages, calls, steps and subagents (the spans)
// are open. The events close them in an order that standard AG-UI clients accept. Each tool call without a result gets one
// that says it was interrupted. The terminal event comes last. The result depends only on the arguments. It must stay
// stable, because a replayed log must give the same bytes.
//
// With StatusLost, the terminal event is RUN_ERROR with [event.CodeHostLost]. With StatusCancelled, it is RUN_FINISHED with
// outcome cancelled. With StatusFailed, it is RUN_ERROR with [event.CodeTooManyTakeovers]. With StatusCompleted, it is a plain
// RUN_FINISHED.
func Closers(p *Progress, run event.RunID, thread event.ThreadID, status event.Status) []event.Event {
	c := closeSpans(p, run, thread, interruptedBy(status))
	switch status {
	case event.StatusCancelled:
		c.subagents(p)
		c.add(event.Header{Type: event.TypeRunFinished, RunID: run, ThreadID: thread, Outcome: event.OutcomeCancelled},
			`"threadId":`, scan.Quote(string(thread)), `,"runId":`, scan.Quote(string(run)), `,"outcome":{"type":"cancelled"}`)
	case event.StatusCompleted:
		c.add(event.Header{Type: event.TypeRunFinished, RunID: run, ThreadID: thread}, `"threadId":`, scan.Quote(string(thread)), `,"runId":`, scan.Quote(string(run)))
	case event.StatusFailed:
		c.add(event.Header{Type: event.TypeRunError},
			`"message":"Too many hosts in a row died with this run, and it made no progress.","code":"`+event.CodeTooManyTakeovers+`"`)
	default:
		c.add(event.Header{Type: event.TypeRunError},
			`"message":"The host of this run was lost, and no other took it over in time.","code":"`+event.CodeHostLost+`"`)
	}
	return c.events
}

// TimeoutClosers is [Closers] for a run that has timed out. The terminal event is RUN_ERROR with [event.CodeRunTimeout].
func TimeoutClosers(p *Progress, run event.RunID, thread event.ThreadID) []event.Event {
	c := closeSpans(p, run, thread, "timeout")
	c.add(event.Header{Type: event.TypeRunError}, `"message":"The run has timed out.","code":"`+event.CodeRunTimeout+`"`)
	return c.events
}

// DivergedClosers is [Closers] for a run that no host can continue, because the agent's steps differ from the stored step
// records. The terminal event is RUN_ERROR with [event.CodeStepsDiverged].
func DivergedClosers(p *Progress, run event.RunID, thread event.ThreadID, message string) []event.Event {
	c := closeSpans(p, run, thread, event.CodeStepsDiverged)
	c.add(event.Header{Type: event.TypeRunError}, `"message":`, scan.Quote(message), `,"code":"`+event.CodeStepsDiverged+`"`)
	return c.events
}

// UnhostedMessage is the message of the last event of [UnhostedClosers]. It is stored, and marks a run that has done nothing.
const UnhostedMessage = "This run never had a host, because none claimed it in time. With keepWaiting, a run waits until a host comes."

// UnhostedClosers is [Closers] for a run that is lost before any host has claimed it.
func UnhostedClosers(p *Progress, run event.RunID, thread event.ThreadID) []event.Event {
	c := closeSpans(p, run, thread, event.CodeHostLost)
	c.add(event.Header{Type: event.TypeRunError}, `"message":"`+UnhostedMessage+`","code":"`+event.CodeHostLost+`"`)
	return c.events
}

// closers collects the closing events of one run.
type closers struct{ events []event.Event }

// closeSpans returns the events that every end needs. reason says why tool calls were interrupted.
func closeSpans(p *Progress, run event.RunID, thread event.ThreadID, reason string) (c closers) {
	if !p.Started {
		c.add(event.Header{Type: event.TypeRunStarted, RunID: run, ThreadID: thread},
			`"threadId":`, scan.Quote(string(thread)), `,"runId":`, scan.Quote(string(run)))
	}
	c.messages(p)
	c.calls(p, reason)
	c.steps(p)
	return c
}

// add appends an event. Its JSON consists of its type, the given pieces of JSON, and h.Lane, which is the id of the subagent
// that the event belongs to, if there is one.
func (c *closers) add(h event.Header, pieces ...string) {
	raw := append([]byte(`{"type":"`), h.Type.String()...)
	raw = append(raw, `",`...)
	for _, piece := range pieces {
		raw = append(raw, piece...)
	}
	if h.SubagentRunID != "" {
		raw = append(raw, `,"subagentRunId":`...)
		raw = append(raw, scan.Quote(h.SubagentRunID)...)
	}
	c.events = append(c.events, event.Event{Raw: append(raw, '}'), Header: h})
}

// messages ends the text messages and the reasoning that began with a START event. Those that came as *_CHUNK events
// (Chunked) end by themselves.
func (c *closers) messages(p *Progress) {
	for _, kind := range []struct {
		span SpanKind
		end  event.Type
	}{
		{SpanReasoningMessage, event.TypeReasoningMessageEnd}, {SpanReasoning, event.TypeReasoningEnd}, {SpanText, event.TypeTextMessageEnd},
	} {
		for _, s := range p.Spans {
			if s.Kind == kind.span && !s.Chunked {
				c.add(event.Header{Type: kind.end, ID: s.ID, SubagentRunID: s.Lane}, `"messageId":`, scan.Quote(s.ID))
			}
		}
	}
}

// calls ends the open tool calls, and gives an "interrupted" result to each call that has no result.
func (c *closers) calls(p *Progress, reason string) {
	for _, s := range p.Spans {
		if s.Kind == SpanToolCall && !s.Ended && !s.Chunked {
			c.add(event.Header{Type: event.TypeToolCallEnd, ID: s.ID, SubagentRunID: s.Lane}, `"toolCallId":`, scan.Quote(s.ID))
		}
	}
	for _, s := range p.Spans {
		if s.Kind == SpanToolCall && !s.HasResult {
			c.add(event.Header{Type: event.TypeToolCallResult, ID: s.ID, MessageID: s.ID + "-result", SubagentRunID: s.Lane},
				`"messageId":`, scan.Quote(s.ID+"-result"), `,"toolCallId":`, scan.Quote(s.ID),
				`,"content":"{\"status\":\"interrupted\",\"reason\":\"`, reason, `\"}","role":"tool","metadata":{"interrupted":true}`)
		}
	}
}

func interruptedBy(status event.Status) string {
	if status == event.StatusCancelled {
		return "cancelled"
	}
	return event.CodeHostLost
}

func (c *closers) steps(p *Progress) {
	for _, s := range p.Spans {
		if s.Kind == SpanStep {
			c.add(event.Header{Type: event.TypeStepFinished, ID: s.ID, SubagentRunID: s.Lane}, `"stepName":`, scan.Quote(s.ID))
		}
	}
}

// subagents ends the open subagents, the last started first. RUN_FINISHED requires that none is open.
func (c *closers) subagents(p *Progress) {
	for _, s := range slices.Backward(p.Spans) {
		if s.Kind == SpanSubagent {
			c.add(event.Header{Type: event.TypeSubagentError, ID: s.ID}, `"subagentRunId":`, scan.Quote(s.ID), `,"message":"cancelled"`)
		}
	}
}
