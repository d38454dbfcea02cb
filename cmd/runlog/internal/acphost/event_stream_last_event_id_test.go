package acphost

import (
	"maps"
	"testing"

	"github.com/runlog/runlog/event"
)

func TestCursors(t *testing.T) {
	want := cursors{"acp-a-x": {Ordinal: 3, Offset: 12}, "acp-a-b": {}}
	text := want.String()
	if text != "acp-a-b@0.0,acp-a-x@3.12" {
		t.Errorf("written as %s", text)
	}
	if got, err := parseCursors(text); err != nil || !maps.Equal(got, want) {
		t.Errorf("read as %v, %v", got, err)
	}
	for _, bad := range []string{",", "a", "a@", "@1.1", "a@1.1,", "a@01.1", "a@1.-1", "a@1.1,a@1.2", "a@1.1 ", "7"} {
		if got, err := parseCursors(bad); err == nil {
			t.Errorf("%q is read as %v", bad, got)
		}
	}
}

func FuzzCursors(f *testing.F) {
	f.Add("acp-a-b@0.0,acp-a-x@3.12")
	f.Add("a@1.1,a@1.2")
	f.Fuzz(func(t *testing.T, text string) {
		all, err := parseCursors(text)
		if err != nil {
			return
		}
		again, err := parseCursors(all.String())
		if err != nil || !maps.Equal(all, again) {
			t.Fatalf("%q: %v, then %v, %v", text, all, again, err)
		}
		for session := range all {
			if event.CheckID("session", string(session)) != nil {
				t.Fatalf("%q names the session %q", text, session)
			}
		}
	})
}
