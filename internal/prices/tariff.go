package prices

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/runlog/runlog/internal/modelcall"
)

// Tariff has the prices of a model at some time.
type Tariff struct {
	bands       []band             // by the size of the prompt, the smallest first
	multipliers map[string]float64 // of the prices of tokens, by tier or region
	perRequest  float64
	search      rate
	// isSearchPerCall says that all searches of one call cost as much as one.
	isSearchPerCall bool
	hasPrices       bool // for any tokens
}

// band has the prices of the calls whose input has more than some tokens.
type band struct {
	above    uint64
	standard rates
	tiers    map[string]*rates
}

// rates has the price of each kind of token.
type rates [modelcall.Kinds]rate

// rate is the price of one unit in US dollars. If the file lacks it, usd is a lower limit.
type rate struct {
	usd     float64
	isKnown bool
}

// maxPrice keeps all sums finite.
const maxPrice = 1e6

// kindOfField has the fields with the base prices of tokens.
var kindOfField = map[string]modelcall.Kind{
	"input_cost_per_token":                      modelcall.Input,
	"output_cost_per_token":                     modelcall.Output,
	"cache_read_input_token_cost":               modelcall.CacheRead,
	"cache_creation_input_token_cost":           modelcall.CacheWrite,
	"cache_creation_input_token_cost_above_1hr": modelcall.CacheWrite1h,
	"output_cost_per_reasoning_token":           modelcall.Reasoning,
	"input_cost_per_audio_token":                modelcall.AudioInput,
	"output_cost_per_audio_token":               modelcall.AudioOutput,
	"output_cost_per_image_token":               modelcall.ImageOutput,
}

// priceField matches such a field with an optional threshold and tier, as in input_cost_per_token_above_200k_tokens_priority.
var priceField = regexp.MustCompile(
	`^(` + strings.Join(slices.Sorted(maps.Keys(kindOfField)), "|") + `)(?:_above_(\d{1,12})(k?)_tokens)?(?:_([a-z]+))?$`)

// sheet has the prices of tokens that an entry states.
type sheet map[condition]float64

// condition says for which tokens a price holds. The standard tier is "".
type condition struct {
	kind  modelcall.Kind
	above uint64
	tier  string
}

func parseTariff(entry fields) (*Tariff, error) {
	t, stated := new(Tariff), make(sheet)
	perRequest, err := priceOf(entry, "input_cost_per_request")
	err = errors.Join(err, stated.add(entry, 0), stated.addRanges(entry), t.readSearch(entry))
	t.bands, t.hasPrices, t.perRequest, t.multipliers = stated.bands(), len(stated) > 0, perRequest.usd, multipliersOf(entry)
	return t, err
}

// priceOf reads a field with a price. null is like no field.
func priceOf(entry fields, name string) (rate, error) {
	var usd *float64
	if raw, isSet := entry[name]; isSet && (json.Unmarshal(raw, &usd) != nil || usd != nil && (*usd < 0 || *usd > maxPrice)) {
		return rate{}, fmt.Errorf("%s must be a number with a price in US dollars, not %.40s", name, string(raw))
	}
	if usd == nil {
		return rate{}, nil
	}
	return rate{*usd, true}, nil
}

// add takes the prices among the fields. Those without a threshold of their own get the given one.
func (s sheet) add(entry fields, above uint64) error {
	for _, name := range slices.Sorted(maps.Keys(entry)) {
		if !strings.Contains(name, "_cost") { // most fields, and much quicker than the pattern
			continue
		}
		parts := priceField.FindStringSubmatch(name)
		if parts == nil {
			continue
		}
		price, err := priceOf(entry, name)
		if err != nil {
			return err
		}
		when := condition{kind: kindOfField[parts[1]], above: above, tier: parts[4]}
		if parts[2] != "" {
			when.above, _ = strconv.ParseUint(parts[2], 10, 64) // the pattern allows only digits
		}
		if parts[3] != "" {
			when.above *= 1000
		}
		if price.isKnown {
			s[when] = price.usd
		}
	}
	return nil
}

