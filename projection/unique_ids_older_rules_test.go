package projection

import (
	"bytes"
	"testing"

	"pgregory.net/rapid"

	"github.com/runlog/runlog/projection/internal/foldtest"
)

// A cached transcript stands in for an older kind only if they are equal.
func TestEqualsOlder(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		run := foldtest.AnyRun(t)
		transcript := foldAll(KindTranscript, run)
		for _, kind := range []Kind{KindLevel15Transcript, KindLevel17Transcript, KindLevel18Transcript} {
			got, want := transcript.AppendJSON(nil), foldAll(kind, run).AppendJSON(nil)
			if EqualsOlder(transcript, kind) && !bytes.Equal(got, want) {
				t.Fatalf("got %s, but the %s is %s", got, kind, want)
			}
		}
	})
}
