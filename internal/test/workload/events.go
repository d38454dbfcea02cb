package workload

import (
	"fmt"
	"strings"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
)

const (
	started   = `{"type":"RUN_STARTED"}`
	finished  = `{"type":"RUN_FINISHED"}`
	failed    = `{"type":"RUN_ERROR","message":"m"}`
	cancelled = `{"type":"RUN_FINISHED","outcome":{"type":"cancelled"}}`
)

func parse(raws ...string) (events []event.Event) {
	for _, raw := range raws {
		e, err := event.ParseEvent([]byte(raw))
		if err != nil {
			panic(fmt.Sprintf("%s: %v", raw, err))
		}
		events = append(events, e)
	}
	return events
}

// content draws events for the middle of a run. They do not always fit its grammar.
func content(w *Workload) []string {
	id := of(w, "a", "b")
	if w.has(command.LevelSteps) && w.oneIn(4) {
		return []string{`{"type":"RAW","source":"runlog.record","event":{"step":"s"` + sometimes(w, 3, `,"interrupted":true`) + `}}`}
	}
	if w.has(command.LevelConversations) && w.oneIn(8) { // nodes compress it for the log, and it can fill a segment
		file := `{"type":"CUSTOM","name":"file","value":"` + strings.Repeat(w.name(`a line\n`), of(w, 1000, 1000, 3000, 8000)) + `"}`
		return append(sometimes(w, 2, content(w)), file)
	}
	if w.oneIn(30) { // more than a cancel closes at once
		var raws []string
		for range 20 {
			raws = append(raws, `{"type":"TEXT_MESSAGE_START","messageId":"`+w.name(strings.Repeat("m", command.MaxClosingAtOnce/20))+`"}`)
		}
		return raws
	}
	raws := of(w,
		[]string{`{"type":"CUSTOM","name":"n","value":1}`},
		[]string{`{"type":"TEXT_MESSAGE_CHUNK","messageId":"` + id + `","delta":"x"}`},
		[]string{`{"type":"TEXT_MESSAGE_START","messageId":"` + id + `"}`, `{"type":"TEXT_MESSAGE_END","messageId":"` + id + `"}`},
		[]string{
			`{"type":"TOOL_CALL_START","toolCallId":"` + id + `","toolCallName":"n"}`, `{"type":"TOOL_CALL_END","toolCallId":"` + id + `"}`,
			`{"type":"TOOL_CALL_RESULT","toolCallId":"` + id + `","messageId":"r","content":"x"}`,
		})
	return of(w, raws, []string{of(w, raws...)})
}

// beginning draws a RUN_STARTED that names its thread.
func beginning(w *Workload, thread event.ThreadID, more string) string {
	return fmt.Sprintf(`{"type":"RUN_STARTED","threadId":%q%s%s}`, thread, sometimes(w, 8, `,"parentRunId":"r1"`), more)
}

func interruptIDs(w *Workload) []string { return strings.Fields(of(w, "q", "q", "q", "q", "p", "q p")) }

// raising draws a RUN_FINISHED with interrupts.
func raising(w *Workload) string {
	var all []string
	for _, id := range interruptIDs(w) {
		terms := sometimes(w, 3, `,"expiresAt":"`+time.UnixMilli(int64(w.soon())).UTC().Format(time.RFC3339Nano)+`"`)
		if w.uses(senders, 4) {
			terms += `,"metadata":{"runlog.needs":"write"}`
		} else if w.has(command.LevelLifetimes) {
			terms += sometimes(w, 4, `,"metadata":{"runlog.expects":"approval"}`)
		}
		if w.has(command.LevelConversations) {
			terms += sometimes(w, 2, `,"toolCallId":"a"`)
		}
		all = append(all, `{"id":"`+id+`","reason":"r"`+terms+`}`)
	}
	return `{"type":"RUN_FINISHED","outcome":{"type":"interrupt","interrupts":[` + strings.Join(all, ",") + `]}}`
}

// resuming draws a RUN_STARTED with decisions.
func resuming(w *Workload, thread event.ThreadID) string {
	var all []string
	for _, id := range append(interruptIDs(w), sometimes(w, 30, []string{"q"})...) {
		payload := `,"payload":1`
		if w.has(command.LevelLifetimes) {
			payload = of(w, payload, `,"payload":{"approved":true}`, `,"payload":{"approved":false}`)
		}
		if w.has(command.LevelConversations) {
			payload += sometimes(w, 2, `,"metadata":{"runlog.askedBy":"r1"}`)
		}
		all = append(all, `{"interruptId":"`+id+`","status":"`+of(w, "resolved", "resolved", "cancelled")+`"`+sometimes(w, 2, payload)+`}`)
	}
	return beginning(w, thread, `,"input":{"resume":[`+strings.Join(all, ",")+`]}`)
}
