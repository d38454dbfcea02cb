package main

import (
	"encoding/json"
	"strings"
	"testing"
)

func TestRun(t *testing.T) {
	t.Parallel()
	in := `{"events":[{"type":"RUN_STARTED"},{"type":"TEXT_MESSAGE_CHUNK","messageId":"m","delta":"<a>"}]}` + "\n\n" + `{"events":[]}`
	want := `{"events":[{"type":"RUN_STARTED"},{"type":"TEXT_MESSAGE_CHUNK","messageId":"m","delta":"<a>"}],"prefixes":[{"messages":[],"state":{}},{"messages":[{"id":"m","role":"assistant","content":"<a>"}],"state":{}}],` +
		`"preludes":[[{"type":"RUN_STARTED","threadId":"t","runId":"r"},{"type":"MESSAGES_SNAPSHOT","messages":[]}]]}` + "\n" + `{"events":null,"prefixes":null}` + "\n"
	var out strings.Builder
	tell := func(events []json.RawMessage, held []string) any { return fold(events, held, true) }
	if err := run(strings.NewReader(in), &out, tell); err != nil || out.String() != want {
		t.Errorf("got %s, %v; want %s", out.String(), err, want)
	}
	if err := run(strings.NewReader("nonsense\n"), &out, tell); err == nil {
		t.Error("nonsense was read as a run")
	}
}
