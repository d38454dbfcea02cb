package projection

import (
	"iter"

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
