package projection

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"hash"
	"maps"
	"math"
	"os"
	"slices"
	"strconv"
	"testing"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/corpus"
	"github.com/runlog/runlog/projection/internal/foldtest"
)

// Runs of one agent, three in a row as one thread. At the end of each run, the folds give the same
// result as the client. testdata/corpus-threads.ndjson has hashes of these results, which test/agui writes ("npm
// run golden").
func TestThreadsOfTheCorpus(t *testing.T) {
	t.Parallel()
	byName := map[string][]event.Record{}
	for _, r := range corpus.OfAgents(t) {
		rs := foldtest.Records(r.Events)
		for i, rec := range rs {
			if bytes.Contains(rec.Raw, []byte(`"RUN_FINISHED"`)) || bytes.Contains(rec.Raw, []byte(`"RUN_ERROR"`)) {
				rs = rs[:i+1]
				break
			}
		}
		byName[r.Name] = rs
	}
	golden, err := os.ReadFile("testdata/corpus-threads.ndjson")
	if err != nil {
		t.Fatal(err)
	}
	compared, least, recorded := 0, 20, corpus.Recorded(t) != nil
	if recorded {
		least += 400
	}
	for line := range bytes.SplitSeq(bytes.TrimSpace(golden), []byte("\n")) {
		var thread struct{ Runs, Ends []string }
		if err := json.Unmarshal(line, &thread); err != nil {
			t.Fatal(err)
		}
		if !recorded && !corpus.IsGenerated(thread.Runs[0]) {
			continue
		}
		transcript, level15, state := New(KindTranscript), New(KindLevel15Transcript), New(KindState)
		names := NamesOf(New(KindTranscript))
		for i, want := range thread.Ends {
			run, ok := byName[thread.Runs[i]]
			if !ok {
				t.Fatalf("the corpus has no run %s", thread.Runs[i])
			}
			for f, rs := range map[Fold][]event.Record{transcript: run, level15: withNames(names, run), state: run} {
				BeginRun(f, event.RunID(thread.Runs[i]))
				for _, r := range rs {
					f.Apply(r)
				}
			}
			held := state.AppendJSON(slices.Concat([]byte(`{"messages":`), inClientOrder(t, transcript, level15), []byte(`,"state":`)))
			if got := digest(t, append(held, '}')); got != want {
				t.Errorf("%v after run %d: digest %s, want %s of\n%.3000s", thread.Runs, i, got, want, held)
			}
			compared++
		}
	}
	if compared < least {
		t.Errorf("only %d ends of runs were compared", compared)
	}
}

// digest gives the same hash as test/agui/digest.mjs.
func digest(t testing.TB, raw []byte) string {
	h := sha256.New()
	digestValue(t, h, foldtest.ParseValue(t, raw))
	return hex.EncodeToString(h.Sum(nil))
}

func digestValue(t testing.TB, h hash.Hash, v foldtest.Value) {
	head := func(letter byte, count int) {
		h.Write(binary.BigEndian.AppendUint32([]byte{letter}, uint32(count)))
	}
	text := func(s string) {
		head('s', len(s)/2)
		h.Write([]byte(s))
	}
	switch v.Kind {
	case 'n', 't', 'f':
		head(v.Kind, 0)
	case '0':
		n, err := strconv.ParseFloat(v.Text, 64)
		if err != nil && !foldtest.IsRange(err) {
			t.Fatal(fmt.Errorf("number %s: %w", v.Text, err))
		}
		head('d', 0)
		h.Write(binary.BigEndian.AppendUint64(nil, math.Float64bits(n)))
	case '"':
		text(v.Text)
	case '[':
		head('a', len(v.Elems))
		for _, e := range v.Elems {
			digestValue(t, h, e)
		}
	case '{':
		head('o', len(v.Fields))
		for _, name := range slices.Sorted(maps.Keys(v.Fields)) {
			text(name)
			digestValue(t, h, v.Fields[name])
		}
	}
}
