package grammar

import (
	"fmt"
	"slices"

	"github.com/runlog/runlog/event"
)

// Rules contains the rules by which a run's grammar is checked.
type Rules struct {
	Strict bool
	// Run and Thread are the ids that RUN_STARTED must have, if it names any.
	Run    event.RunID
	Thread event.ThreadID
	// Used reports whether the run has used an id before. It is called only for strict runs.
	Used func(IDHash) bool
	// Reuse lets a strict run start an id again if it is not open, because many producers do this. Without Reuse, an id
	// can be started only once. This was the rule before [command.LevelAgentStreams].
	Reuse bool
}

// Walk checks events one after the other. It works on a copy of a run's progress. The caller keeps this copy if the
// whole batch was accepted, and drops it otherwise.
//
// The rules are those of the published AG-UI verifier and chunk transform (npm @ag-ui/client, verify.ts and
// chunks/transform.ts), with two differences. A call can have only one result. Steps, reasoning spans (REASONING_START) and
// subagents can still be open at the end.
type Walk struct {
	Progress
	rules Rules
	// Added lists the ids that the accepted events have used for the first time, in order. With [Rules.Reuse] it
	// contains only the calls that got a result.
	Added []IDHash
}

// NewWalk returns a walk that starts at p.
func NewWalk(p Progress, r Rules) *Walk { return &Walk{Progress: p, rules: r} }

// Take checks one event and updates the progress. If the event cannot follow, it returns the reason, otherwise "".
// After a refusal the walk must not be used again.
func (w *Walk) Take(h *event.Header) (reason string) {
	if w.Ended() {
		return "nothing may follow the run's terminal event"
	}
	if w.rules.Strict {
		if h.Flaw != "" { // one of the event's own fields is invalid
			return h.Type.String() + ": " + h.Flaw
		}
		if !w.Started && h.Type == event.TypeUnknown {
			return "the first event of a run must be RUN_STARTED, but this event has a type that runlog does not know"
		}
		if !w.Started && h.Type != event.TypeRunStarted {
			return "the first event of a run must be RUN_STARTED, not " + h.Type.String()
		}
	}
	w.closeChunks(h)
	if reason = w.advance(h); reason != "" {
		return h.Type.String() + ": " + reason
	}
	w.Started = true
	return ""
}

// advance applies the rule for the event's type. Like the methods below, it returns the reason for a refusal, or "".
func (w *Walk) advance(h *event.Header) string {
	switch h.Type {
	case event.TypeRunStarted:
		return w.runStarted(h)
	case event.TypeRunFinished:
		return w.runFinished(h)
	case event.TypeRunError:
		w.End = event.StatusFailed
	case event.TypeTextMessageStart:
		return w.start(SpanText, h)
	case event.TypeTextMessageContent:
		return w.checkOpen(SpanText, h)
	case event.TypeTextMessageEnd:
		return w.finish(SpanText, h)
	case event.TypeReasoningMessageStart:
		return w.start(SpanReasoningMessage, h)
	case event.TypeReasoningMessageContent:
		return w.checkOpen(SpanReasoningMessage, h)
	case event.TypeReasoningMessageEnd:
		return w.finish(SpanReasoningMessage, h)
	case event.TypeReasoningStart:
		return w.start(SpanReasoning, h)
	case event.TypeReasoningEnd:
		return w.finish(SpanReasoning, h)
	case event.TypeToolCallStart:
		return w.start(SpanToolCall, h)
	case event.TypeToolCallArgs:
		return w.checkOpen(SpanToolCall, h)
	case event.TypeToolCallEnd:
		return w.finish(SpanToolCall, h)
	case event.TypeToolCallResult:
		return w.result(h)
	case event.TypeTextMessageChunk:
		return w.chunked(SpanText, h)
	case event.TypeReasoningMessageChunk:
		return w.chunked(SpanReasoningMessage, h)
	case event.TypeToolCallChunk:
		return w.chunked(SpanToolCall, h)
	case event.TypeStepStarted:
		return w.trackUnchecked(SpanStep, h, true)
	case event.TypeStepFinished:
		return w.trackUnchecked(SpanStep, h, false)
	case event.TypeSubagentStarted:
		return w.trackUnchecked(SpanSubagent, h, true)
	case event.TypeSubagentFinished, event.TypeSubagentError:
		return w.trackUnchecked(SpanSubagent, h, false)
	}
	return ""
}

