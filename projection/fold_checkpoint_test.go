package projection

import (
	"bytes"
	"encoding/json"
	"errors"
	"testing"

	"pgregory.net/rapid"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/corpus"
	"github.com/runlog/runlog/projection/internal/agui"
	"github.com/runlog/runlog/projection/internal/chat"
	"github.com/runlog/runlog/projection/internal/foldtest"
)

var kinds = []Kind{KindTranscript, KindTools, KindState, KindOutline, KindLevel15Transcript, KindLevel17Transcript, KindLevel18Transcript}

// A fold that was restored from a checkpoint gives the same bytes as the original one, at any event. A new checkpoint
// of it is also the same.
func TestCheckpointAnywhere(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		run := foldtest.AnyRun(t)
		cut := rapid.IntRange(0, len(run)).Draw(t, "cut")
		for _, kind := range kinds {
			checkCut(t, kind, run, cut)
		}
	})
}

func TestCheckpointAnywhereInTheCorpus(t *testing.T) {
	t.Parallel()
	for _, r := range corpus.OfAgents(t) {
		run := foldtest.Records(r.Events)
		for _, kind := range kinds {
			for _, cut := range []int{0, 1, len(run) / 3, len(run) / 2, len(run) - 1} {
				checkCut(t, kind, run, cut)
			}
		}
	}
}

func checkCut(t foldtest.Fataler, kind Kind, run []event.Record, cut int) {
	whole := foldAll(kind, run)
	f := foldAll(kind, run[:cut])
	data, err := f.MarshalBinary()
	if err != nil {
		t.Fatalf("%s: marshal at %d: %v", kind, cut, err)
	}
	if again, _ := f.MarshalBinary(); !bytes.Equal(again, data) {
		t.Fatalf("%s: two checkpoints at %d differ", kind, cut)
	}
	g := New(kind)
	if err := g.UnmarshalBinary(data); err != nil {
		t.Fatalf("%s: unmarshal at %d: %v", kind, cut, err)
	}
	clear(data) // the fold keeps no reference to it
	if got, want := g.AppendJSON(nil), f.AppendJSON(nil); !bytes.Equal(got, want) {
		t.Fatalf("%s: the checkpoint at %d holds\n%s, want\n%s", kind, cut, got, want)
	}
	for _, r := range run[cut:] {
		g.Apply(r)
	}
	got, want := g.AppendJSON(nil), whole.AppendJSON(nil)
	if !bytes.Equal(got, want) {
		t.Fatalf("%s: cut at %d\n got %s\nwant %s", kind, cut, got, want)
	}
	if !json.Valid(got) {
		t.Fatalf("%s: not JSON: %s", kind, got)
	}
	restored, _ := g.MarshalBinary()
	direct, _ := whole.MarshalBinary()
	if !bytes.Equal(restored, direct) {
		t.Fatalf("%s: cut at %d: the folds' checkpoints differ\n%q\n%q", kind, cut, restored, direct)
	}
	if a, b := g.Size(), len(got); 4*a < b || a > 4*b+400*(len(run)+1) {
		t.Fatalf("%s: Size says %d of %d bytes", kind, a, b)
	}
}

// A fold must not keep the caller's bytes, because they can change.
func TestFoldKeepsNoReference(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		run := foldtest.AnyRun(t)
		for _, kind := range kinds {
			want := foldAll(kind, run).AppendJSON(nil)
			f := New(kind)
			for _, r := range run {
				r.Raw = bytes.Clone(r.Raw)
				f.Apply(r)
				for i := range r.Raw {
					r.Raw[i] = 'X'
				}
			}
			if got := f.AppendJSON(nil); !bytes.Equal(got, want) {
				t.Fatalf("%s:\n got %s\nwant %s", kind, got, want)
			}
		}
	})
}

func TestUnmarshalRejects(t *testing.T) {
	t.Parallel()
	for _, kind := range kinds {
		f := foldAll(kind, ownRuns(t)[0].Records)
		data, err := f.MarshalBinary()
		if err != nil {
			t.Fatal(err)
		}
		want := f.AppendJSON(nil)
		for _, bad := range [][]byte{nil, {byte(kind)}, append([]byte{byte(kind), 99}, data[2:]...), append([]byte{9, 1}, data[2:]...)} {
			if err := f.UnmarshalBinary(bad); !errors.Is(err, ErrVersion) {
				t.Errorf("%s: %v, want ErrVersion", kind, err)
			}
		}
		for cut := 2; cut < len(data); cut++ {
			if err := f.UnmarshalBinary(data[:cut]); !errors.Is(err, ErrCorrupt) {
				t.Errorf("%s cut at %d: %v, want ErrCorrupt", kind, cut, err)
			}
		}
		if err := f.UnmarshalBinary(append(bytes.Clone(data), 0)); !errors.Is(err, ErrCorrupt) {
			t.Errorf("%s: a trailing byte: %v, want ErrCorrupt", kind, err)
		}
		if got := f.AppendJSON(nil); !bytes.Equal(got, want) {
			t.Errorf("%s: a refused checkpoint changed the fold", kind)
		}
	}
}

// A checkpoint is rejected if it has values that no events can give.
func TestUnmarshalRejectsImpossibleValues(t *testing.T) {
	t.Parallel()
	for name, f := range map[string]Fold{
		"an id that is no string":      &toolsFold{list: []*toolCall{{id: "7"}}},
		"a call that is not listed":    &toolsFold{started: []*toolCall{{}}},
		"a text stream without a role": &toolsFold{chunks: agui.ChunkStreams{Open: []*agui.ChunkStream{{Kind: agui.StreamText}}}},
		"an unknown role":              &outlineFold{messages: []*messageTiming{{role: chat.RoleOther + 1}}},
		"an activity without content":  &transcriptFold{conv: conversation{head: &entry{msg: &chat.Message{Role: chat.RoleActivity}}}},
	} {
		data, _ := f.MarshalBinary()
		if err := f.UnmarshalBinary(data); !errors.Is(err, ErrCorrupt) {
			t.Errorf("%s: %v, want ErrCorrupt", name, err)
		}
	}
	if err := New(KindTranscript).UnmarshalBinary([]byte{byte(KindTranscript), transcriptVersion, 0, 1, 0}); !errors.Is(err, ErrCorrupt) {
		t.Errorf("a place without a message: %v, want ErrCorrupt", err)
	}
}
