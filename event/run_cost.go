package event

import (
	"math"
	"slices"
)

// CostEstimate is what tokens have cost, according to the prices of a node.
type CostEstimate struct {
	// USD is the cost of the tokens that have a price, in whole billionths of a dollar.
	USD float64 `json:"usd"`
	// Complete is false if USD lacks some tokens. Their models are in the two sorted lists, if they are known.
	Complete bool `json:"complete"`
	// UnpricedModels are named by the key that would give them a price, such as openai/my-model.
	UnpricedModels []string `json:"unpricedModels,omitempty"`
	// UnmeteredModels have replied without saying how many tokens they have used.
	UnmeteredModels []string `json:"unmeteredModels,omitempty"`
}

// Plus returns the sum of two costs. A nil cost is unknown, and makes the sum incomplete. The sum of two such costs is nil.
func (c *CostEstimate) Plus(other *CostEstimate) *CostEstimate {
	switch {
	case c == nil && other == nil:
		return nil
	case c == nil:
		c = new(CostEstimate)
	case other == nil:
		other = new(CostEstimate)
	}
	return &CostEstimate{
		USD: math.Round((c.USD+other.USD)*1e9) / 1e9, Complete: c.Complete && other.Complete,
		UnpricedModels: sortedUnion(c.UnpricedModels, other.UnpricedModels), UnmeteredModels: sortedUnion(c.UnmeteredModels, other.UnmeteredModels),
	}
}

func sortedUnion(a, b []string) []string {
	both := slices.Concat(a, b)
	slices.Sort(both)
	return slices.Compact(both)
}

// RunCost is the cost of the tokens in a [RunUsage].
type RunCost struct {
	Own          *CostEstimate `json:"own"`
	WithChildren *CostEstimate `json:"withChildren"`
}
