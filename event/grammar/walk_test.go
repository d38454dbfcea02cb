package grammar

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/corpus"
)

// walk takes events given as JSON, one a line, and returns where it stopped and why.
func walk(t *testing.T, strict bool, lines ...string) (*Walk, int, string) {
	t.Helper()
	return walkBy(t, Rules{Strict: strict, Reuse: true}, lines...)
}

func walkBy(t *testing.T, rules Rules, lines ...string) (*Walk, int, string) {
	t.Helper()
	rules.Run, rules.Thread = "r", "t"
	w := NewWalk(Progress{}, rules)
	for i, l := range lines {
		e, err := event.ParseEvent([]byte(l))
		if err != nil {
			t.Fatalf("%s: %v", l, err)
		}
		if reason := w.Take(&e.Header); reason != "" {
			return w, i, reason
		}
	}
	return w, len(lines), ""
}

const (
	started   = `{"type":"RUN_STARTED","threadId":"t","runId":"r"}`
	finished  = `{"type":"RUN_FINISHED"}`
	errored   = `{"type":"RUN_ERROR","message":"no"}`
	textStart = `{"type":"TEXT_MESSAGE_START","messageId":"m"}`
	textDelta = `{"type":"TEXT_MESSAGE_CONTENT","messageId":"m","delta":"x"}`
	textEnd   = `{"type":"TEXT_MESSAGE_END","messageId":"m"}`
	callStart = `{"type":"TOOL_CALL_START","toolCallId":"c","toolCallName":"n"}`
	callArgs  = `{"type":"TOOL_CALL_ARGS","toolCallId":"c","delta":"{}"}`
	callEnd   = `{"type":"TOOL_CALL_END","toolCallId":"c"}`
	result    = `{"type":"TOOL_CALL_RESULT","toolCallId":"c","messageId":"tr","content":"ok"}`
	chunkM    = `{"type":"TEXT_MESSAGE_CHUNK","messageId":"m","delta":"x"}`
	chunkN    = `{"type":"TEXT_MESSAGE_CHUNK","messageId":"n","delta":"x"}`
	chunkBare = `{"type":"TEXT_MESSAGE_CHUNK","delta":"x"}`
	custom    = `{"type":"CUSTOM","name":"n","value":1}`
	raw       = `{"type":"RAW","event":1}`
)

func TestStrictRefuses(t *testing.T) {
	t.Parallel()
	cases := []struct {
		name   string
		events []string // the last one is rejected
		reason string
	}{
		{"not RUN_STARTED first", []string{textStart}, "must be RUN_STARTED"},
		{"an unknown type first", []string{`{"type":"NOPE"}`}, "must be RUN_STARTED, but this event has a type that runlog does not know"},
		{"RUN_ERROR alone", []string{errored}, "must be RUN_STARTED"},
		{"RUN_STARTED twice", []string{started, started}, "started already"},
		{"another run's id", []string{`{"type":"RUN_STARTED","runId":"x"}`}, "runId"},
		{"another thread's id", []string{`{"type":"RUN_STARTED","threadId":"x"}`}, "threadId"},
		{"after RUN_FINISHED", []string{started, finished, custom}, "terminal"},
		{"a second terminal", []string{started, finished, errored}, "terminal"},
		{"a terminal after RUN_ERROR", []string{started, errored, finished}, "terminal"},
		{"START of an open id", []string{started, textStart, textStart}, "open already"},
		{"START of an open call", []string{started, callStart, result, callStart}, "open already"},
		{"a chunk for a message that START opened", []string{started, textStart, chunkM}, "open already"},
		{"START of an id that a subagent's chunks opened", []string{started, `{"type":"TEXT_MESSAGE_CHUNK","messageId":"m","subagentRunId":"s"}`, textStart}, "open already"},
		{"CONTENT of no open id", []string{started, textDelta}, "not open"},
		{"CONTENT after END", []string{started, textStart, textEnd, textDelta}, "not open"},
		{"END twice", []string{started, textStart, textEnd, textEnd}, "not open"},
		{"ARGS without START", []string{started, callArgs}, "not open"},
		{"ARGS after END", []string{started, callStart, callEnd, callArgs}, "not open"},
		{"a second result", []string{started, callStart, callEnd, result, result}, "has a result"},
		{"two calls at the same time with one id", []string{started, callStart, callEnd, callStart, callArgs, callEnd, result, result}, "need different ids"},
		{"a second result for an unknown call", []string{started, result, result}, "has a result"},
		{"a second result for a call that started again", []string{started, callStart, callEnd, result, callStart, result, callEnd, result}, "has a result"},
		{"RUN_FINISHED with an open message", []string{started, textStart, finished}, `message "m" is open`},
		{"RUN_FINISHED with an open call", []string{started, callStart, finished}, `tool call "c" is open`},
		{"a first chunk without id", []string{started, chunkBare}, "must carry an id"},
		{"a bare chunk after CUSTOM", []string{started, chunkM, custom, chunkBare}, "must carry an id"},
		{"a first call chunk without name", []string{started, `{"type":"TOOL_CALL_CHUNK","toolCallId":"c"}`}, "toolCallName"},
		{"an explicit delta to a chunk's message", []string{started, chunkM, textDelta}, "not open"},
		{"a missing delta", []string{started, textStart, `{"type":"TEXT_MESSAGE_CONTENT","messageId":"m"}`}, "delta is missing"},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			w, at, reason := walk(t, true, c.events...)
			if at != len(c.events)-1 || !strings.Contains(reason, c.reason) {
				t.Fatalf("stopped at %d with %q, want %d with %q", at, reason, len(c.events)-1, c.reason)
			}
			_ = w
			if _, at, reason := walk(t, false, c.events...); reason != "" && !strings.Contains(reason, "terminal") {
				t.Fatalf("lenient: stopped at %d with %q", at, reason)
			}
		})
	}
}