// addRanges takes the prices of tiered_pricing, which is another way to write thresholds.
func (s sheet) addRanges(entry fields) error {
	var list []fields
	if err := entry.read("tiered_pricing", &list, "a list of objects"); err != nil {
		return err
	}
	for _, ranged := range list {
		var tokens []float64
		if err := ranged.read("range", &tokens, "a list of two numbers"); err != nil {
			return err
		}
		// Other lists are about the results of a search.
		if len(tokens) == 0 {
			continue
		}
		if err := s.add(ranged, uint64(min(max(tokens[0], 0), modelcall.MaxCount))); err != nil {
			return err
		}
	}
	return nil
}

// bands returns the rates for each threshold and tier.
func (s sheet) bands() (bands []band) {
	thresholds, tiers := []uint64{0}, map[string]bool{}
	for when := range s { // sorted below
		thresholds = append(thresholds, when.above)
		if when.tier != "" {
			tiers[when.tier] = true
		}
	}
	slices.Sort(thresholds)
	thresholds = slices.Compact(thresholds)
	for i, above := range thresholds {
		b := band{above: above, standard: s.rates(thresholds[:i+1], ""), tiers: make(map[string]*rates)}
		for tier := range tiers { // in any order
			b.tiers[tier] = new(s.rates(thresholds[:i+1], tier))
		}
		bands = append(bands, b)
	}
	return bands
}

// rates returns the rates of a tier above the last of the thresholds.
func (s sheet) rates(thresholds []uint64, tier string) (r rates) {
	for kind := range modelcall.Kinds {
		r[kind] = s.rate(kind, thresholds, tier)
	}
	return r
}

func (s sheet) rate(kind modelcall.Kind, thresholds []uint64, tier string) rate {
	last := len(thresholds) - 1
	if usd, isStated := s[condition{kind, thresholds[last], tier}]; isStated {
		return rate{usd, true}
	}
	whole, isPart := kind.Whole()
	if isPart {
		base, hasBase := s[condition{kind: kind}]
		if ofWhole, isStated := s[condition{kind: whole}]; !hasBase || isStated && base == ofWhole {
			r := s.rate(whole, thresholds, tier)
			r.isKnown = r.isKnown && (hasBase || isUsuallyPlain(kind))
			return r
		}
	}
	if last == 0 {
		return rate{}
	}
	// An entry can raise only the price of the input, or only that of the output. Other holes are rather oversights.
	r := s.rate(kind, thresholds[:last], tier)
	_, isRaised := s[condition{kind, thresholds[last], ""}]
	r.isKnown = r.isKnown && !isPart && !isRaised
	return r
}

// isUsuallyPlain reports whether tokens without a price of their own cost as much as the others of their whole.
func isUsuallyPlain(kind modelcall.Kind) bool {
	return kind == modelcall.CacheRead || kind == modelcall.CacheWrite || kind == modelcall.Reasoning
}

const (
	searchUnitField = "web_search_billing_unit"
	perPrompt       = "per_prompt"
)

// readSearch reads the price of a search. No reply says which size of context it has used, so that price is known only if
// all sizes have the same.
func (t *Tariff) readSearch(entry fields) error {
	var unit string
	var bySize fields
	err := errors.Join(
		entry.read(searchUnitField, &unit, "a text"),
		entry.read("search_context_cost_per_query", &bySize, "an object with a price for each size of context"),
	)
	var all []float64
	for _, size := range slices.Sorted(maps.Keys(bySize)) {
		price, priceErr := priceOf(bySize, size)
		if err = errors.Join(err, priceErr); price.isKnown {
			all = append(all, price.usd)
		}
	}
	if len(all) > 0 {
		t.search = rate{slices.Min(all), slices.Min(all) == slices.Max(all)}
	}
	t.isSearchPerCall = unit == perPrompt
	return err
}

// multipliersOf returns the numbers in provider_specific_entry, such as {"us": 1.1, "fast": 2}. That object has other things, too.
func multipliersOf(entry fields) map[string]float64 {
	var specific fields
	_ = json.Unmarshal(entry["provider_specific_entry"], &specific) // any other form has no multipliers
	multipliers := make(map[string]float64)
	for name := range specific { // in any order
		if factor, _ := priceOf(specific, name); factor.isKnown {
			multipliers[name] = factor.usd
		}
	}
	return multipliers
}
