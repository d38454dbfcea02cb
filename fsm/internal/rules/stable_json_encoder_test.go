package rules

import (
	"encoding/json"
	"testing"

	"github.com/runlog/runlog/event"
)

// TestLoggedJSON checks the bytes that Apply writes into logs. They must never change, because nodes of all versions
// must write the same.
func TestLoggedJSON(t *testing.T) {
	t.Parallel()
	odd := "\"\\/\b\f\n\r\t\x00\x1f\x7f<é>&\u2028\u2029\U0001f600\xff"
	const oddJSON = `"\"\\/\b\f\n\r\t\u0000\u001f` + "\x7f" + `\u003cé\u003e\u0026\u2028\u2029😀\ufffd"`
	full := event.Change{Change: event.ChangeAcquired, RunID: event.RunID(odd), ThreadID: "t", Status: event.StatusRunning, Epoch: 1<<64 - 1, Holder: "h", Tail: 12, Time: 1700000000000}
	wake := wakeEvent{subscription: "s", stream: event.StreamName(odd), generation: 7, time: 1001}
	for _, c := range []struct{ got, want string }{
		{string(appendChange(nil, &event.Change{})), `{"change":"","runId":"","threadId":"","epoch":0,"tail":0,"time":0}`},
		{string(appendChange(nil, &full)), `{"change":"acquired","runId":` + oddJSON + `,"threadId":"t","status":"running","epoch":18446744073709551615,"holder":"h","tail":12,"time":1700000000000}`},
		{string(wake.appendJSON(nil)), `{"type":"wake","subscription_id":"s","stream":` + oddJSON + `,"generation":7,"ts":1001}`},
	} {
		if c.got != c.want {
			t.Errorf("got  %s\nwant %s", c.got, c.want)
		}
	}
	var back event.Change
	if err := json.Unmarshal(appendChange(nil, &full), &back); err != nil || back.Holder != "h" || back.Time != full.Time || back.Epoch != full.Epoch {
		t.Errorf("read back: %+v, %v", back, err)
	}
}

// FuzzLoggedString: the JSON of any name can be read back as the same name.
func FuzzLoggedString(f *testing.F) {
	f.Add("a\u2028<b>\\\"\x00")
	f.Fuzz(func(t *testing.T, s string) {
		var back string
		if err := json.Unmarshal(appendJSONString(nil, s), &back); err != nil || back != string([]rune(s)) {
			t.Errorf("%q became %q, %v", s, back, err)
		}
	})
}