func TestStrictAccepts(t *testing.T) {
	t.Parallel()
	cases := []struct {
		name   string
		events []string
		open   int
		end    event.Status
	}{
		{"a whole run", []string{started, textStart, textDelta, textEnd, callStart, callArgs, callEnd, result, finished}, 0, event.StatusCompleted},
		{"ids absent", []string{`{"type":"RUN_STARTED"}`, finished}, 0, event.StatusCompleted},
		{"RUN_ERROR with things open", []string{started, textStart, callStart, errored}, 2, event.StatusFailed},
		{"a result before END", []string{started, callStart, result, callArgs, callEnd, finished}, 0, event.StatusCompleted},
		{"a result for an earlier run's call", []string{started, result, finished}, 0, event.StatusCompleted},
		{"a call without result", []string{started, callStart, callEnd, finished}, 1, event.StatusCompleted},
		{"chunks", []string{started, chunkM, chunkBare, raw, chunkBare, chunkN, finished}, 0, event.StatusCompleted},
		{"steps open and unmatched", []string{started, `{"type":"STEP_FINISHED","stepName":"x"}`, `{"type":"STEP_STARTED","stepName":"x"}`, finished}, 1, event.StatusCompleted},
		{"a reasoning span open", []string{started, `{"type":"REASONING_START","messageId":"z"}`, finished}, 1, event.StatusCompleted},
		{"unknown types", []string{started, `{"type":"FOO","messageId":3}`, finished}, 0, event.StatusCompleted},
		{"a message that goes on after a call", []string{started, textStart, textDelta, textEnd, callStart, callEnd, result, textStart, textDelta, textEnd, finished}, 0, event.StatusCompleted},
		{"a call id in every turn", []string{started, callStart, callArgs, callEnd, result, callStart, callArgs, callEnd, result, finished}, 0, event.StatusCompleted},
		{"a call id again after an earlier run's result", []string{started, result, callStart, callEnd, result, finished}, 0, event.StatusCompleted},
		{"a call that is told again before its result", []string{started, callStart, callEnd, callStart, callEnd, result, finished}, 0, event.StatusCompleted},
		{"a call id again, not answered", []string{started, callStart, callEnd, result, callStart, callEnd, finished}, 1, event.StatusCompleted},
		{"a chunk reopening an id", []string{started, chunkM, chunkN, chunkM, finished}, 0, event.StatusCompleted},
		{"one id for a text and a call", []string{started, `{"type":"TEXT_MESSAGE_START","messageId":"c"}`, callStart, callEnd, `{"type":"TEXT_MESSAGE_END","messageId":"c"}`, finished}, 1, event.StatusCompleted},
		{"interrupt", []string{started, `{"type":"RUN_FINISHED","outcome":{"type":"interrupt","interrupts":[{"id":"i","reason":"confirmation"}]}}`}, 0, event.StatusWaiting},
		{"cancelled", []string{started, `{"type":"RUN_FINISHED","outcome":{"type":"cancelled"}}`}, 0, event.StatusCancelled},
		{"a subagent's chunks beside the parent's", []string{started, chunkM, `{"type":"TEXT_MESSAGE_CHUNK","messageId":"s","subagentRunId":"sub","delta":"x"}`, chunkBare, finished}, 0, event.StatusCompleted},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			w, at, reason := walk(t, true, c.events...)
			if reason != "" {
				t.Fatalf("event %d refused: %s", at, reason)
			}
			if len(w.Spans) != c.open || w.End != c.end {
				t.Fatalf("open %+v, end %q", w.Spans, w.End)
			}
		})
	}
}

