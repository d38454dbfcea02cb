package steps

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"sync"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
)

// This file counts the tokens of model calls: for an attempt's record, for the end of the run, and for an agent's budget.

// Usage is the number of tokens that one call of a model has used. Its JSON has the names of AG-UI.
type Usage struct {
	Provider     string `json:"provider,omitempty"`
	Model        string `json:"model,omitempty"`
	InputTokens  int    `json:"inputTokens,omitempty"` // with the cached ones
	OutputTokens int    `json:"outputTokens,omitempty"`
	// CachedInputTokens are a part of InputTokens, and ReasoningTokens are a part of OutputTokens.
	CachedInputTokens int `json:"cachedInputTokens,omitempty"`
	ReasoningTokens   int `json:"reasoningTokens,omitempty"`
	// CacheWriteInputTokens are the part of InputTokens that the provider has put into its cache.
	CacheWriteInputTokens int `json:"cacheWriteInputTokens,omitempty"`
	// TotalTokens is the sum that the provider reports.
	TotalTokens int `json:"totalTokens,omitempty"`
}

// Usage adds the tokens of a model call to this attempt. They count for the run also if the attempt or the run fails.
func (s *Step) Usage(u Usage) {
	if min(u.InputTokens, u.OutputTokens, u.CachedInputTokens, u.ReasoningTokens, u.CacheWriteInputTokens, u.TotalTokens) < 0 {
		s.add(errors.New("a number of tokens must not be negative")) // the step fails when its function returns
		return
	}
	s.tokens.addList(encode([]Usage{u}).Raw)
}

// UsageSoFar is a step that returns the tokens of this run, with those of its children that have ended. So an agent can
// keep a budget, and each host takes the same decision. The result has the input, output, cached and total tokens of all
// models together. Steps that still run do not count, and neither does the failed run before a retry.
func UsageSoFar(ctx context.Context, name string) (Usage, error) {
	return Do(ctx, name, func(ctx context.Context, _ *Step) (Usage, error) {
		s, err := scopeOf(ctx)
		if err != nil {
			return Usage{}, err
		}
		x := s.execution
		var family event.RunUsage
		err = x.writer.retry(func(ctx context.Context) (err error) {
			family, err = x.handle.Client().Usage(ctx, x.handle.Run().RunID, client.Read{Linearizable: true})
			return err
		})
		// An attempt stores its tokens before its step returns, so the node's count includes all finished steps.
		own, children := family.Own, family.EndedChildren
		input, output := int(own.InputTokens+children.InputTokens), int(own.OutputTokens+children.OutputTokens)
		cached := int(own.CachedInputTokens + children.CachedInputTokens)
		return Usage{InputTokens: input, OutputTokens: output, CachedInputTokens: cached, TotalTokens: input + output}, err
	})
}

// tokens has a sum for each provider and model. Hosts in other languages can have more fields than [Usage].
type tokens struct {
	mu   sync.Mutex
	sums []fields
}

// addList adds the JSON list in the field Usage of a record. Older packages have stored other values than lists in that field,
// and addList ignores those.
func (t *tokens) addList(list json.RawMessage) {
	var calls []fields
	if list != nil && json.Unmarshal(list, &calls) == nil {
		t.add(calls...)
	}
}

// add adds the usage of model calls to the sums with the same provider and model. It adds up all numbers, and copies the texts.
func (t *tokens) add(calls ...fields) {
	t.mu.Lock()
	defer t.mu.Unlock()
	text := func(m fields, name string) string { s, _ := m[name].(string); return s }
	for _, call := range calls {
		if call == nil {
			continue
		}
		at := slices.IndexFunc(t.sums, func(sum fields) bool {
			return text(sum, "provider") == text(call, "provider") && text(sum, "model") == text(call, "model")
		})
		if at < 0 {
			at, t.sums = len(t.sums), append(t.sums, fields{})
		}
		for name, value := range call {
			switch v := value.(type) {
			case string:
				t.sums[at][name] = v
			case float64:
				before, _ := t.sums[at][name].(float64)
				t.sums[at][name] = before + v
			}
		}
	}
}

// list returns the sums as JSON, or nil if there are none.
func (t *tokens) list() json.RawMessage {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.sums) == 0 {
		return nil
	}
	return encode(t.sums).Raw
}

// total returns the usage for the run's terminal event, or nil. A note is something that a step adds to that event. Older
// packages have stored a step's tokens in its notes, so total adds these, too.
func (t *tokens) total(notes []note) json.RawMessage {
	var all tokens
	all.addList(t.list())
	for _, n := range notes {
		all.add(maps.Clone(n.Usage))
	}
	return all.list()
}
