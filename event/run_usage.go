package event

import (
	"cmp"
	"slices"
)

// RunUsage has the tokens that a run and its children have used so far. Its JSON is part of the API.
type RunUsage struct {
	Own TokenSum `json:"own"`
	// WithChildren adds the tokens of all runs below it to Own.
	WithChildren TokenSum `json:"withChildren"`
	// EndedChildren are the tokens of the children that have ended, and of the runs below these. Own is no part of it.
	EndedChildren TokenSum `json:"endedChildren"`
	// Cost is nil if the node has no prices.
	Cost *RunCost `json:"cost,omitempty"`
}

// Tokens is a sum over all models.
type Tokens struct {
	InputTokens       uint64 `json:"inputTokens"`
	OutputTokens      uint64 `json:"outputTokens"`
	CachedInputTokens uint64 `json:"cachedInputTokens"` // a part of InputTokens
}

// maxTokens is the largest number that JSON readers can represent exactly.
const maxTokens = 1<<53 - 1

// Plus returns the sum of both. Each number stops at the largest one that JSON readers can represent exactly.
func (t Tokens) Plus(other Tokens) Tokens {
	return Tokens{
		InputTokens:       min(t.InputTokens+other.InputTokens, maxTokens),
		OutputTokens:      min(t.OutputTokens+other.OutputTokens, maxTokens),
		CachedInputTokens: min(t.CachedInputTokens+other.CachedInputTokens, maxTokens),
	}
}

// TokenSum is a sum of tokens that says what it lacks.
type TokenSum struct {
	Tokens
	// Complete says that the sum is known to have all tokens. A call that a host is still waiting for does not count yet.
	Complete bool       `json:"complete"`
	Gaps     []UsageGap `json:"gaps,omitempty"`
}

// Plus returns the sum of both.
func (s TokenSum) Plus(other TokenSum) TokenSum {
	return TokenSum{s.Tokens.Plus(other.Tokens), s.Complete && other.Complete, ListGaps(slices.Concat(s.Gaps, other.Gaps))}
}

// UsageGap is something that a sum of tokens or a cost lacks.
type UsageGap struct {
	// Model is the provider and the model, such as openai/gpt-5. It is empty if the log does not say whose tokens are missing.
	Model  string    `json:"model,omitempty"`
	Reason GapReason `json:"reason"`
	// Detail is the tier or the field of the count, if the reason is about one.
	Detail string `json:"detail,omitempty"`
}

// GapReason says why a sum is incomplete.
type GapReason string

// The reasons for which tokens are missing. Their cost is then missing, too.
const (
	GapUnfinished      GapReason = "unfinished"        // a call has ended without its final counts
	GapHostLost        GapReason = "host_lost"         // a host has died, and may have sent a call that has no record
	GapNoCounts        GapReason = "no_counts"         // a count is missing, is no number, or is smaller than its parts
	GapTotalAboveParts GapReason = "total_above_parts" // a total has tokens that are neither input nor output
	GapNoUsage         GapReason = "no_usage"          // a run has a reply, but neither step records nor usage
	GapNotIndexed      GapReason = "not_indexed"       // only the archive has the run, and the node has not read it yet
)

// The reasons for which only a cost is incomplete.
const (
	GapNoPrice       GapReason = "no_price"        // the prices have no entry for the model
	GapUnpricedTier  GapReason = "unpriced_tier"   // the entry has no price for the tier or the region
	GapUnpricedCount GapReason = "unpriced_count"  // the entry has no price for a count above zero
	GapSummedCalls   GapReason = "summed_calls"    // the price depends on the single calls, and only their sum is known
	GapTooManyModels GapReason = "too_many_models" // a run has so many models that some have lost their names
)

// LacksTokens reports whether tokens are missing, and not only their price.
func (r GapReason) LacksTokens() bool {
	switch r {
	case GapNoPrice, GapUnpricedTier, GapUnpricedCount, GapSummedCalls, GapTooManyModels:
		return false
	}
	return true
}

// ListGaps turns gaps into the list of a sum: sorted, without duplicates, and within [MaxListedModels]. It changes gaps.
func ListGaps(gaps []UsageGap) []UsageGap {
	slices.SortFunc(gaps, func(a, b UsageGap) int {
		return cmp.Or(cmp.Compare(a.Model, b.Model), cmp.Compare(a.Reason, b.Reason), cmp.Compare(a.Detail, b.Detail))
	})
	gaps = slices.Compact(gaps)
	return gaps[:min(len(gaps), MaxListedModels)]
}
