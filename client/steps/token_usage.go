package steps

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
)

// This file counts the tokens of model calls: for their records, for the end of the run, and for an agent's budget.

// Usage is what one call of a model has used. Its JSON has the names of AG-UI, as far as AG-UI has some.
type Usage struct {
	Provider string `json:"provider,omitempty"`
	// Model is the one that has replied. RequestedModel is that of the request, if it has another name.
	Model          string `json:"model,omitempty"`
	RequestedModel string `json:"requestedModel,omitempty"`
	// Tier and Region are the provider's words for how it has served the call, such as priority and us.
	Tier   string `json:"tier,omitempty"`
	Region string `json:"region,omitempty"`

	InputTokens  int `json:"inputTokens"` // with the cached ones
	OutputTokens int `json:"outputTokens"`
	// CachedInputTokens are a part of InputTokens, and ReasoningTokens are a part of OutputTokens.
	CachedInputTokens int `json:"cachedInputTokens,omitempty"`
	ReasoningTokens   int `json:"reasoningTokens,omitempty"`
	// CacheWriteInputTokens are the part of InputTokens that the provider has put into its cache. CacheWrite1hInputTokens are
	// the part of those that stays there for an hour.
	CacheWriteInputTokens   int `json:"cacheWriteInputTokens,omitempty"`
	CacheWrite1hInputTokens int `json:"cacheWrite1hInputTokens,omitempty"`
	// The following are parts of InputTokens and OutputTokens.
	AudioInputTokens  int `json:"audioInputTokens,omitempty"`
	AudioOutputTokens int `json:"audioOutputTokens,omitempty"`
	ImageOutputTokens int `json:"imageOutputTokens,omitempty"`
	// TotalTokens is the sum that the provider reports.
	TotalTokens int `json:"totalTokens,omitempty"`
	// WebSearches are those that the provider has made and bills.
	WebSearches int `json:"webSearches,omitempty"`
	// WebFetches is the number of pages that the provider has read. They cost only their tokens.
	WebFetches int `json:"webFetches,omitempty"`
}

func (u *Usage) hasNegativeCount() bool {
	return min(u.InputTokens, u.OutputTokens, u.CachedInputTokens, u.ReasoningTokens, u.CacheWriteInputTokens, u.CacheWrite1hInputTokens,
		u.AudioInputTokens, u.AudioOutputTokens, u.ImageOutputTokens, u.TotalTokens, u.WebSearches, u.WebFetches) < 0
}

// Usage records one model call. It counts for the run also if the attempt or the run fails. For a call that has ended without
// its counts, pass only the names. The run's tokens and its cost are then marked as incomplete.
func (s *Step) Usage(u Usage) {
	if u.hasNegativeCount() {
		s.add(errors.New("a number of tokens must not be negative")) // the step fails when its function returns
		// The provider has billed the call anyway. A record without counts makes the sums incomplete.
		u = Usage{Provider: u.Provider, Model: u.Model}
	}
	s.recordCall(u)
}

// recordCall stores the record of a model call with the next append. step is the full name of the step that has made it.
func (x *execution) recordCall(step string, u Usage) {
	r := record{ModelCall: fmt.Sprintf("%d-%d", x.handle.Epoch(), x.modelCalls.Add(1)), In: step, Usage: encode([]Usage{u}).Raw}
	x.journal.add(r)
	x.writer.appendLater(r.event())
}

// UsageSum is the result of [UsageSoFar]. It has the input, output, cached and total tokens of all models together.
type UsageSum struct {
	Usage
	// Complete is false if tokens may be missing. Gaps then says why.
	Complete bool             `json:"complete"`
	Gaps     []event.UsageGap `json:"gaps"`
}

// UsageSoFar is a step that returns the tokens of this run, with those of its children that have ended. So an agent can
// keep a budget, and each host takes the same decision. The failed run before a retry does not count.
func UsageSoFar(ctx context.Context, name string) (UsageSum, error) {
	return Do(ctx, name, func(ctx context.Context, _ *Step) (UsageSum, error) {
		s, err := scopeOf(ctx)
		if err != nil {
			return UsageSum{}, err
		}
		x := s.execution
		// The node must have the records that still wait for an append.
		if err := x.writer.append(); err != nil {
			return UsageSum{}, err
		}
		var family event.RunUsage
		err = x.writer.retry(func(ctx context.Context) (err error) {
			family, err = x.handle.Client().Usage(ctx, x.handle.Run().RunID, client.Read{Linearizable: true})
			return err
		})
		sum := family.Own.Plus(family.EndedChildren)
		usage := Usage{InputTokens: int(sum.InputTokens), OutputTokens: int(sum.OutputTokens), CachedInputTokens: int(sum.CachedInputTokens)}
		usage.TotalTokens = usage.InputTokens + usage.OutputTokens
		return UsageSum{Usage: usage, Complete: sum.Complete, Gaps: append([]event.UsageGap{}, sum.Gaps...)}, err
	})
}

// fieldsOfAGUI are those that a terminal event can have in its usage.
var fieldsOfAGUI = []string{
	"provider", "model", "inputTokens", "outputTokens", "totalTokens", "reasoningTokens", "cachedInputTokens", "cacheWriteInputTokens",
}

// tokens has a sum for each provider and model, for the terminal event.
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
		for _, name := range fieldsOfAGUI {
			switch v := call[name].(type) {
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
		all.add(n.Usage)
	}
	return all.list()
}
