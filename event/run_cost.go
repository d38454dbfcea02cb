package event

import (
	"math"
	"slices"
)

// MaxListedModels is how many names each list of a [CostEstimate] has at most.
const MaxListedModels = 1000

// CostEstimate is what tokens have cost, according to the prices of a node.
type CostEstimate struct {
	// USD is the cost of the tokens that have a price, in whole billionths of a dollar.
	USD float64 `json:"usd"`
	// Complete says that USD is known to be the whole cost. Otherwise the sorted lists say what it lacks, as far as they have room.
	Complete bool       `json:"complete"`
	Gaps     []UsageGap `json:"gaps,omitempty"`
	// UnpricedModels are named by the key that would give them a price, such as openai/my-model.
	UnpricedModels []string `json:"unpricedModels,omitempty"`
	// UnmeteredModels have used tokens that nobody has counted.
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
		Gaps:            ListGaps(slices.Concat(c.Gaps, other.Gaps)),
		UnpricedModels:  ListModels(slices.Concat(c.UnpricedModels, other.UnpricedModels)),
		UnmeteredModels: ListModels(slices.Concat(c.UnmeteredModels, other.UnmeteredModels)),
	}
}

// ListModels turns names into a list of a [CostEstimate]: sorted, without duplicates, and within [MaxListedModels]. It changes names.
func ListModels(names []string) []string {
	slices.Sort(names)
	names = slices.Compact(names)
	return names[:min(len(names), MaxListedModels)]
}

// RunCost is the cost of the tokens in a [RunUsage].
type RunCost struct {
	Own          *CostEstimate `json:"own"`
	WithChildren *CostEstimate `json:"withChildren"`
}
