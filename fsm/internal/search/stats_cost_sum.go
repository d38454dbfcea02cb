package search

import (
	"github.com/runlog/runlog/event"
)

// costSum adds up costs, and what they lack. The zero value is that of no tokens.
type costSum struct {
	nanodollars  float64
	isIncomplete bool
	lacksTokens  bool
	gaps         map[costGap]bool // can lack some: see [maxGapBytes]
	lastGap      costGap          // most runs repeat it, and to compare costs less than to hash
}

// costGap is something that a sum lacks.
type costGap struct {
	event.UsageGap
	key string // of the model's entry in the prices, or the one that it should have
}

// gapOverhead is about the memory of a gap without its texts.
const gapOverhead = 96

func (g *costGap) size() int { return gapOverhead + len(g.Model) + len(g.Detail) + len(g.key) }

func (s *costSum) add(other *costSum) {
	s.nanodollars += other.nanodollars
	s.isIncomplete, s.lacksTokens = s.isIncomplete || other.isIncomplete, s.lacksTokens || other.lacksTokens
	for gap := range other.gaps { // in any order
		s.addGap(gap)
	}
}

// mark makes the sum incomplete, without naming the gap.
func (s *costSum) mark(gap *costGap) {
	s.isIncomplete, s.lacksTokens = true, s.lacksTokens || gap.Reason.LacksTokens()
}

// addGap marks the sum, and reports whether it has not had this gap yet.
func (s *costSum) addGap(gap costGap) (isNew bool) {
	if gap == s.lastGap {
		return false
	}
	s.mark(&gap)
	if s.gaps == nil {
		s.gaps = make(map[costGap]bool)
	}
	before := len(s.gaps)
	s.gaps[gap], s.lastGap = true, gap
	return len(s.gaps) > before
}

// tokenSum returns the tokens with what they lack.
func (s *costSum) tokenSum(tokens event.Tokens) event.TokenSum {
	var gaps []event.UsageGap
	for gap := range s.gaps { // sorted below
		if gap.Reason.LacksTokens() {
			gaps = append(gaps, gap.UsageGap)
		}
	}
	return event.TokenSum{Tokens: tokens, Complete: !s.lacksTokens, Gaps: event.ListGaps(gaps)}
}

func (s *costSum) estimate() *event.CostEstimate {
	cost := &event.CostEstimate{USD: s.nanodollars / 1e9, Complete: !s.isIncomplete}
	for gap := range s.gaps { // sorted below
		cost.Gaps = append(cost.Gaps, gap.UsageGap)
		switch gap.Reason {
		case event.GapNoPrice, event.GapUnpricedTier, event.GapUnpricedCount:
			cost.UnpricedModels = append(cost.UnpricedModels, gap.key)
		default:
			if gap.key != "" && gap.Reason.LacksTokens() {
				cost.UnmeteredModels = append(cost.UnmeteredModels, gap.key)
			}
		}
	}
	cost.Gaps = event.ListGaps(cost.Gaps)
	cost.UnmeteredModels, cost.UnpricedModels = event.ListModels(cost.UnmeteredModels), event.ListModels(cost.UnpricedModels)
	return cost
}
