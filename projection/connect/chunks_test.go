package connect

import (
	"strings"
	"testing"

	"github.com/runlog/runlog/projection"
	"github.com/runlog/runlog/projection/internal/foldtest"
)

// If an added event has ended the client's stream, the client gets all arguments again, however they were divided.
func TestJoinedRepeatsLongArguments(t *testing.T) {
	t.Parallel()
	const opening = `{"type":"TOOL_CALL_CHUNK","toolCallId":"c","toolCallName":"f"`
	client := Join("r", "t", foldAll(projection.KindTranscript, nil))
	client.Event([]byte(opening + "}"))
	args := ""
	for i, size := range []int{1, argBlockBytes - 2, 1, 1, 3 * argBlockBytes, 2, argBlockBytes, 5} {
		delta := strings.Repeat(string(rune('a'+i)), size)
		raw := []byte(`{"type":"TOOL_CALL_CHUNK","delta":"` + delta + `"}`)
		client.synthesize([]byte(`{"type":"STATE_DELTA","delta":[]}`))
		got := client.Event(raw)
		if want := opening + `,"delta":"` + args + `"}`; len(got) != 2 || string(got[0]) != want {
			t.Fatalf("before delta %d, the client gets %s, want %s", i, foldtest.Lines(got), want)
		}
		args += delta
		clear(raw)
	}
}
