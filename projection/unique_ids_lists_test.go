package projection

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/runlog/runlog/event"
)

// heard processes runs and returns "id:content" of each message. first is the number of the first run in its thread.
func heard(first uint64, runs ...[]string) string {
	f := New(KindTranscript)
	for i, run := range runs {
		BeginRun(f, event.RunID(fmt.Sprint(i)))
		NumberRun(f, first+uint64(i))
		for _, raw := range run {
			f.Apply(event.Record{Raw: []byte(raw)})
		}
	}
	var list []string
	for _, m := range History(f) {
		var v struct{ ID, Content, ToolCallID string }
		if err := json.Unmarshal(m, &v); err != nil {
			panic(err)
		}
		if v.ToolCallID != "" {
			v.Content += "→" + v.ToolCallID
		}
		list = append(list, v.ID+":"+v.Content)
	}
	return strings.Join(list, " ")
}

func textMessage(text string) []string {
	return []string{`{"type":"RUN_STARTED"}`, `{"type":"TEXT_MESSAGE_START","messageId":"m"}`,
		`{"type":"TEXT_MESSAGE_CONTENT","messageId":"m","delta":"` + text + `"}`, `{"type":"RUN_FINISHED"}`}
}

// Repeated messages in a snapshot or an input are recognised by the producer's ids, and by the ids that transcripts
// show.
func TestListsOfReusedIDs(t *testing.T) {
	t.Parallel()
	one, two := textMessage("one"), textMessage("two")
	message := func(id, text string) string { return `{"id":"` + id + `","role":"assistant","content":"` + text + `"}` }
	snapshot := func(list ...string) []string {
		return []string{`{"type":"RUN_STARTED"}`, `{"type":"MESSAGES_SNAPSHOT","messages":[` + strings.Join(list, ",") + `]}`}
	}
	input := func(list ...string) []string {
		return []string{`{"type":"RUN_STARTED","input":{"messages":[` + strings.Join(list, ",") + `]}}`}
	}
	for _, c := range []struct {
		name, want string
		last       []string
	}{
		{"the host's whole history", "m:ONE m--r2:TWO", snapshot(message("m", "ONE"), message("m", "TWO"))},
		{"more than the thread has", "m:ONE m--r2:TWO m--r3:THREE", snapshot(message("m", "ONE"), message("m", "TWO"), message("m", "THREE"))},
		{"the end of the history", "m--r2:TWO", snapshot(message("m", "TWO"))},
		{"ids of the transcript", "m--r2:TWO m:ONE", snapshot(message("m--r2", "TWO"), message("m", "ONE"))},
		{"a message listed twice", "m:ONE m--r2:TWO n:x", snapshot(message("m", "ONE"), message("m", "TWO"), message("n", "x"), message("n", "x"))},
		{"a client's history", "m:one m--r2:two n:x", input(message("m", "one"), message("m--r2", "two"), message("n", "x"))},
		{"a host's history as input", "m:one m--r2:two n:x", input(message("m", "one"), message("m", "two"), message("n", "x"))},
	} {
		if got := heard(1, one, two, c.last); got != c.want {
			t.Errorf("%s:\n got %s\nwant %s", c.name, got, c.want)
		}
	}
}

// A result finds its call by either id, also if the run that first had the id has been purged.
func TestResultsForReusedIDs(t *testing.T) {
	t.Parallel()
	call := []string{`{"type":"RUN_STARTED"}`, `{"type":"TOOL_CALL_START","toolCallId":"c","toolCallName":"f"}`, `{"type":"TOOL_CALL_END","toolCallId":"c"}`}
	result := func(id, content string) string {
		return `{"type":"TOOL_CALL_RESULT","toolCallId":"` + id + `","messageId":"r` + content + `","content":"` + content + `"}`
	}
	calls := append(append([]string{}, call...), `{"type":"RUN_FINISHED"}`)
	first := append(append([]string{}, call...), result("c", "1"), `{"type":"RUN_FINISHED"}`)
	for _, id := range []string{"c", "c--r2"} {
		byEvent := []string{`{"type":"RUN_STARTED"}`, result(id, "2")}
		byInput := []string{`{"type":"RUN_STARTED","input":{"messages":[{"id":"r2","role":"tool","toolCallId":"` + id + `","content":"2"}]}}`}
		for _, last := range [][]string{byEvent, byInput} {
			if got, want := heard(1, first, calls, last), "c: r1:1→c c--r2: r2:2→c--r2"; got != want {
				t.Errorf("%s:\n got %s\nwant %s", last, got, want)
			}
			if got, want := heard(2, calls, last), "c: r2:2→c"; got != want {
				t.Errorf("after a purge, %s:\n got %s\nwant %s", last, got, want)
			}
		}
	}
}

// A run is read without its thread, so it knows the first call "c" only by its result. No call has a parent, so all their
// messages have the id "c", too.
func TestSnapshotsWithTheMessageOfAnUnseenCall(t *testing.T) {
	t.Parallel()
	const call = `{"id":"c","role":"assistant","toolCalls":[{"id":"c","type":"function","function":{"name":"f","arguments":"%d"}}]}`
	result := func(n int) string {
		return fmt.Sprintf(`{"id":"m%d","role":"tool","toolCallId":"c","content":"result %[1]d"}`, n)
	}
	run := []string{`{"type":"RUN_STARTED","input":{"messages":[` + result(0) + `]}}`}
	listed := []string{`{"id":"u","role":"user","content":"go"}`, fmt.Sprintf(call, 0), result(0)}
	for n := 1; n <= 2; n++ {
		listed = append(listed, fmt.Sprintf(call, n), result(n))
		run = append(run, `{"type":"TOOL_CALL_START","toolCallId":"c","toolCallName":"f"}`, `{"type":"TOOL_CALL_END","toolCallId":"c"}`,
			`{"type":"MESSAGES_SNAPSHOT","messages":[`+strings.Join(listed, ",")+`]}`)
	}
	tools, transcript := New(KindTools), New(KindTranscript)
	for _, raw := range run {
		tools.Apply(event.Record{Raw: []byte(raw)})
		transcript.Apply(event.Record{Raw: []byte(raw)})
	}
	var calls []struct{ Arguments, Result string }
	if err := json.Unmarshal(tools.AppendJSON(nil), &calls); err != nil {
		t.Fatal(err)
	}
	if got, want := fmt.Sprint(calls), "[{1 result 1} {2 result 2}]"; got != want {
		t.Errorf("the calls are %s, want %s", got, want)
	}
	if !DiffersFromLevel17(transcript) {
		t.Error("the hosts of an older run would get the new ids")
	}
}
