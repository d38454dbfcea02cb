package command

import (
	"bytes"
	"errors"
	"reflect"
	"strings"
	"testing"

	"github.com/runlog/runlog/event"
)

var padding = []byte(strings.Repeat("x", 2*maxFinalCommandBytes))

// squeeze stands for a compressor. It knows only padding.
func squeeze(e event.Event) []byte {
	raw := e.Raw
	if !bytes.Contains(raw, padding) {
		return nil
	}
	return bytes.ReplaceAll(raw, padding, []byte{0})
}

func unsqueeze(frame []byte, _ int) ([]byte, error) {
	return bytes.ReplaceAll(frame, []byte{0}, padding), nil
}

// sampleAppend returns a signed append with a large event and another one.
func sampleAppend(t *testing.T, last string) *Append {
	events, err := event.ParseBody([]byte(`{"type":"CUSTOM","name":"\ud83d","value":[12345678901234567890,"` + string(padding) + `"]}` + last))
	if err != nil {
		t.Fatal(err)
	}
	epoch := event.Epoch(3)
	return &Append{event.Batch{Run: "r", Epoch: &epoch, Producer: &event.Producer{ID: "p"}, BodyHash: 7, Events: events, Sender: &event.Sender{Key: "k", Sub: "s", Writes: true}}}
}

func TestCompressedAppendKeepsItsContent(t *testing.T) {
	t.Parallel()
	for _, sender := range []*event.Sender{nil, {Key: "k", Sub: "s", Writes: true}} {
		a := sampleAppend(t, `{"type":"RUN_FINISHED"}`)
		a.Sender = sender
		decoded, err := Decode(Encode(nil, a.Compress(squeeze)))
		if err != nil {
			t.Fatal(err)
		}
		c := decoded.(*CompressedAppend)
		if got, err := c.Decompress(unsqueeze); err != nil || !reflect.DeepEqual(got, a) {
			t.Errorf("the append of %v has changed: %v", sender, err)
		}
		for _, failure := range []error{nil, errors.New("damaged")} {
			if _, err := c.Decompress(func(frame []byte, _ int) ([]byte, error) { return frame, failure }); err == nil {
				t.Errorf("wrong content with the error %v is accepted", failure)
			}
		}
	}
}

func TestCompressedAppendCountsItsWholeSize(t *testing.T) {
	t.Parallel()
	a := sampleAppend(t, `{"type":"RUN_FINISHED"}`)
	c := a.Compress(squeeze)
	plain, compressed := Encode(nil, a), Encode(nil, c)
	entry := func(c Command) []byte { return AppendEntry(nil, Entry{Commands: []Command{c, DeleteRun{"r"}, c}}) }
	for name, more := range map[string]int{
		"Size":      Size(compressed) - len(plain),
		"Cost":      Cost(compressed) - Cost(plain),
		"EntrySize": EntrySize(entry(c)) - len(entry(a)),
	} {
		if more < 0 || more > 16 {
			t.Errorf("%s differs by %d bytes", name, more)
		}
	}
	if !Grows(compressed) {
		t.Error("full disks would accept it")
	}
	if run, epoch, ok := AppendTarget(compressed); run != "r" || epoch != 3 || !ok || !Repeatable(c) {
		t.Errorf("run %q, epoch %d, %v, repeatable: %v", run, epoch, ok, Repeatable(c))
	}
	compressed[5] ^= 2
	if _, err := Decode(compressed); err == nil {
		t.Error("a wrong number of saved bytes is accepted")
	}
}