// closeChunks ends the chunk streams that cannot continue after this event. RAW, ACTIVITY_*, REASONING_ENCRYPTED_VALUE,
// SUBAGENT_STARTED, chunks and unknown types end no stream.
func (w *Walk) closeChunks(h *event.Header) {
	switch h.Type {
	case event.TypeRunStarted, event.TypeRunFinished, event.TypeRunError, event.TypeMessagesSnapshot:
		for i := 0; i < len(w.Spans); {
			if s := &w.Spans[i]; s.Chunked && !s.Ended {
				n := len(w.Spans)
				w.end(i)
				i += 1 - (n - len(w.Spans)) // if end has removed the span, the next one is now at i
				continue
			}
			i++
		}
	case event.TypeTextMessageChunk, event.TypeToolCallChunk, event.TypeReasoningMessageChunk, event.TypeRaw, event.TypeUnknown,
		event.TypeActivitySnapshot, event.TypeActivityDelta, event.TypeReasoningEncryptedValue, event.TypeSubagentStarted:
	case event.TypeSubagentFinished, event.TypeSubagentError:
		w.closeChunkStream(h.ID)
	default:
		w.closeChunkStream(h.SubagentRunID)
	}
}

// closeChunkStream ends the open chunk stream of one agent or subagent.
func (w *Walk) closeChunkStream(lane string) {
	if i := w.chunk(lane); i >= 0 {
		w.end(i)
	}
}

func (w *Walk) runStarted(h *event.Header) string {
	if w.rules.Strict {
		switch {
		case w.Started:
			return "the run has started already"
		case h.RunID != "" && h.RunID != w.rules.Run:
			return fmt.Sprintf("runId %q is not this run's, %q", h.RunID, w.rules.Run)
		case h.ThreadID != "" && h.ThreadID != w.rules.Thread:
			return fmt.Sprintf("threadId %q is not this run's, %q", h.ThreadID, w.rules.Thread)
		}
	}
	return ""
}

func (w *Walk) runFinished(h *event.Header) string {
	if w.rules.Strict {
		for _, s := range w.Spans {
			switch {
			case s.Kind == SpanText || s.Kind == SpanReasoningMessage:
				return fmt.Sprintf("message %q is open", s.ID)
			case s.Kind == SpanToolCall && !s.Ended:
				return fmt.Sprintf("tool call %q is open", s.ID)
			}
		}
	}
	switch h.Outcome {
	case event.OutcomeInterrupt:
		w.End = event.StatusWaiting
	case event.OutcomeCancelled:
		w.End = event.StatusCancelled
	default:
		w.End = event.StatusCompleted
	}
	return ""
}

func (w *Walk) start(kind SpanKind, h *event.Header) string {
	if reason := w.checkStart(kind, h.ID); reason != "" {
		return reason
	}
	return w.open(Span{Kind: kind, ID: h.ID, Lane: h.SubagentRunID})
}

// checkStart checks that an id can be started. In a strict run it must not be open. Without [Rules.Reuse] it must also be new.
func (w *Walk) checkStart(kind SpanKind, id string) string {
	if !w.rules.Strict {
		return ""
	}
	if w.rules.Reuse {
		if i := w.find(kind, id); i >= 0 && !w.Spans[i].Ended {
			return fmt.Sprintf("id %q is open already", id)
		}
		return ""
	}
	hash := hashID(kind, id)
	if w.used(hash) {
		return fmt.Sprintf("id %q was used before in this run", id)
	}
	w.Added = append(w.Added, hash)
	return ""
}

// used reports whether an id was used before, in this batch or earlier.
func (w *Walk) used(hash IDHash) bool {
	return w.rules.Used != nil && w.rules.Used(hash) || w.added(hash)
}

func (w *Walk) added(hash IDHash) bool {
	return slices.Contains(w.Added, hash)
}

// open adds a span. In a lenient run, an event can lack its id. No later event could close such a span, so it is not added.
func (w *Walk) open(s Span) string {
	if s.ID == "" {
		return ""
	}
	if i := w.find(s.Kind, s.ID); i >= 0 {
		// The id has a span already. The new span replaces it if the old one has ended, or if only one of them consists of
		// chunks.
		if s.Chunked == w.Spans[i].Chunked && !w.Spans[i].Ended {
			return "" // lenient: already open
		}
		w.remove(i)
	}
	if len(w.Spans) >= MaxOpenSpans || w.openBytes()+len(s.ID)+len(s.Lane) > maxOpenIDBytes {
		return fmt.Sprintf("over %d ids (or %d bytes of them) would be open at once", MaxOpenSpans, maxOpenIDBytes)
	}
	// HasResult says that a tool call has its result before its END. The run can have a result with this id already, which was for
	// a call in an earlier run. Without Reuse, that result counts for the new call. With Reuse, these are two different calls.
	s.HasResult = s.Kind == SpanToolCall && w.rules.Strict && !w.rules.Reuse && w.used(hashID(spanResult, s.ID))
	w.add(s)
	return ""
}

