package prices

import (
	"math"
	"strings"

	"github.com/runlog/runlog/internal/modelcall"
)

// Unpriced says what the cost of a charge lacks. The zero value says that it is complete.
type Unpriced struct {
	// Tier is the call's tier or region, if it lacks a price.
	Tier string
	// Counts says which counts above zero lack a price.
	Counts [modelcall.Kinds]bool
	// NeedsCalls says that the charge is a sum, whose calls can have cost more.
	NeedsCalls bool
}

// Cost prices one charge. What lacks a price counts with the least that it can have cost. The result is in billionths of a dollar.
// It is a whole number, so that sums do not depend on their order.
func (t *Tariff) Cost(names *modelcall.Names, charge *modelcall.Charge) (nanodollars float64, unpriced Unpriced) {
	b := t.bandOf(charge)
	rates, factor := t.ratesOf(b, names, &unpriced)
	var usd float64
	for kind, n := range exclusive(&charge.Counts, rates, &unpriced) {
		if n == 0 {
			continue
		}
		usd += float64(float64(n) * rates[kind].usd) // the conversion forbids a fused operation, which only some processors have
		switch {
		case rates[kind].isKnown:
		case b.standard[kind].isKnown:
			unpriced.Tier = names.Tier
		default:
			unpriced.Counts[kind] = true
		}
	}
	searches := charge.Counts[modelcall.WebSearches]
	if charge.IsSum {
		isLong := len(t.bands) > 1 && charge.Counts[modelcall.Input] > t.bands[1].above
		unpriced.NeedsCalls = isLong || t.perRequest > 0 || t.isSearchPerCall && searches > 1
	}
	if t.isSearchPerCall {
		searches = min(searches, 1)
	}
	unpriced.Counts[modelcall.WebSearches] = searches > 0 && !t.search.isKnown
	usd = float64(usd*factor) + float64(float64(searches)*t.search.usd) + t.perRequest
	return math.Round(usd * 1e9), unpriced
}

// bandOf returns the prices for the size of a call's prompt. A sum does not say how large its prompts were.
func (t *Tariff) bandOf(charge *modelcall.Charge) *band {
	i := 0
	for !charge.IsSum && i+1 < len(t.bands) && charge.Counts[modelcall.Input] > t.bands[i+1].above {
		i++
	}
	return &t.bands[i]
}

// noRates are those of an unknown tier. It can be cheaper than the standard one.
var noRates rates

// ratesOf returns the rates for a call's tier and region, and a factor for them.
func (t *Tariff) ratesOf(b *band, names *modelcall.Names, unpriced *Unpriced) (r *rates, factor float64) {
	factor = 1
	if region := strings.ToLower(names.Region); region != "" && region != "global" && region != "not_available" {
		if ofRegion, isKnown := t.multipliers[region]; isKnown {
			factor = ofRegion
		} else {
			unpriced.Tier = names.Region
		}
	}
	tier := tierOf(names.Tier)
	if tier == "" {
		return &b.standard, factor
	}
	if r := b.tiers[tier]; r != nil {
		return r, factor
	}
	if ofTier, isKnown := t.multipliers[tier]; isKnown {
		return &b.standard, factor * ofTier
	}
	// Anthropic's fast mode has a multiplier. For OpenAI, it is another name of the priority tier.
	if r := b.tiers["priority"]; r != nil && tier == "fast" {
		return r, factor
	}
	return &noRates, factor
}

// tierOf returns the file's word for the tier that a provider has reported, or "" for the standard one.
func tierOf(reported string) string {
	switch tier := strings.ToLower(reported); tier {
	case "", "default", "auto", "standard", "standard_only", "on_demand", "unspecified", "traffic_type_unspecified":
		return ""
	case "batch":
		return "batches"
	default:
		return strings.TrimPrefix(tier, "on_demand_") // as Vertex AI names them
	}
}

// exclusive returns the counts of tokens, each without its parts.
func exclusive(counts *modelcall.Counts, r *rates, unpriced *Unpriced) (own modelcall.Counts) {
	own = *counts
	own[modelcall.WebSearches] = 0
	// No reply says how much of the audio has come from the cache.
	audio, cached := own[modelcall.AudioInput], own[modelcall.CacheRead]
	if audio > 0 && cached > 0 {
		own[modelcall.AudioInput] -= min(audio, cached)
		unpriced.Counts[modelcall.AudioInput] = r[modelcall.AudioInput] != r[modelcall.Input]
	}
	parts := own
	for kind, n := range parts {
		if whole, isPart := modelcall.Kind(kind).Whole(); n > 0 && isPart {
			own[whole] -= min(own[whole], n)
		}
	}
	return own
}
