package event

// RunUsage has the tokens that a run and its children have used so far. Its JSON is part of the API.
type RunUsage struct {
	Own Tokens `json:"own"`
	// WithChildren adds the tokens of all runs below it to Own.
	WithChildren Tokens `json:"withChildren"`
	// EndedChildren are the tokens of the children that have ended, and of the runs below these. Own is no part of it.
	EndedChildren Tokens `json:"endedChildren"`
	// Cost is nil if the node has no prices.
	Cost *RunCost `json:"cost,omitempty"`
}

// Tokens is a sum over all models.
type Tokens struct {
	InputTokens       uint64 `json:"inputTokens"`
	OutputTokens      uint64 `json:"outputTokens"`
	CachedInputTokens uint64 `json:"cachedInputTokens"` // a part of InputTokens
}
