package steps

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/tidwall/gjson"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
)

// PromptOptions changes the result of [Prompt]. The zero value has the defaults.
type PromptOptions struct {
	// Model is the model that you will ask. The durable fetch of the JavaScript and Python packages stores a model's replies in
	// their original form. If earlier replies of this model are stored so, the prompt has them in that form. The credential then
	// needs the verb write on the thread.
	Model string
	// MaxChars keeps only the newest messages that fit into so many characters, at least 1,000. 0 means 10,000,000.
	// A binary file counts as an estimate. The user's newest message keeps its files even above the limit.
	MaxChars int
	// WithoutThinking leaves out Anthropic's thinking, whose signature covers all that came before it. Set it if you change
	// earlier messages, the system prompt or the tools. A prompt that MaxChars has shortened has no thinking anyway. The
	// exception is a prompt with Model, in a run that began while the cluster's compatibility level was below 14.
	WithoutThinking bool
}

// Prompt is a step that returns the conversation up to the user's message, for the API of a provider. format is "openai",
// "responses", "anthropic" or "gemini". Each host gets the same prompt. Add this run's replies and their results yourself.
//
// The calls of earlier runs have the results that this run has given them so far. So after an interrupt, first call [Tool]
// for the approved and the denied calls. Prompt waits while the cluster cannot be reached.
func Prompt(ctx context.Context, format string, o PromptOptions) (client.Prompt, error) {
	s, err := scopeOf(ctx)
	if err != nil {
		return client.Prompt{}, err
	}
	x, run := s.execution, s.execution.handle.Run()
	// The prompt includes the tool results that this run has stored so far. A later host would find more of them. So a step
	// stores the run's present tail, and each host reads the prompt at that offset.
	resultsEnd, err := Do(ctx, "history:results", func(context.Context, *Step) (position, error) { return readPosition(x) })
	if err != nil {
		return client.Prompt{}, err
	}
	// Count the read as an open step without a name, so that the run does not leave its host during the read.
	if x.openSteps.enter(s, "") == nil {
		defer x.openSteps.exit(s, "")
	}
	// Head is the run with the user's message. For a retry, that is the first of the failed runs.
	q := client.PromptQuery{
		Head: firstRun(run), Format: format, Model: o.Model, MaxChars: o.MaxChars, ToolErrors: true,
		ResultsHead: resultsEnd.RunID, ResultsAt: resultsEnd.At, Linearizable: true,
	}
	if x.summarized != nil {
		// The agent uses [Summarize], which has prepared the conversation before the agent started. Read the prompt at that
		// point.
		q.Head, q.SummarizedAt = x.summarized.RunID, x.summarized.Offset
	}
	p, err := readPrompt(x, q)
	if p.Omitted > 0 && !slices.ContainsFunc(p.Messages, isDialogue) {
		// MaxChars has left only system and developer messages.
		return client.Prompt{}, fmt.Errorf("steps: MaxChars %d is too small for the newest message", o.MaxChars)
	}
	if format == "anthropic" && o.WithoutThinking {
		p.Messages = withoutThinking(p.Messages)
	}
	return p, err
}

// position is an offset in a run. It names the run, too, because a retry inherits the step records of the failed run, and the
// offset in such a record belongs to that failed run.
type position struct {
	RunID event.RunID  `json:"runId"`
	At    event.Offset `json:"at"`
}

// readPosition returns the run's present tail.
func readPosition(x *execution) (p position, err error) {
	err = x.writer.retry(func(ctx context.Context) error {
		run, err := x.handle.Client().Run(ctx, x.handle.Run().RunID, client.View{Linearizable: true})
		p = position{run.RunID, run.Tail}
		return err
	})
	return p, err
}

// readPrompt retries while the cluster cannot be reached.
func readPrompt(x *execution, q client.PromptQuery) (p client.Prompt, err error) {
	err = x.writer.retry(func(ctx context.Context) (err error) {
		p, err = x.handle.Client().Prompt(ctx, x.handle.Run().ThreadID, q)
		return err
	})
	return p, err
}

// isDialogue reports whether a message is part of the conversation, and no instruction.
func isDialogue(message json.RawMessage) bool {
	role := gjson.GetBytes(message, "role").Str
	return role != "system" && role != "developer"
}

// withoutThinking removes the thinking blocks from Anthropic's messages. No message becomes empty, because a node never
// ends a message with such a block.
func withoutThinking(messages []json.RawMessage) (plain []json.RawMessage) {
	for _, m := range messages {
		var content []json.RawMessage
		for _, block := range gjson.GetBytes(m, "content").Array() {
			if kind := block.Get("type").Str; kind != "thinking" && kind != "redacted_thinking" {
				content = append(content, json.RawMessage(block.Raw))
			}
		}
		plain = append(plain, encode(fields{"role": gjson.GetBytes(m, "role").Str, "content": content}).Raw)
	}
	return plain
}
