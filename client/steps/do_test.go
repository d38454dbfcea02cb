package steps_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/client/steps"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/tier"
)

func TestStoredForm(t *testing.T) {
	type sum struct {
		N      uint64
		hidden int
	}
	onStage(t, func(s *stage) {
		agent := func(ctx context.Context, n uint64, text string) {
			call(ctx, "a/1", "b", "c")
			got := must(steps.Do(ctx, "50%#", func(ctx context.Context, _ *steps.Step) (sum, error) {
				return sum{must(steps.Do(ctx, "model", returning(n, nil))), 0}, nil
			}))
			a := must(steps.Tool(ctx, "a/1", returning(text, nil)))
			b := must(steps.Tool(ctx, "b", returning(sum{N: n}, nil)))
			_, err := steps.Tool(ctx, "c", returning(0, errors.New(text+"\xff")))
			failed, _ := errors.AsType[*steps.Error](err)
			s.wantLines([]string{fmt.Sprint(got, a, b, []string{failed.Step, failed.Text})}, "{12345678901234567890 0}[\"<\"]{12345678901234567890 0} [tool:c#1 [\"<\"]\uFFFD]")
		}
		s.host(event.ErrFenced, func(ctx context.Context) error {
			agent(ctx, 12345678901234567890, `["<"]`)
			return s.replace(ctx)
		})
		s.host(nil, func(ctx context.Context) error { agent(ctx, 2, "something else"); return nil })
		s.wantLines(s.records(),
			`{"begin":"model#1"}`, `{"step":"model#1","value":null}`,
			`{"begin":"50%25%23#1"}`, `{"begin":"50%25%23#1/model#1"}`,
			`{"step":"50%25%23#1/model#1","value":12345678901234567890}`, `{"step":"50%25%23#1","value":{"N":12345678901234567890}}`,
			`{"begin":"tool:a%2F1#1"}`, `{"step":"tool:a%2F1#1","result":"text"}`,
			`{"begin":"tool:b#1"}`, `{"step":"tool:b#1","result":"json"}`,
			`{"begin":"tool:c#1"}`, `{"step":"tool:c#1","error":"[\"<\"]`+"\uFFFD"+`"}`)
		s.wantTranscript("assistant:  → f({}) → f({}) → f({})", `tool: ["<"]`, `tool: {"N":12345678901234567890}`, "tool: The tool failed.")
	})
}

func TestOneAppendForEachQuickStep(t *testing.T) {
	onStage(t, func(s *stage) {
		cost := func(what string, want int64, step func()) {
			before := s.appends.Load()
			if step(); s.appends.Load()-before != want {
				s.Errorf("%s needed %d appends, want %d", what, s.appends.Load()-before, want)
			}
		}
		agent := func(ctx context.Context, each, live int64) {
			cost("a step with calls", each, func() { call(ctx, "a", "b") })
			cost("a tool", each, func() { must(steps.Tool(ctx, "a", returning("ok", nil))) })
			cost("a failed tool", each, func() { _, _ = steps.Tool(ctx, "b", returning("", errors.New("no"))) })
			cost("a step with one delta", each+live, func() {
				must(steps.Do(ctx, "model", func(_ context.Context, s *steps.Step) (int, error) {
					s.Text("Hi")
					s.Emit(event.Event{Raw: []byte(`{"type":"STATE_SNAPSHOT","snapshot":1}`)})
					return 1, nil
				}))
			})
		}
		s.host(event.ErrFenced, func(ctx context.Context) error { agent(ctx, 1, 1); return s.replace(ctx) })
		s.host(nil, func(ctx context.Context) error { agent(ctx, 0, 0); return nil })
	})
}