// TestIdsOnce: the rule for runs before LevelAgentStreams. It is still used when old entries are applied.
func TestIdsOnce(t *testing.T) {
	t.Parallel()
	for _, events := range [][]string{
		{started, textStart, textStart},
		{started, textStart, textEnd, textStart},
		{started, chunkM, chunkN, chunkM},
		{started, callStart, callEnd, result, callStart},
	} {
		w, at, reason := walkBy(t, Rules{Strict: true}, events...)
		if at != len(events)-1 || !strings.Contains(reason, "used before") {
			t.Errorf("%v: stopped at %d with %q, %v", events, at, reason, w.Spans)
		}
	}
	w, _, reason := walkBy(t, Rules{Strict: true}, started, result, callStart, callEnd)
	if reason != "" || len(w.Spans) != 0 {
		t.Errorf("a call after its result: %q, open %v", reason, w.Spans)
	}
}

func TestOpenLimits(t *testing.T) {
	t.Parallel()
	w := NewWalk(Progress{Started: true}, Rules{Strict: true})
	id := func(i int) string { return strings.Repeat("i", 10) + event.Offset(i).String() }
	for i := range MaxOpenSpans {
		if reason := w.Take(&event.Header{Type: event.TypeTextMessageStart, ID: id(i)}); reason != "" {
			t.Fatalf("%d: %s", i, reason)
		}
	}
	if reason := w.Take(&event.Header{Type: event.TypeTextMessageStart, ID: id(MaxOpenSpans)}); !strings.Contains(reason, "at once") {
		t.Fatalf("got %q", reason)
	}
	w = NewWalk(Progress{Started: true}, Rules{Strict: true})
	for i := 0; ; i++ {
		if reason := w.Take(&event.Header{Type: event.TypeTextMessageStart, ID: strings.Repeat("i", 1000) + event.Offset(i).String()}); reason != "" {
			if i < 50 || i > 70 {
				t.Fatalf("refused at %d: %s", i, reason)
			}
			return
		}
	}
}

// TestCorpus: the strict grammar accepts everything that the published verifier accepts, except runs with two results
// for one call.
func TestCorpus(t *testing.T) {
	t.Parallel()
	twice := map[string]bool{
		"12 duplicate result for a call, different messageId": true, "13 duplicate result, same messageId": true,
	}
	for _, run := range corpus.All(t) {
		at, reason := corpusWalk(t, run.Events)
		if run.Verified() && reason != "" && !twice[run.Name] {
			t.Errorf("%s: event %d: %s", run.Name, at, reason)
		}
		if twice[run.Name] && reason == "" {
			t.Errorf("%s is accepted; take it off the list", run.Name)
		}
	}
}

// corpusWalk checks the runs of one line. A RUN_STARTED after a terminal event begins another run.
func corpusWalk(t *testing.T, events []json.RawMessage) (at int, reason string) {
	var w *Walk
	for i, raw := range events {
		e, err := event.ParseEvent(raw)
		if err != nil {
			t.Fatal(err)
		}
		if w == nil || w.Ended() && e.Header.Type == event.TypeRunStarted {
			w = NewWalk(Progress{}, Rules{Strict: true, Reuse: true, Run: e.Header.RunID, Thread: e.Header.ThreadID})
		}
		if w.Ended() {
			return 0, "" // the first end is kept and what follows is rejected
		}
		if reason := w.Take(&e.Header); reason != "" {
			return i, reason
		}
	}
	return 0, ""
}
