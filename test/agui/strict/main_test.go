package main

import (
	"strings"
	"testing"
)

func TestRun(t *testing.T) {
	t.Parallel()
	in := `[{"type":"RUN_STARTED","threadId":"t","runId":"r"},{"type":"TEXT_MESSAGE_START","messageId":"m","name":null}]` + "\n" +
		`[{"type":"RUN_STARTED","threadId":"t","runId":"r"},{"type":"RAW"}]`
	want := `{"events":[{"type":"RUN_STARTED","threadId":"t","runId":"r"},{"type":"TEXT_MESSAGE_START","messageId":"m"}]}` + "\n" +
		`{"refused":"RAW: event is missing"}` + "\n"
	var out strings.Builder
	if err := run(strings.NewReader(in), &out); err != nil || out.String() != want {
		t.Errorf("got %s, %v; want %s", out.String(), err, want)
	}
	if err := run(strings.NewReader("nonsense\n"), &out); err == nil {
		t.Error("nonsense was read as a run")
	}
}