func TestWhatCannotBeStoredFailsTheStep(t *testing.T) {
	tier.Long(t)
	emit := func(raw string, n int) func(*steps.Step) any {
		return func(s *steps.Step) any {
			for range n {
				s.Emit(event.Event{Raw: []byte(raw)})
			}
			return nil
		}
	}
	onStage(t, func(s *stage) {
		s.host(nil, func(ctx context.Context) error {
			for _, c := range []struct {
				says string
				do   func(*steps.Step) any
			}{
				{"the result cannot be stored as JSON", func(*steps.Step) any { return make(chan int) }},
				{"the arguments of the call c", func(s *steps.Step) any { s.ToolCall("c", "f", func() {}); return nil }},
				{"too_large", func(*steps.Step) any { return strings.Repeat("x", event.MaxEventBytes) }},
				{"too_large", emit(`{"type":"CUSTOM","name":"n","value":1}`, event.MaxBatchEvents)},
				{"too_large", emit(`{"type":"CUSTOM","name":"n","value":"`+strings.Repeat("x", 600_000)+`"}`, 3)},
				{"invalid_event", emit(`{"type":"TEXT_MESSAGE_END","messageId":"unknown"}`, 1)},
				{"invalid_event", emit(`{"type":"CUSTOM"},{"type":"CUSTOM"}`, 1)},
				{"a step cannot emit a step record", emit(`{"type":"RAW","source":"runlog.record","event":{"step":"x#1"}}`, 1)},
			} {
				_, err := steps.Do(ctx, "model", func(_ context.Context, s *steps.Step) (any, error) {
					s.Text("withdrawn")
					return c.do(s), nil
				})
				if failed, ok := errors.AsType[*steps.Error](err); !ok || !strings.HasPrefix(failed.Text, c.says) || !errors.Is(err, steps.ErrResultNotStored) {
					s.Errorf("got %v, want a stored failure that begins with %q", err, c.says)
				}
			}
			return nil
		})
		s.wantTranscript()
	})
}

func TestTextKeepsItsCharacters(t *testing.T) {
	long := strings.Repeat("€😀\x00", 40_000)
	onStage(t, func(s *stage) {
		s.host(nil, func(ctx context.Context) error {
			late := must(steps.Do(ctx, "model", func(_ context.Context, s *steps.Step) (json.RawMessage, error) {
				for _, b := range []byte("é😀") {
					s.Text(string([]byte{b}))
					time.Sleep(100 * time.Millisecond)
				}
				s.Text("")
				s.Text(long)
				time.AfterFunc(time.Second, func() { s.Text("too late") })
				return nil, nil
			}))
			s.wantLines([]string{string(late)}, "null")
			time.Sleep(2 * time.Second)
			return nil
		})
		s.wantTranscript("assistant: é😀" + long)
	})
}

func TestDeadlineOfOneStepIsItsFailure(t *testing.T) {
	onStage(t, func(s *stage) {
		s.host(nil, func(ctx context.Context) error {
			ctx, cancel := context.WithTimeout(ctx, time.Second)
			defer cancel()
			_, _ = steps.Do(ctx, "slow", func(ctx context.Context, _ *steps.Step) (int, error) { <-ctx.Done(); return 0, ctx.Err() })
			return nil
		})
		s.wantLines(s.records(), `{"begin":"slow#1"}`, `{"step":"slow#1","error":"context deadline exceeded"}`)
	})
}

func TestMisuseIsNamed(t *testing.T) {
	wantError := func(t *testing.T, err error, says string) {
		t.Helper()
		if err == nil || !strings.Contains(err.Error(), says) {
			t.Errorf("got %v, want an error with %q", err, says)
		}
	}
	_, err := steps.Do(t.Context(), "a", returning(1, nil))
	wantError(t, err, "must descend")
	_, err = steps.Tool(t.Context(), "", returning(1, nil))
	wantError(t, err, "needs the id")
	onStage(t, func(s *stage) {
		s.host(event.ErrFenced, func(ctx context.Context) error {
			must(steps.Do(ctx, "a", returning("text", nil)))
			return s.replace(ctx)
		})
		var late context.Context
		s.host(nil, func(ctx context.Context) error {
			_, err := steps.Do(ctx, "a", returning(1, nil))
			wantError(s.T, err, "a#1 has another type")
			late = ctx
			return nil
		})
		_, err := steps.Do(late, "b", returning(1, nil))
		wantError(s.T, err, "the agent has returned")
	})
}

func TestFailedToolIsMarked(t *testing.T) {
	onStage(t, func(s *stage) {
		s.host(nil, func(ctx context.Context) error {
			call(ctx, "works", "fails")
			must(steps.Tool(ctx, "works", returning("yes", nil)))
			_, _ = steps.Tool(ctx, "fails", returning("", errors.New("no")))
			return nil
		})
		calls := must(s.client.Tools(s.Context(), s.run, client.View{Linearizable: true})).ToolCalls
		if len(calls) != 2 || calls[0].Failed || !calls[1].Failed {
			s.Errorf("%+v", calls)
		}
	})
}
