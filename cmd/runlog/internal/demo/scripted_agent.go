package demo

import (
	"context"
	"math/rand/v2"
	"os"
	"strings"
	"time"

	"github.com/runlog/runlog/client/steps"
	"github.com/runlog/runlog/internal/sleep"
)

// The pace of the scripted agent.
const (
	wordTime = 60 * time.Millisecond
	toolTime = 1500 * time.Millisecond
)

// What the scripted agent is asked, and what its tool does.
const (
	firstQuestion = "Why is checkout slow?"
	nextQuestion  = "You stopped. Please look again."

	toolName      = "read_traces"
	toolArguments = `{"service":"tax.lookup","since":"17:04"}`
	toolResult    = "412 traces, 412 × certificate expired, 3 retries each"
)

// wordings has several ways to say each sentence of a message.
type wordings [][]string

var (
	planWordings = wordings{
		{"Since 17:04 every call of tax.lookup takes a second longer.", "tax.lookup has been slow since 17:04."},
		{"I will look at its traces.", "Its traces should show why.", "Let me read the traces first."},
	}
	answerWordings = wordings{
		{"The certificate of tax.lookup expired at 17:04.", "An expired certificate is the cause: that of tax.lookup."},
		{"Each call fails and is retried three times.", "Checkout waits for three retries on each call.", "All 412 calls failed, each with three retries."},
		{"Renew it, and checkout is fast again.", "A new certificate will fix this.", "Please renew the certificate today."},
	}
)

// choose returns a random wording. Its first sentence always differs from that of the attempt before.
func (w wordings) choose(attempt int) string {
	sentences := []string{w[0][(attempt-1)%len(w[0])]}
	for _, ways := range w[1:] {
		sentences = append(sentences, ways[rand.N(len(ways))])
	}
	return strings.Join(sentences, " ")
}

// agent asks its model, runs the tool that the model calls, and asks the model again.
type agent struct {
	tell    func(hostNews)
	staysIn string // see [HostCommand]
	woken   <-chan os.Signal
}

func (a agent) run(ctx context.Context) error {
	callID, err := steps.Do(ctx, "model", func(ctx context.Context, s *steps.Step) (string, error) {
		s.ToolCall("call-"+s.Key[:8], toolName, toolArguments)
		return "call-" + s.Key[:8], a.say(ctx, s, didPlan, planWordings)
	})
	if err != nil {
		return err
	}
	_, err = steps.Tool(ctx, callID, func(ctx context.Context, s *steps.Step) (string, error) {
		a.tell(hostNews{Did: didTool, Attempt: s.Attempt})
		if err := sleep.For(ctx, toolTime); err != nil {
			return "", err
		}
		return toolResult, a.leave(ctx, didTool)
	})
	if err != nil {
		return err
	}
	_, err = steps.Do(ctx, "model", func(ctx context.Context, s *steps.Step) (any, error) {
		return nil, a.say(ctx, s, didAnswer, answerWordings)
	})
	return err
}

// say is a call of the model. It streams a message word by word.
func (a agent) say(ctx context.Context, s *steps.Step, did string, w wordings) error {
	text := w.choose(s.Attempt)
	a.tell(hostNews{Did: did, Attempt: s.Attempt, Text: text})
	for word := range strings.SplitAfterSeq(text, " ") {
		if err := sleep.For(ctx, wordTime); err != nil {
			return err
		}
		s.Text(word)
	}
	return a.leave(ctx, did)
}

// leave returns when a step may end. On a busy machine, the signal of the demo can come later than the step's normal end.
func (a agent) leave(ctx context.Context, step string) error {
	if step != a.staysIn {
		return nil
	}
	select {
	case <-a.woken:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
