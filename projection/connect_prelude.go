package projection

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
)

// Prelude returns events that bring a standard AG-UI client to the state of a transcript and a state fold. After them,
// the rest of the run can be sent unchanged: the client's verifier accepts it, and the client ends up with the messages
// of the whole run. The events are, in this order:
//
// RUN_STARTED. STATE_SNAPSHOT, if the run has set the state. The start events of messages that a snapshot has removed
// while they were open: the next event removes them again, but their ids stay valid. MESSAGES_SNAPSHOT. The start event
// of each open text, reasoning, call, step and subagent, in the order in which they were opened, with the arguments of
// a call so far. Last, for each chunk stream, a chunk with its id, so that later chunks without an id find their
// stream.
//
// run and thread belong to the run that the client joins. It must be the last run in transcript. transcript and state
// must come from [New] with KindTranscript and KindState. state can be nil.
func Prelude(run event.RunID, thread event.ThreadID, transcript, state Fold) [][]byte {
	return prelude(run, thread, transcript.(*transcriptFold), state, nil)
}

// prelude returns the events of Prelude, with first before the MESSAGES_SNAPSHOT if first is not nil.
func prelude(run event.RunID, thread event.ThreadID, t *transcriptFold, state Fold, first []byte) [][]byte {
	started := appendMember([]byte(`{"type":"RUN_STARTED"`), "threadId", quote(string(thread)))
	out := [][]byte{append(appendMember(started, "runId", quote(string(run))), '}')}
	if s, ok := state.(*stateFold); ok && s.set {
		b := s.AppendJSON([]byte(`{"type":"STATE_SNAPSHOT","snapshot":`))
		out = append(out, append(b, '}'))
	}
	keys := t.spans.keys()
	for _, k := range keys {
		if t.dropped(k) {
			out = append(out, t.orphan(k))
		}
	}
	if first != nil {
		out = append(out, first)
	}
	b := t.AppendJSON([]byte(`{"type":"MESSAGES_SNAPSHOT","messages":`))
	out = append(out, append(b, '}'))
	for _, k := range keys {
		if t.dropped(k) {
			continue
		}
		sp := t.spans.open[k]
		out = append(out, []byte(sp.start))
		if sp.end != "" {
			out = append(out, []byte(sp.end))
		}
		if args := t.argumentsSoFar(k.id); k.kind == spanCall && args != "" {
			b := appendMember([]byte(`{"type":"TOOL_CALL_ARGS"`), "toolCallId", quote(k.id))
			b = appendMember(appendMember(b, "subagentRunId", string(scan.Member([]byte(sp.start), "subagentRunId"))), "delta", args)
			out = append(out, append(b, '}'))
		}
	}
	return append(out, t.reopenLanes()...)
}

// reopenLanes returns a chunk for each open chunk stream, so that later chunks without an id find their stream.
func (t *transcriptFold) reopenLanes() (out [][]byte) {
	for _, ln := range t.lanes.open {
		args := ""
		if ln.kind == streamTool {
			args = t.argumentsSoFar(ln.key)
		}
		out = append(out, ln.reopen(args))
	}
	return out
}

// argumentsSoFar returns the arguments so far of a call that continues, as a JSON string. It returns "" if there are none, or if
// the next arguments replace them. The arguments must be sent again, because the call's start event replaces those of
// the snapshot in the client.
func (t *transcriptFold) argumentsSoFar(key string) string {
	ref, ok := t.conv.calls[key]
	if replaces, streaming := t.streaming[key]; !ok || !streaming || replaces || len(ref.call.args) == 0 {
		return ""
	}
	return quoted(ref.call.args)
}

// dropped reports whether something is open whose message or call was removed.
func (t *transcriptFold) dropped(k spanKey) bool {
	switch k.kind {
	case spanText, spanReasoning:
		return t.conv.byID[k.id] == nil
	case spanCall:
		_, ok := t.conv.calls[k.id]
		return !ok
	}
	return false
}

// orphan returns the event that opens something removed. If a call needs an assistant message, that message gets an id
// that is not used elsewhere, so that the snapshot removes it.
func (t *transcriptFold) orphan(k spanKey) []byte {
	b := []byte{'{'}
	it := scan.Members([]byte(t.spans.open[k].start))
	for name, value, ok := it.Next(); ok; name, value, ok = it.Next() {
		if string(name) != "parentMessageId" {
			b = appendMember(b, string(name), string(value))
		}
	}
	if k.kind == spanCall {
		parent := k.id + "-dropped"
		for t.conv.byID[parent] != nil {
			parent += "-"
		}
		b = appendMember(b, "parentMessageId", quote(parent))
	}
	return append(b, '}')
}

// reopen returns the chunk that opens the lane's stream. It adds nothing to a text. args are the arguments of a call so
// far.
func (ln *lane) reopen(args string) []byte {
	var b []byte
	switch ln.kind {
	case streamText:
		b = appendMember([]byte(`{"type":"TEXT_MESSAGE_CHUNK"`), "messageId", ln.id)
		b = appendMember(appendMember(b, "role", ln.role), "name", ln.name)
	case streamTool:
		b = appendMember([]byte(`{"type":"TOOL_CALL_CHUNK"`), "toolCallId", ln.id)
		b = appendMember(appendMember(b, "toolCallName", ln.name), "parentMessageId", ln.parent)
		b = appendMember(b, "delta", args)
	case streamReasoning:
		b = appendMember([]byte(`{"type":"REASONING_MESSAGE_CHUNK"`), "messageId", ln.id)
	}
	return append(appendMember(b, "subagentRunId", ln.sub), '}')
}
