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

// The agent of `runlog demo` needs no real model. It follows a script, but varies its words in each attempt, as a model would.

// The pace of the scripted agent.
const (
	wordTime = 60 * time.Millisecond
	toolTime = 1500 * time.Millisecond
)

// The user messages for the scripted agent, and its tool call.
const (
	firstUserMessage = "Why is checkout slow?"
	nextUserMessage  = "You stopped. Please look again."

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
	replyWordings = wordings{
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
//
// The demo kills or pauses a host in a chosen step. On a busy machine, its signal can come after the step's normal end. So
// the agent stays in that step until its process is killed, or is continued after the pause.
type agent struct {
	report  func(hostReport) // tells the demo what the agent does
	staysIn string           // the chosen step: didTool, didReply, or "" for none
	woken   <-chan os.Signal // gets SIGCONT, which continues a paused process
}

func (a agent) run(ctx context.Context) error {
	callID, err := steps.Do(ctx, "model", func(ctx context.Context, s *steps.Step) (string, error) {
		s.ToolCall("call-"+s.Key[:8], toolName, toolArguments)
		return "call-" + s.Key[:8], a.streamReply(ctx, s, didPlan, planWordings)
	})
	if err != nil {
		return err
	}
	_, err = steps.Tool(ctx, callID, func(ctx context.Context, s *steps.Step) (string, error) {
		a.report(hostReport{Did: didTool, Attempt: s.Attempt})
		if err := sleep.For(ctx, toolTime); err != nil {
			return "", err
		}
		return toolResult, a.awaitStepEnd(ctx, didTool)
	})
	if err != nil {
		return err
	}
	_, err = steps.Do(ctx, "model", func(ctx context.Context, s *steps.Step) (any, error) {
		return nil, a.streamReply(ctx, s, didReply, replyWordings)
	})
	return err
}

// streamReply is a call of the model. It streams a message word by word. step is didPlan or didReply.
func (a agent) streamReply(ctx context.Context, s *steps.Step, step string, w wordings) error {
	text := w.choose(s.Attempt)
	a.report(hostReport{Did: step, Attempt: s.Attempt, Text: text})
	for word := range strings.SplitAfterSeq(text, " ") {
		if err := sleep.For(ctx, wordTime); err != nil {
			return err
		}
		s.Text(word)
	}
	return a.awaitStepEnd(ctx, step)
}

// awaitStepEnd waits for SIGCONT if the agent must stay in this step. In any other step, it returns at once.
func (a agent) awaitStepEnd(ctx context.Context, step string) error {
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
