package translation

import (
	"encoding/json"

	"github.com/runlog/runlog/event"
)

// This file converts the token counts that agents report into the usage of AG-UI. ACP has only the sum of a turn, and no single
// calls. So the sum is in the event that ends the turn.

// tokens are the token counts of ACP.
type tokens struct {
	Input       uint64 `json:"inputTokens"`
	Output      uint64 `json:"outputTokens"`
	Total       uint64 `json:"totalTokens"`
	Thought     uint64 `json:"thoughtTokens"`
	CachedRead  uint64 `json:"cachedReadTokens"`
	CachedWrite uint64 `json:"cachedWriteTokens"`
}

// usage is the token counts of AG-UI. Input includes the cached tokens, and Output includes the reasoning.
type usage struct {
	Model       string `json:"model,omitempty"`
	Input       uint64 `json:"inputTokens"`
	Output      uint64 `json:"outputTokens"`
	Total       uint64 `json:"totalTokens"`
	Reasoning   uint64 `json:"reasoningTokens,omitempty"`
	CachedRead  uint64 `json:"cachedInputTokens,omitempty"`
	CachedWrite uint64 `json:"cacheWriteInputTokens,omitempty"`

	isPartial bool // the turn has used further tokens, which the agent has not counted
}

// add adds the `usage` of an object, if it has one.
//
// Gemini CLI and Qwen Code count cached tokens as a part of the input. Claude Code, Codex and opencode count them
// separately. Reasoning differs in the same way. The total shows which counts are separate.
func (u *usage) add(object json.RawMessage) {
	var t tokens
	reported := fieldsOf(object)["usage"]
	if absent(reported) {
		return
	}
	err := json.Unmarshal(reported, &t) // a count that is not a number stays 0
	counts := fieldsOf(reported)
	u.isPartial = u.isPartial || err != nil || absent(counts["inputTokens"]) || absent(counts["outputTokens"])
	cached, base := t.CachedRead+t.CachedWrite, t.Input+t.Output
	// The cached tokens are separate if the total counts them in addition, or if they exceed the input. For example, input 10,
	// output 5, cached 100 and total 115 give an input of 110. The same test follows for reasoning and the output.
	if t.Total == base+cached || t.Total == base+cached+t.Thought || cached > t.Input {
		t.Input += cached
	}
	if t.Total == t.Input+t.Output+t.Thought || t.Thought > t.Output {
		t.Output += t.Thought
	}
	u.Input, u.Output = u.Input+t.Input, u.Output+t.Output
	u.Total += max(t.Input+t.Output, t.Total) // a larger total tells the node that tokens are missing
	u.Reasoning, u.CachedRead, u.CachedWrite = u.Reasoning+t.Thought, u.CachedRead+t.CachedRead, u.CachedWrite+t.CachedWrite
}

// uncounted is an entry without counts. It tells the node that the sum lacks tokens.
type uncounted struct {
	Model string `json:"model,omitempty"`
}

// usageFields returns the name and the value of the field `usage` for the event that ends a turn, or nil if nothing is known about
// its tokens. response is the agent's response to the prompt, if there is one.
func (s *Scribe) usageFields(response json.RawMessage) []any {
	var u usage
	// The counts in the response have priority. Without them, use s.used: the sum of what the turn's chunks have reported.
	if u.add(response); u.Total == 0 {
		u = s.used
	}
	var entries []any
	if u.Model = onlyModel(response); u.Total > 0 {
		entries = append(entries, u)
	}
	if u.isPartial || s.wasCutOff || s.owesUsage && u.Total == 0 {
		entries = append(entries, uncounted{u.Model})
	}
	if entries == nil {
		return nil
	}
	return []any{"usage", entries}
}

// WithLostTokens changes the last of a run's events. It then says that a turn has ended whose tokens no run has.
func WithLostTokens(run []event.Event) []event.Event {
	last := &run[len(run)-1]
	last.Raw = withField(last.Raw, "usage", encode([]uncounted{{}}))
	return run
}

// onlyModel returns the model of a turn that has used only one. Claude Code, Codex and Gemini CLI list the models in _meta.
func onlyModel(response json.RawMessage) string {
	var r struct {
		Meta struct {
			Quota struct {
				Models []struct{ Model string } `json:"model_usage"`
			}
		} `json:"_meta"`
	}
	_ = json.Unmarshal(response, &r) // _meta can have any form
	if models := r.Meta.Quota.Models; len(models) == 1 {
		return models[0].Model
	}
	return ""
}
