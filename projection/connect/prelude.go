package connect

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
	"github.com/runlog/runlog/projection"
	"github.com/runlog/runlog/projection/internal/agui"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
)

// A client can join a run in the middle of a text or a tool call. It would reject the next event, because it has not seen the
// start. This file builds the events that such a client gets first.
//
// A span is something that has a start event and is not closed yet: a text, reasoning, tool call, step or subagent. Only a
// subagent stays among the open spans after its end. A chunk stream is a text, reasoning or call that is written with *_CHUNK
// events, of which only the first needs an id.

// Prelude returns events that bring a standard AG-UI client to the state of a transcript and a state fold. After them,
// the rest of the run can be sent unchanged: the client's verifier accepts it, and the client ends up with the messages
// of the whole run. The events are, in this order:
//
//  1. RUN_STARTED.
//  2. STATE_SNAPSHOT, if the run has set the state.
//  3. The start events of spans whose message is gone, because a MESSAGES_SNAPSHOT of the run has removed it. The client then
//     accepts the remaining events of these spans. Number 4 removes their messages again.
//  4. MESSAGES_SNAPSHOT, with the transcript.
//  5. The start event of each other span, in the order in which they were opened. A call also gets its arguments so far.
//  6. For each chunk stream, a chunk with its id, so that later chunks without an id find their stream.
//
// run and thread belong to the run that the client joins. It must be the last run in transcript. transcript and state
// must come from [projection.New] with KindTranscript and KindState. state can be nil.
func Prelude(run event.RunID, thread event.ThreadID, transcript, state projection.Fold) [][]byte {
	return prelude(run, thread, projection.ViewOf(transcript), state, nil)
}

// prelude returns the events of Prelude. If clearingSnapshot is not nil, it comes before the MESSAGES_SNAPSHOT, and makes the
// client drop the messages that it has: see [CatchUp].
func prelude(run event.RunID, thread event.ThreadID, t projection.TranscriptView, state projection.Fold, clearingSnapshot []byte) [][]byte {
	started := jsonbytes.AppendField([]byte(`{"type":"RUN_STARTED"`), "threadId", jsonbytes.Quote(string(thread)))
	out := [][]byte{append(jsonbytes.AppendField(started, "runId", jsonbytes.Quote(string(run))), '}')}
	if projection.IsStateSet(state) {
		b := state.AppendJSON([]byte(`{"type":"STATE_SNAPSHOT","snapshot":`))
		out = append(out, append(b, '}'))
	}
	keys := t.Spans().Keys()
	for _, k := range keys {
		if wasRemoved(t, k) {
			out = append(out, startOfRemoved(t, k))
		}
	}
	if clearingSnapshot != nil {
		out = append(out, clearingSnapshot)
	}
	b := t.AppendJSON([]byte(`{"type":"MESSAGES_SNAPSHOT","messages":`))
	out = append(out, append(b, '}'))
	for _, k := range keys {
		if wasRemoved(t, k) {
			continue
		}
		sp := t.Spans().Open[k]
		out = append(out, []byte(sp.Start))
		// Only a subagent that has finished has an end here. The client must know it, because a later subagent can name it as its parent.
		if sp.End != "" {
			out = append(out, []byte(sp.End))
		}
		if args := t.ArgumentsSoFar(k.ID); k.Kind == agui.SpanCall && args != "" {
			b := jsonbytes.AppendField([]byte(`{"type":"TOOL_CALL_ARGS"`), "toolCallId", jsonbytes.Quote(k.ID))
			b = jsonbytes.AppendField(jsonbytes.AppendField(b, "subagentRunId", string(scan.Field([]byte(sp.Start), "subagentRunId"))), "delta", args)
			out = append(out, append(b, '}'))
		}
	}
	return append(out, reopenChunkStreams(t)...)
}

// reopenChunkStreams returns a chunk for each open chunk stream, so that later chunks without an id find their stream.
func reopenChunkStreams(t projection.TranscriptView) (out [][]byte) {
	for _, stream := range t.ChunkStreams() {
		args := ""
		if stream.Kind == agui.StreamTool {
			args = t.ArgumentsSoFar(stream.Key)
		}
		out = append(out, reopenChunk(stream, args))
	}
	return out
}

// wasRemoved reports whether the message or call of an open span is no longer in the transcript.
func wasRemoved(t projection.TranscriptView, k agui.SpanKey) bool {
	switch k.Kind {
	case agui.SpanText, agui.SpanReasoning:
		return !t.HasMessage(k.ID)
	case agui.SpanCall:
		return !t.HasCall(k.ID)
	}
	return false
}

// startOfRemoved returns the start event of an open span whose message or call is no longer in the transcript. A call needs an
// assistant message. That message gets an id that is not used elsewhere, so that the snapshot removes it.
func startOfRemoved(t projection.TranscriptView, k agui.SpanKey) []byte {
	b := []byte{'{'}
	it := scan.Fields([]byte(t.Spans().Open[k].Start))
	for name, value, ok := it.Next(); ok; name, value, ok = it.Next() {
		if string(name) != "parentMessageId" {
			b = jsonbytes.AppendField(b, string(name), string(value))
		}
	}
	if k.Kind == agui.SpanCall {
		parent := k.ID + "-dropped"
		for t.HasMessage(parent) {
			parent += "-"
		}
		b = jsonbytes.AppendField(b, "parentMessageId", jsonbytes.Quote(parent))
	}
	return append(b, '}')
}

// reopenChunk returns a chunk that opens the stream again. It adds nothing to a text. args are the arguments of a call so far.
func reopenChunk(stream *agui.ChunkStream, args string) []byte {
	var b []byte
	switch stream.Kind {
	case agui.StreamText:
		b = jsonbytes.AppendField([]byte(`{"type":"TEXT_MESSAGE_CHUNK"`), "messageId", stream.ID)
		b = jsonbytes.AppendField(jsonbytes.AppendField(b, "role", stream.Role), "name", stream.Name)
	case agui.StreamTool:
		b = jsonbytes.AppendField([]byte(`{"type":"TOOL_CALL_CHUNK"`), "toolCallId", stream.ID)
		b = jsonbytes.AppendField(jsonbytes.AppendField(b, "toolCallName", stream.Name), "parentMessageId", stream.Parent)
		b = jsonbytes.AppendField(b, "delta", args)
	case agui.StreamReasoning:
		b = jsonbytes.AppendField([]byte(`{"type":"REASONING_MESSAGE_CHUNK"`), "messageId", stream.ID)
	}
	return append(jsonbytes.AppendField(b, "subagentRunId", stream.Subagent), '}')
}
