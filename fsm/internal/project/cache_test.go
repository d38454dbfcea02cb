package project

import (
	"strings"
	"testing"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/projection"
)

func TestATranscriptAboveTheLimitDisplacesNoOther(t *testing.T) {
	t.Parallel()
	kept := newThreadTranscripts()
	chunk := event.Record{Raw: []byte(`{"type":"TEXT_MESSAGE_CHUNK","messageId":"m","delta":"` + strings.Repeat("x", 1<<20) + `"}`)}
	keep := func(thread event.ThreadID, chunks int) {
		key := transcriptKey{thread: thread}
		transcript := kept.take(key)
		transcript.fold = projection.New(projection.KindTranscript)
		for range chunks {
			transcript.fold.Apply(chunk)
		}
		kept.giveBack(key, transcript)
	}
	keep("small", 1)
	bytes := kept.bytes
	keep("large", cachedTranscriptBytes>>20)
	if keys := kept.byID.Keys(); len(keys) != 1 || keys[0].thread != "small" || kept.bytes != bytes {
		t.Errorf("%v are kept, with %d bytes", keys, kept.bytes)
	}
}
