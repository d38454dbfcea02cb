package steps_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/runlog/runlog/client/steps"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/tier"
)

// examples/go-chat tests prompts with the SDKs of providers.

func promptLines(ctx context.Context, format string, o steps.PromptOptions) (all []string) {
	for _, m := range must(steps.Prompt(ctx, format, o)).Messages {
		all = append(all, string(m))
	}
	return all
}

// turn replies to a message in the next run of the thread.
func (s *stage) turn(run event.RunID, text string, agent func(context.Context) error) {
	s.Helper()
	input := fmt.Sprintf(`{"messages":[{"id":%q,"role":"user","content":%q}]}`, run, text)
	if err := steps.Run(s.Context(), s.start(run, input), agent); err != nil {
		s.Fatal(err)
	}
}

func TestEachHostGetsTheSamePrompt(t *testing.T) {
	tier.Long(t)
	onStage(t, func(s *stage) {
		s.ask()
		s.start("pays", approval).Close()
		var seen []string
		agent := func(ctx context.Context) {
			before := fmt.Sprint(promptLines(ctx, "openai", steps.PromptOptions{}))
			must(steps.Tool(ctx, payID, returning("receipt", nil)))
			after := fmt.Sprint(promptLines(ctx, "openai", steps.PromptOptions{Model: "m"}))
			if strings.Contains(before, "receipt") || strings.Count(after, "receipt") != 1 {
				s.Errorf("before the tool: %s\nafter it: %s", before, after)
			}
			seen = append(seen, before+after)
			call(ctx, "next")
		}
		s.host(event.ErrFenced, func(ctx context.Context) error { agent(ctx); return s.replace(ctx) })
		broken := errors.New("broken")
		s.host(broken, func(ctx context.Context) error { agent(ctx); return broken })
		s.run = must(s.client.Retry(s.Context(), s.run)).RunID
		s.host(nil, func(ctx context.Context) error { agent(ctx); return nil })
		s.wantLines(seen, seen[0], seen[0], seen[0])
	})
}

func TestAPromptHasSignedReasoningInItsOrder(t *testing.T) {
	const (
		signed   = `{"type":"thinking","thinking":"one two","signature":"s1"},{"type":"thinking","thinking":"","signature":"s2"},`
		redacted = `{"type":"redacted_thinking","data":"secret"},`
		a, b     = `{"type":"text","text":"A"},`, `{"type":"text","text":"B"}`
	)
	onStage(t, func(s *stage) {
		s.turn("long", strings.Repeat("long ", 1000), func(context.Context) error { return nil })
		s.turn("thinks", "Hi", func(ctx context.Context) error {
			_, _ = steps.Do(ctx, "model", func(_ context.Context, step *steps.Step) (any, error) {
				step.SignReasoning("withdrawn")
				step.RedactedReasoning("withdrawn")
				return nil, errors.New("cut off")
			})
			return second(steps.Do(ctx, "model", func(_ context.Context, step *steps.Step) (any, error) {
				step.Reasoning("one ")
				step.SignReasoning("")
				step.Reasoning("two")
				step.SignReasoning("s1")
				step.SignReasoning("s2")
				step.Text("A")
				step.Reasoning("not signed")
				step.RedactedReasoning("secret")
				step.Text("B")
				return nil, nil
			}))
		})
		s.turn("reads", "And?", func(ctx context.Context) error {
			for o, content := range map[steps.PromptOptions]string{
				{}: signed + a + redacted + b, {Model: "m"}: signed + a + redacted + b, {WithoutThinking: true}: a + b, {MaxChars: 2000}: a + b,
			} {
				if got := promptLines(ctx, "anthropic", o); len(got) != 3 || !strings.Contains(got[1], "["+content+"]") {
					s.Errorf("%+v: %.500s", o, got)
				}
			}
			return nil
		})
	})
}

func TestTheErrorsOfAPromptNameTheirCause(t *testing.T) {
	onStage(t, func(s *stage) {
		s.turn("calls", "Hi", func(ctx context.Context) error {
			call(ctx, strings.Split("abcdefghijklmnopqrstuvwxyz", "")...)
			return nil
		})
		s.start("continues", "{}").Close()
		s.host(nil, func(ctx context.Context) error {
			for _, c := range []struct {
				format   string
				maxChars int
				says     string
			}{{"claude", 0, "format"}, {"openai", -1, "maxChars"}, {"openai", 1000, "too small"}, {"anthropic", 1000, "too small"}} {
				if p, err := steps.Prompt(ctx, c.format, steps.PromptOptions{MaxChars: c.maxChars}); !strings.Contains(fmt.Sprint(err), c.says) {
					s.Errorf("%+v: %s, %v", c, p.Messages, err)
				}
			}
			return nil
		})
	})
}
