package client

import (
	"context"
	"encoding/json"
	"fmt"
	"strconv"

	"github.com/runlog/runlog/event"
)

// PromptQuery selects the conversation up to the user message of a run.
type PromptQuery struct {
	Head   event.RunID // the run with that user message; for a retry, its FirstRunID
	Format string      // "openai", "responses", "anthropic" or "gemini"; empty: openai
	// Model names the model that will get the prompt. If the durable fetch of the JavaScript or Python package has stored
	// replies of this model, the prompt has them as the model has sent them.
	Model    string
	MaxChars int // Unicode code points; 0: the server's default
	// A run can give results to the tool calls of earlier runs, for example after an approval. If ResultsHead is set, the
	// calls in the prompt get the results that the run ResultsHead has written before the offset ResultsAt.
	ResultsHead event.RunID
	ResultsAt   event.Offset
	// If SummarizedAt is not 0, the prompt ends at this offset of Head, and has the newest summary instead of the messages
	// that it covers; see [SummaryQuery].
	SummarizedAt event.Offset
	// ToolErrors gives failed tools their original error instead of [event.ToolFailedText], if the credential has write.
	ToolErrors bool
	Read
}

// Prompt is a conversation in the format of a provider's API.
type Prompt struct {
	Messages []json.RawMessage // for responses the input, and for gemini the contents
	System   string            // for the formats anthropic and gemini
	Omitted  int               // number of older messages that were left out
}

// Prompt reads a conversation for a model. Unlike an [Envelope], it does not change while the run works. An agent with
// steps calls steps.Prompt.
func (c *threads) Prompt(ctx context.Context, id event.ThreadID, q PromptQuery) (Prompt, error) {
	v := q.Read.query()
	setText(v, "head", string(q.Head))
	setText(v, "format", q.Format)
	setText(v, "model", q.Model)
	if q.MaxChars != 0 {
		v.Set("maxChars", strconv.Itoa(q.MaxChars))
	}
	if q.ResultsHead != "" {
		v.Set("resultsHead", string(q.ResultsHead))
		v.Set("resultsAt", strconv.FormatUint(uint64(q.ResultsAt), 10))
	}
	if q.SummarizedAt != 0 {
		v.Set("summarized", "true")
		v.Set("at", q.SummarizedAt.String())
	}
	if q.ToolErrors {
		v.Set("toolErrors", "true")
	}
	var p Prompt
	if err := c.get(ctx, threadPath(id, "/prompt"), v, &p); err != nil {
		return Prompt{}, fmt.Errorf("prompt of thread %s: %w", id, err)
	}
	return p, nil
}
