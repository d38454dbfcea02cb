package projection

import (
	"testing"

	"github.com/cespare/xxhash/v2"
	"pgregory.net/rapid"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/projection/internal/foldtest"
)

// checkHashes fails if a message has changed, and its hash has not. A frontend would keep the old message.
func checkHashes(t foldtest.Fataler, transcript Fold) {
	list := ListHistory(transcript)
	for i := range list.Len() {
		if message := list.Append(nil, i); list.Hash(i) != xxhash.Sum64(message) {
			t.Fatalf("the hash of %s is out of date", message)
		}
	}
}

func checkHashesAfterEach(t foldtest.Fataler, records []event.Record) {
	transcript := New(KindTranscript)
	for _, r := range records {
		transcript.Apply(r)
		checkHashes(t, transcript)
	}
}

func TestHashesFollowChanges(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) { checkHashesAfterEach(t, foldtest.AnyRun(t)) })
}
