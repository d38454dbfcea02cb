package ssereader

import (
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/runlog/runlog/event"
)

// TestFrames: comments, unknown fields and missing spaces are accepted. An event that the end of the stream
// cuts off is dropped.
func TestFrames(t *testing.T) {
	t.Parallel()
	f := New(strings.NewReader("retry: 1000\n\n: heartbeat\n\nid: 3\ndata: {}\n\n:\n\nevent: x\nid:4\ndata:{\"a\":\"b: c\"}\n\nid: 5\ndata: {"))
	for _, want := range []struct {
		offset event.Offset
		raw    string
	}{{3, "{}"}, {4, `{"a":"b: c"}`}} {
		rec, err := f.NextRecord()
		if err != nil || rec.Offset != want.offset || string(rec.Raw) != want.raw {
			t.Fatalf("%d %s %v, want %v", rec.Offset, rec.Raw, err, want)
		}
	}
	if _, err := f.NextRecord(); !errors.Is(err, io.EOF) {
		t.Fatal(err)
	}
}

// TestFramesLong: an event of the largest size is read.
func TestFramesLong(t *testing.T) {
	t.Parallel()
	raw := strings.Repeat("x", event.MaxEventBytes)
	rec, err := New(strings.NewReader("id: 0\ndata: " + raw + "\n\n")).NextRecord()
	if err != nil || string(rec.Raw) != raw {
		t.Fatalf("%d bytes, %v", len(rec.Raw), err)
	}
}

// TestFramesOfAnotherServer: a stream that does not come from runlog gives an error.
func TestFramesOfAnotherServer(t *testing.T) {
	t.Parallel()
	for _, s := range []string{"data: {}\n\n", "id: x\ndata: {}\n\n", "id: -1\ndata: {}\n\n"} {
		if _, err := New(strings.NewReader(s)).NextRecord(); !errors.Is(err, ErrFormat) {
			t.Errorf("%q: %v", s, err)
		}
	}
}

// FuzzFrames: with any input the reader ends, with or without an error.
func FuzzFrames(f *testing.F) {
	f.Add("retry: 1000\n\nid: 3\ndata: {}\n\n")
	f.Add(":\n\n\n\ndata\nid\n\n")
	f.Fuzz(func(t *testing.T, s string) {
		frames := New(strings.NewReader(s))
		for n := 0; ; n++ {
			if _, err := frames.NextRecord(); err != nil {
				return
			}
			if n > len(s) {
				t.Fatal("more frames than bytes")
			}
		}
	})
}
