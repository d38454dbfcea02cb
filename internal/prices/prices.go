package prices

import (
	"cmp"
	"math"
	"strings"
)

// Table has the prices of models, by their keys in the file. It is never changed.
type Table map[string]Price

// Price has the US dollars for one token of each kind. A nil field has no price.
type Price struct{ Input, Output, CacheRead, CacheWrite *float64 }

// Tokens are those of one model. CacheRead and CacheWrite are parts of Input.
type Tokens struct{ Input, Output, CacheRead, CacheWrite uint64 }

// Find returns the price of a model, and the key that has matched. Without a price, key is the one that would match first.
func (t Table) Find(provider, model string) (key string, price Price, found bool) {
	// The AI SDK adds the API to the provider, as in "openai.responses".
	provider, _, _ = strings.Cut(provider, ".")
	first := model
	if provider != "" {
		first = provider + "/" + model
	}
	for _, key := range []string{first, model} {
		if price, found := t[key]; found {
			return key, price, true
		}
	}
	return first, Price{}, false
}

// Nanodollars returns the cost of tokens, in billionths of a dollar. It is a whole number, so that sums do not depend on their
// order. isComplete is false if some of the tokens have no price.
func (p Price) Nanodollars(t Tokens) (cost float64, isComplete bool) {
	uncached := t.Input - min(t.Input, t.CacheRead+t.CacheWrite)
	isComplete = true
	add := func(tokens uint64, price *float64) {
		if price != nil {
			cost += float64(float64(tokens) * *price) // the conversion forbids a fused operation, which only some processors have
		} else if tokens > 0 {
			isComplete = false
		}
	}
	add(uncached, p.Input)
	add(t.CacheRead, cmp.Or(p.CacheRead, p.Input))
	add(t.CacheWrite, cmp.Or(p.CacheWrite, p.Input))
	add(t.Output, p.Output)
	return math.Round(cost * 1e9), isComplete
}
