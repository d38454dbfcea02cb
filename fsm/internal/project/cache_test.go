package project

import (
	"strings"
	"testing"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/tier"
	"github.com/runlog/runlog/projection"
)

func TestLargeTranscriptsDisplaceOnlyEachOther(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	kept := newTranscriptCache(70 << 20)
	chunk := event.Record{Raw: []byte(`{"type":"TEXT_MESSAGE_CHUNK","messageId":"m","delta":"` + strings.Repeat("x", 1<<20) + `"}`)}
	keep := func(thread event.ThreadID, chunks int, want string) {
		key := transcriptKey{thread: thread}
		transcript := kept.acquire(key)
		transcript.fold = projection.New(projection.KindTranscript)
		for range chunks {
			transcript.fold.Apply(chunk)
		}
		kept.release(key, transcript)
		var threads []string
		bytes := 0
		for _, key := range append(kept.usual.byID.Keys(), kept.large.byID.Keys()...) {
			one := kept.entry(key)
			threads, bytes = append(threads, string(key.thread)), bytes+one.size
		}
		if strings.Join(threads, " ") != want || kept.usual.used+kept.large.used != bytes {
			t.Errorf("after %s, %v are kept with %d bytes, in %v and %v", thread, threads, bytes, kept.usual, kept.large)
		}
	}
	keep("small", 1, "small")
	keep("growing", 1, "small growing")
	keep("growing", cachedTranscriptBytes>>20, "small growing")
	keep("huge", 70, "small growing")
	keep("large", 17, "small large")
}