// indexOfOpen returns the index of a span that a START event has opened and that has not ended, or -1.
func (w *Walk) indexOfOpen(kind SpanKind, id string) int {
	if i := w.find(kind, id); i >= 0 && !w.Spans[i].Ended && !w.Spans[i].Chunked {
		return i
	}
	return -1
}

func (w *Walk) checkOpen(kind SpanKind, h *event.Header) string {
	if w.rules.Strict && w.indexOfOpen(kind, h.ID) < 0 {
		return fmt.Sprintf("id %q is not open", h.ID)
	}
	return ""
}

func (w *Walk) finish(kind SpanKind, h *event.Header) string {
	i := w.indexOfOpen(kind, h.ID)
	if i < 0 {
		if w.rules.Strict {
			return fmt.Sprintf("id %q is not open", h.ID)
		}
		return ""
	}
	w.end(i)
	return ""
}

// result handles the result of a call of this run or of an earlier run of the thread. A call that waits for its result is
// a span. If there is no such span, the call has its result already, or it belongs to an earlier run. A call of an
// earlier run can get one result in this run.
func (w *Walk) result(h *event.Header) string {
	i := w.find(SpanToolCall, h.ID)
	if w.rules.Strict {
		hash := hashID(spanResult, h.ID)
		used := w.used(hash)
		// With Reuse, an id can stand for a new call after an earlier one got its result. Then only the present call counts.
		hasResult := used
		if w.rules.Reuse && i >= 0 {
			hasResult = w.Spans[i].HasResult
		}
		if hasResult {
			return fmt.Sprintf("tool call %q has a result already; calls that run at the same time need different ids", h.ID)
		}
		if !used {
			w.Added = append(w.Added, hash)
		}
	}
	if i >= 0 {
		w.recordResult(i)
	}
	return ""
}

// chunked handles a *_CHUNK event. The event continues the chunk stream of its agent or subagent, or starts a new one.
func (w *Walk) chunked(kind SpanKind, h *event.Header) string {
	// Find the stream that the chunk continues.
	lane, open := h.SubagentRunID, -1
	if h.ID != "" {
		if i := w.find(kind, h.ID); i >= 0 && w.Spans[i].Chunked && !w.Spans[i].Ended {
			open = i
		}
	} else if open = w.streamOfChunkWithoutID(kind, h.SubagentRunID); open >= 0 {
		lane = w.Spans[open].Lane
	}
	if open >= 0 {
		if w.rules.Strict && h.SubagentRunID != "" && h.SubagentRunID != w.Spans[open].Lane {
			return fmt.Sprintf("subagentRunId %q does not match the open stream's", h.SubagentRunID)
		}
		return ""
	}
	return w.beginChunkStream(kind, h, lane)
}

// beginChunkStream handles a chunk that continues no stream. It ends the lane's present stream, and begins a new one.
func (w *Walk) beginChunkStream(kind SpanKind, h *event.Header, lane string) string {
	w.closeChunkStream(lane)
	if h.ID == "" {
		if w.rules.Strict {
			return "the first chunk of a stream must carry an id"
		}
		return ""
	}
	if kind == SpanToolCall && !h.Named && w.rules.Strict {
		return "the first chunk of a tool call must carry toolCallName"
	}
	if reason := w.checkStart(kind, h.ID); reason != "" {
		return reason
	}
	return w.open(Span{Kind: kind, ID: h.ID, Lane: lane, Chunked: true})
}

// streamOfChunkWithoutID finds the stream that a chunk without an id continues. This is the stream of its subagent. For a
// chunk without a subagent, it is the stream of the run's own agent, or the only open stream of that kind.
func (w *Walk) streamOfChunkWithoutID(kind SpanKind, lane string) int {
	only, n := -1, 0
	for i := range w.Spans {
		s := &w.Spans[i]
		if s.Kind != kind || !s.Chunked || s.Ended {
			continue
		}
		if s.Lane == lane {
			return i
		}
		only, n = i, n+1
	}
	if lane == "" && n == 1 {
		return only
	}
	return -1
}

// trackUnchecked records steps and subagents. No rule applies to them, and they can repeat.
func (w *Walk) trackUnchecked(kind SpanKind, h *event.Header, start bool) string {
	i := w.find(kind, h.ID)
	switch {
	case start && i < 0:
		return w.open(Span{Kind: kind, ID: h.ID, Lane: h.SubagentRunID})
	case !start && i >= 0:
		w.remove(i)
	}
	return ""
}

// HasCall reports whether the events that w has checked so far have a call with this id that waits for its result, or a result
// with this id.
func (w *Walk) HasCall(id string) bool {
	// The walk keeps a call as an open span until its result comes. Of a result, it keeps only a hash of the id.
	return w.find(SpanToolCall, id) >= 0 || w.used(hashID(spanResult, id))
}
