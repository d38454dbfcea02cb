package steps_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/client/steps"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/tier"
)

// test/steps has the rules for an interrupt that opens again. These tests are about what only Go has.

const (
	payID    = "pay/1"
	approval = `{"resume":[{"interruptId":"ok","status":"resolved","payload":true}]}`
	lost     = `{"status":"interrupted","reason":"host_lost"}`
)

// start begins the next run of the thread.
func (s *stage) start(run event.RunID, input string) *client.Handle {
	s.run = run
	return must(s.client.Start(s.Context(), client.NewRun{RunID: run, ThreadID: "t", Holder: "h", Input: []byte(input), TakeoverMs: new(int64(60_000))}))
}

// ask plays a run that calls a tool and asks for its approval.
func (s *stage) ask() {
	_ = steps.Run(s.Context(), s.start("asks", "{}"), func(ctx context.Context) error {
		call(ctx, payID)
		return steps.Interrupt(ctx, steps.Question{ID: "ok", ToolCallID: payID})
	})
}

// loseInTool plays a run that is lost in the approved tool.
func (s *stage) loseInTool() {
	h := s.start("pays", approval)
	_ = steps.Run(s.Context(), h, func(ctx context.Context) error {
		return second(steps.Tool(ctx, payID, func(ctx context.Context, _ *steps.Step) (string, error) {
			_ = h.Release(ctx, new(int64(0)))
			<-ctx.Done()
			return "", ctx.Err()
		}))
	})
	time.Sleep(5 * time.Second)
}

func TestDecisionAfterACutOffTool(t *testing.T) {
	tier.Long(t)
	for _, c := range []struct {
		name, input string
		oldRecords  []string
		want        string // the last message that the model gets
	}{
		{"after the same answer", approval, nil, "tool: paid"},
		{"after another question", "{}", nil, "tool: " + lost},
		{"in a stored run without a start record", approval, []string{`{"step":"tool:pay%2F1#1","interrupted":true}`}, "tool: " + lost},
	} {
		t.Run(c.name, func(t *testing.T) {
			onStage(t, func(s *stage) {
				s.ask()
				s.loseInTool()
				s.store(s.start("again", c.input), c.oldRecords...)
				agent := func(ctx context.Context) {
					history := must(steps.History(ctx))
					seen := lines(history.Messages)
					if len(seen) == 1 {
						result, err := steps.Tool(ctx, payID, returning("paid", nil))
						if errors.Is(err, steps.ErrInterrupted) {
							result = err.Error()
						}
						seen = append(seen, "tool: "+result)
					}
					s.wantLines(seen, "assistant:  → f({})", c.want)
				}
				s.host(event.ErrFenced, func(ctx context.Context) error { agent(ctx); return s.replace(ctx) })
				s.host(nil, func(ctx context.Context) error { agent(ctx); return nil })
			})
		})
	}
}

// The approved tool keeps its child after a second decision. A new call of the model has a new child, also if it reuses an id.
func TestRetryOfASecondDecisionChecksItsOwnChild(t *testing.T) {
	for _, id := range []string{payID, "reused"} {
		t.Run(id, func(t *testing.T) {
			onStage(t, func(s *stage) {
				defer s.close(s.serve(steps.Host{Agent: "child"}, func(ctx context.Context, _ event.Run) error {
					_, err := steps.Do(ctx, "ship", returning("", errors.New("sold out")))
					must(steps.Do(ctx, "refund", returning("refunded", nil)))
					return err
				}))
				var child event.RunID
				agent := func(ctx context.Context) error {
					if id != payID {
						call(ctx, id)
					}
					return second(steps.Tool(ctx, id, func(ctx context.Context, _ *steps.Step) (string, error) {
						_, err := steps.Call[string](ctx, "order", steps.Child{Agent: "child"})
						if failure, ok := errors.AsType[*steps.Error](err); ok {
							child = failure.RunID
						}
						return "", err
					}))
				}
				s.ask()
				_ = steps.Run(s.Context(), s.start("first", approval), agent)
				if id != payID { // a retry runs the tool for a call that it has not made, like an approved one
					s.run = must(s.client.ForceRetry(s.Context(), "first")).RunID
					_ = steps.Run(s.Context(), s.acquire(), agent)
				}
				_ = steps.Run(s.Context(), s.start("second", approval), agent)
				_, err := s.client.Retry(s.Context(), "second")
				if refusal, _ := errors.AsType[*event.NotRetryable](err); refusal == nil || child == "" || refusal.ChildRunID != child {
					s.Errorf("the retry gets %v, want a refusal because of %s", err, child)
				}
			})
		})
	}
}

// An interrupt names its call by the id in the whole thread. That has a suffix if another job has used the id.
func TestSecondApprovalOfACallWhoseIDAnotherJobHasUsed(t *testing.T) {
	onStage(t, func(s *stage) {
		shop := &refundShop{stage: s}
		var paid []string
		pay := func(ctx context.Context) error {
			id := gjson.GetBytes(must(steps.History(ctx)).Interrupts[0].Interrupt, "toolCallId").Str
			return second(steps.Tool(ctx, id, func(context.Context, *steps.Step) (string, error) {
				paid = append(paid, id)
				return "paid", nil
			}))
		}
		for _, job := range []string{"first", "second"} {
			_ = steps.Run(s.Context(), must(shop.begin(client.NewRun{NewBranch: true}, map[string]any{})), func(ctx context.Context) error {
				call(ctx, payID)
				return steps.Interrupt(ctx, steps.Question{ID: job, ToolCallID: payID})
			})
			yes := map[string]any{"resume": []any{map[string]any{"interruptId": job, "status": "resolved", "payload": true}}}
			_ = steps.Run(s.Context(), must(shop.begin(client.NewRun{}, yes)), func(ctx context.Context) error {
				return errors.Join(pay(ctx), errors.New("the model is down"))
			})
			h := must(shop.begin(client.NewRun{}, yes))
			if err := steps.Run(s.Context(), h, pay); err != nil {
				s.Fatal(err)
			}
			s.wantLines(lines(must(s.client.Branch(s.Context(), h.Run().RunID, client.View{})).Messages), "assistant:  → f({})", "tool: paid")
		}
		s.wantLines(paid, payID, payID+"--r4")
	})
}
