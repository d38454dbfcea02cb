package steps

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/tidwall/gjson"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
)

// PromptOptions changes the result of [Prompt]. The zero value has the defaults.
type PromptOptions struct {
	// Model is the model that you will ask. If the durable fetch of JavaScript or Python has stored earlier replies of this
	// model, it gets them as it has sent them. The credential then needs the verb write on the thread.
	Model string
	// MaxChars keeps only the newest messages that fit into so many characters, at least 1,000. 0 means 10,000,000.
	// A binary file counts as an estimate. The user's newest message keeps its files even above the limit.
	MaxChars int
	// WithoutThinking leaves out Anthropic's thinking, whose signature covers all that came before it. Set it if you change
	// earlier messages, the system prompt or the tools. A prompt that MaxChars has shortened has no thinking, except
	// with Model in a run that has begun below level 14.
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
	end, err := Do(ctx, "history:results", func(context.Context, *Step) (position, error) { return readPosition(x) })
	if err != nil {
		return client.Prompt{}, err
	}
	if x.openSteps.enter(s, "") == nil { // the run does not leave its host during the read
		defer x.openSteps.exit(s, "")
	}
	q := client.PromptQuery{
		Head: firstRun(run), Format: format, Model: o.Model, MaxChars: o.MaxChars,
		ResultsHead: end.RunID, ResultsAt: end.At, Read: client.Read{Linearizable: true},
	}
	if x.summarized != nil {
		// The conversation has summaries, so read it where the summarized conversation ends.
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

// position is an offset in a run. A retry finds the position of the failed run in its records.
type position struct {
	RunID event.RunID  `json:"runId"`
	At    event.Offset `json:"at"`
}

func readPosition(x *execution) (p position, err error) {
	err = x.writer.retry(func(ctx context.Context) error {
		run, err := x.handle.Client().Run(ctx, x.handle.Run().RunID, client.View{Read: client.Read{Linearizable: true}})
		p = position{run.RunID, run.Tail}
		return err
	})
	return p, err
}

// readPrompt retries while the cluster cannot be reached. But it returns [client.ErrUpgradePending] at once, which the
// writer would retry, too.
func readPrompt(x *execution, q client.PromptQuery) (p client.Prompt, tooOld error) {
	err := x.writer.retry(func(ctx context.Context) (err error) {
		if p, err = x.handle.Client().Prompt(ctx, x.handle.Run().ThreadID, q); errors.Is(err, client.ErrUpgradePending) {
			tooOld, err = err, nil
		}
		return err
	})
	return p, cmp.Or(err, tooOld)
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
