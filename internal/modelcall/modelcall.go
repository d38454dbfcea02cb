// Package modelcall has what a provider bills a model call by: its names and its counts.
//
// projection/spending reads them from a run's records, and internal/prices gives them a price.
package modelcall

import "strings"

// Names say which model has replied, and how it has served the call. Each is empty if the host has not reported it.
type Names struct {
	Provider, Model string
	Requested       string // the model of the request, if another name has replied
	Tier, Region    string // in the provider's own words
}

// Label returns the name by which users know the model, such as openai/gpt-5.
func (n *Names) Label() string {
	// The AI SDK adds the API to the provider, as in "openai.responses".
	if provider, _, _ := strings.Cut(n.Provider, "."); provider != "" {
		return provider + "/" + n.Model
	}
	return n.Model
}

// Kind is what a count counts. The search index stores these numbers.
type Kind int

// The kinds of counts. [Kind.Whole] says which are parts of others.
const (
	Input Kind = iota
	Output
	CacheRead
	CacheWrite
	Reasoning
	CacheWrite1h
	AudioInput
	AudioOutput
	ImageOutput
	WebSearches
	// Kinds is the number of kinds.
	Kinds
)

var fields = [Kinds]string{
	Input: "inputTokens", Output: "outputTokens", CacheRead: "cachedInputTokens", CacheWrite: "cacheWriteInputTokens",
	Reasoning: "reasoningTokens", CacheWrite1h: "cacheWrite1hInputTokens", AudioInput: "audioInputTokens",
	AudioOutput: "audioOutputTokens", ImageOutput: "imageOutputTokens", WebSearches: "webSearches",
}

// Field returns the field of a usage record that has the count.
func (k Kind) Field() string { return fields[k] }

// Whole returns the count that includes this one, if there is one.
func (k Kind) Whole() (whole Kind, isPart bool) {
	switch k {
	case CacheRead, CacheWrite, AudioInput:
		return Input, true
	case Reasoning, AudioOutput, ImageOutput:
		return Output, true
	case CacheWrite1h:
		return CacheWrite, true
	}
	return k, false
}

// MaxCount is the largest number that JSON readers can represent exactly. No count is larger.
const MaxCount = 1<<53 - 1

// Counts has a number for each [Kind].
type Counts [Kinds]uint64

// Add adds other counts. Each sum stops at [MaxCount].
func (c *Counts) Add(other *Counts) {
	for kind, n := range other {
		c[kind] = min(c[kind]+n, MaxCount)
	}
}

// Charge is what gets one price.
type Charge struct {
	Counts Counts
	// IsSum says that the counts can be those of several calls, which have no records of their own.
	IsSum bool
}
