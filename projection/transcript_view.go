package projection

import (
	"iter"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/projection/internal/agui"
	"github.com/runlog/runlog/projection/internal/chat"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
)

// TranscriptView shows the packages connect and prompt what a transcript has besides its JSON. They must not change what it
// returns. A key is the decoded text of an id.
type TranscriptView struct{ t *transcriptFold }

// ViewOf returns the view of a fold whose kind is a transcript. The view follows later changes of the fold.
func ViewOf(transcript Fold) TranscriptView { return TranscriptView{transcript.(*transcriptFold)} }

// AppendJSON is [Fold.AppendJSON].
func (v TranscriptView) AppendJSON(dst []byte) []byte { return v.t.AppendJSON(dst) }

// Messages yields all messages in their order, also the results that a later run has replaced.
func (v TranscriptView) Messages() iter.Seq[*chat.Message] {
	return func(yield func(*chat.Message) bool) {
		for e := v.t.conv.head; e != nil; e = e.next {
			if !yield(e.msg) {
				return
			}
		}
	}
}

// VisibleMessages returns the messages that readers get, in a new list.
func (v TranscriptView) VisibleMessages() []*chat.Message { return v.t.visibleMessages() }

// History returns the messages of [History], in a new list.
func (v TranscriptView) History() []*chat.Message { return v.t.history() }

// Message returns the message with a key, or nil.
func (v TranscriptView) Message(key string) *chat.Message {
	if e := v.t.conv.byID[key]; e != nil {
		return e.msg
	}
	return nil
}

// HasMessage reports whether the transcript has the message with a key.
func (v TranscriptView) HasMessage(key string) bool { return v.t.conv.byID[key] != nil }

// HasCall reports whether the transcript has the tool call with a key.
func (v TranscriptView) HasCall(key string) bool {
	_, ok := v.t.conv.calls[key]
	return ok
}

// ArgumentsSoFar returns the arguments that an open call has got, as a JSON string. They must be sent again, because the call's
// start event replaces those of the snapshot in the client. It returns "" if there are none, or if the run has restarted the
// call, so that its next arguments replace the old ones.
func (v TranscriptView) ArgumentsSoFar(key string) string {
	ref, ok := v.t.conv.calls[key]
	// streaming has an entry for each call whose arguments are being sent.
	if restarted, streaming := v.t.streaming[key]; !ok || !streaming || restarted || len(ref.call.Args) == 0 {
		return ""
	}
	return jsonbytes.WithQuotes(ref.call.Args)
}

// Spans returns what has started and not ended.
func (v TranscriptView) Spans() *agui.Spans { return &v.t.spans }

// ChunkStreams returns the open streams of *_CHUNK events.
func (v TranscriptView) ChunkStreams() []*agui.ChunkStream { return v.t.chunks.Open }

// UnnamedInLists counts the ids that the transcript has made for the messages of lists that came without one.
func (v TranscriptView) UnnamedInLists() uint64 { return v.t.ids.unnamed.listed }

// RunOf returns the number of the run that added a message, counted from 1. A run's input counts as older than the run.
func (v TranscriptView) RunOf(m *chat.Message) uint64 { return v.t.runOf(m) }

// RunOfID is [TranscriptView.RunOf] by the key alone. It does not know the ids that the transcript has given to duplicates.
func (v TranscriptView) RunOfID(key string) uint64 { return v.t.ids.runOf(key) }

// OpenCalls returns the keys of the calls without a result.
func (v TranscriptView) OpenCalls() map[string]bool { return v.t.conv.openCalls() }

// HasInterruptedCalls reports whether an interrupt was about any call. Otherwise no call waits.
func (v TranscriptView) HasInterruptedCalls() bool { return len(v.t.outcomes.calls) > 0 }

// Waits reports whether the call with a key waits for a decision.
func (v TranscriptView) Waits(key string) bool { return v.t.outcomes.outcome(key) == event.CallWaiting }

// NewestSummary returns what the transcript knows about its newest summary.
func (v TranscriptView) NewestSummary() *NewestSummary { return &v.t.summary }

// FirstAfterSummary returns the message that the newest summary names as the first one that it does not cover, or
// nil if it is gone.
func (v TranscriptView) FirstAfterSummary() *chat.Message {
	t := v.t
	id := jsonbytes.KeyOf(t.summary.before)
	for _, key := range []string{id, t.ids.latest(messageIDs, id)} { // an id can change when earlier runs are deleted
		if e := t.conv.byID[key]; e != nil {
			return e.msg
		}
	}
	return nil
}

// WithMessages returns a transcript with other messages and the same waiting calls. It can only be read.
func (v TranscriptView) WithMessages(messages []*chat.Message) Fold {
	t := newTranscript()
	for _, m := range messages {
		t.push(m)
	}
	t.outcomes = v.t.outcomes
	return t
}
