package prices

import (
	"testing"
	"time"

	"github.com/runlog/runlog/internal/modelcall"
)

// tariffs has whole dollars, so that a reader can check each sum.
const tariffs = `{
  "plain": {"input_cost_per_token": 2, "output_cost_per_token": 10},
  "embedding": {"input_cost_per_token": 2},
  "rich": {
    "input_cost_per_token": 2, "output_cost_per_token": 10, "cache_read_input_token_cost": 1, "cache_creation_input_token_cost": 3,
    "cache_creation_input_token_cost_above_1hr": 5, "output_cost_per_reasoning_token": 10, "input_cost_per_audio_token": 7,
    "input_cost_per_token_above_1k_tokens": 4, "output_cost_per_token_above_1k_tokens": 15, "cache_read_input_token_cost_above_1k_tokens": 2,
    "input_cost_per_token_priority": 6, "output_cost_per_token_priority": 30, "input_cost_per_token_batches": 1,
    "input_cost_per_token_above_1k_tokens_priority": 12,
    "search_context_cost_per_query": {"search_context_size_low": 100, "search_context_size_high": 100}},
  "fast": {"input_cost_per_token": 2, "output_cost_per_token": 10, "provider_specific_entry": {"fast": 2, "us": 1.5, "schema": "v2"},
    "search_context_cost_per_query": {"search_context_size_low": 100, "search_context_size_high": 300}},
  "gemini/old": {"input_cost_per_token": 2, "search_context_cost_per_query": {"search_context_size_low": 100}},
  "gemini/new": {"input_cost_per_token": 2, "search_context_cost_per_query": {"search_context_size_low": 100}, "web_search_billing_unit": "per_query"},
  "ranged": {"tiered_pricing": [
    {"range": [0, 100], "input_cost_per_token": 1, "output_cost_per_token": 2, "output_cost_per_reasoning_token": 4},
    {"range": [100.0, 900], "input_cost_per_token": 3, "output_cost_per_token": 6, "output_cost_per_reasoning_token": 12}]},
  "online": {"input_cost_per_token": 0, "input_cost_per_request": 50},
  "scheduled": {"input_cost_per_token": 1, "output_cost_per_token": 10, "scheduled_pricing": [
    {"effective_at": "2027-03-01T00:00:00Z", "output_cost_per_token": 30},
    {"effective_at": "2027-01-01T08:00:00Z", "input_cost_per_token": 2}]},
  "nightly": {"input_cost_per_token": 4, "output_cost_per_token": 10, "off_peak_pricing": {"input_cost_per_token": 2, "hours_utc": "22:00-06:00"}},
  "weekend": {"input_cost_per_token": 4, "output_cost_per_token": 10, "off_peak_pricing": {"input_cost_per_token": 2,
    "weekday_timezone": "Asia/Shanghai", "windows": [{"hours_utc": ["00:00-00:00"], "weekdays": [6, 7]}]}}
}`

type counts = modelcall.Counts

const (
	in, out, read, write = modelcall.Input, modelcall.Output, modelcall.CacheRead, modelcall.CacheWrite
	write1h, reasoning   = modelcall.CacheWrite1h, modelcall.Reasoning
	audio, searches      = modelcall.AudioInput, modelcall.WebSearches
)

func unpricedCount(kind modelcall.Kind) (u Unpriced) {
	u.Counts[kind] = true
	return u
}

func parsed(t *testing.T, text string) *Table {
	t.Helper()
	table, err := Parse([]byte(text))
	if err != nil {
		t.Fatal(err)
	}
	return table
}

func TestCostOfACall(t *testing.T) {
	t.Parallel()
	table := parsed(t, tariffs)
	for name, c := range map[string]struct {
		model, tier, region string
		counts              counts
		isSum               bool
		usd                 float64
		unpriced            Unpriced
	}{
		"cache without prices":    {model: "plain", counts: counts{in: 10, read: 4, write: 1, out: 3, reasoning: 2}, usd: 20 + 30},
		"output without a price":  {model: "embedding", counts: counts{in: 10, out: 1}, usd: 20, unpriced: unpricedCount(out)},
		"both lifetimes":          {model: "rich", counts: counts{in: 100, read: 40, write: 30, write1h: 10}, usd: 60 + 40 + 60 + 50},
		"an hour without a price": {model: "plain", counts: counts{in: 10, write: 5, write1h: 5}, usd: 20, unpriced: unpricedCount(write1h)},
		"at the threshold":        {model: "rich", counts: counts{in: 1000, out: 1}, usd: 2000 + 10},
		"above the threshold":     {model: "rich", counts: counts{in: 1001, read: 1, out: 2, reasoning: 1}, usd: 4000 + 2 + 30},
		"a hole above it":         {model: "rich", counts: counts{in: 1001, write: 1}, usd: 4000 + 3, unpriced: unpricedCount(write)},
		"a sum below it":          {model: "rich", counts: counts{in: 1000}, isSum: true, usd: 2000},
		"a sum above it":          {model: "rich", counts: counts{in: 1001}, isSum: true, usd: 2002, unpriced: Unpriced{NeedsCalls: true}},
		"the standard tier":       {model: "rich", tier: "default", region: "global", counts: counts{in: 1}, usd: 2},
		"priority":                {model: "rich", tier: "ON_DEMAND_PRIORITY", counts: counts{in: 1, out: 2, reasoning: 1}, usd: 6 + 60},
		"priority named fast":     {model: "rich", tier: "fast", counts: counts{in: 1}, usd: 6},
		"long with priority":      {model: "rich", tier: "priority", counts: counts{in: 2000}, usd: 24000},
		"a hole in the tier":      {model: "rich", tier: "priority", counts: counts{in: 2000, out: 1}, usd: 24030, unpriced: Unpriced{Tier: "priority"}},
		"a batch":                 {model: "rich", tier: "batch", counts: counts{in: 5}, usd: 5},
		"an unknown tier":         {model: "rich", tier: "flex", counts: counts{in: 5}, unpriced: Unpriced{Tier: "flex"}},
		"multipliers":             {model: "fast", tier: "fast", region: "us", counts: counts{in: 1, out: 1}, usd: 36},
		"an unknown region":       {model: "fast", region: "eu", counts: counts{in: 1}, usd: 2, unpriced: Unpriced{Tier: "eu"}},
		"audio":                   {model: "rich", counts: counts{in: 10, audio: 4}, usd: 12 + 28},
		"audio and cache":         {model: "rich", counts: counts{in: 10, audio: 4, read: 3}, usd: 12 + 7 + 3, unpriced: unpricedCount(audio)},
		"audio without a price":   {model: "plain", counts: counts{in: 10, audio: 4}, usd: 20, unpriced: unpricedCount(audio)},
		"searches":                {model: "rich", counts: counts{in: 1, searches: 3}, usd: 302},
		"searches by size":        {model: "fast", counts: counts{searches: 3}, usd: 300, unpriced: unpricedCount(searches)},
		"searches without price":  {model: "plain", counts: counts{searches: 3}, unpriced: unpricedCount(searches)},
		"searches of a prompt":    {model: "gemini/old", counts: counts{searches: 3}, usd: 100},
		"searches one by one":     {model: "gemini/new", counts: counts{searches: 3}, usd: 300},
		"the first range":         {model: "ranged", counts: counts{in: 100, out: 3, reasoning: 1}, usd: 100 + 4 + 4},
		"the second range":        {model: "ranged", counts: counts{in: 101, out: 3, reasoning: 1}, usd: 303 + 12 + 12},
		"a fee for each request":  {model: "online", counts: counts{in: 1}, usd: 50},
		"a sum of such requests":  {model: "online", counts: counts{in: 1}, isSum: true, usd: 50, unpriced: Unpriced{NeedsCalls: true}},
	} {
		names, charge := modelcall.Names{Tier: c.tier, Region: c.region}, modelcall.Charge{Counts: c.counts, IsSum: c.isSum}
		if cost, unpriced := table.models[c.model].At(0).Cost(&names, &charge); cost != c.usd*1e9 || unpriced != c.unpriced {
			t.Errorf("%s: $%v, lacking %+v", name, cost/1e9, unpriced)
		}
	}
}

func TestPricesAtATime(t *testing.T) {
	t.Parallel()
	table := parsed(t, tariffs)
	for _, c := range []struct {
		model, time string
		usd         float64
	}{
		{"scheduled", "2027-01-01T07:59:59Z", 11},
		{"scheduled", "2027-01-01T08:00:00Z", 12},
		{"scheduled", "2027-03-01T00:00:00Z", 32},
		{"nightly", "2027-01-05T21:59:00Z", 14},
		{"nightly", "2027-01-05T22:00:00Z", 12},
		{"nightly", "2027-01-05T05:59:00Z", 12},
		{"nightly", "2027-01-05T06:00:00Z", 14},
		{"weekend", "2027-01-08T15:59:00Z", 14}, // a Friday
		{"weekend", "2027-01-08T16:00:00Z", 12}, // Saturday in Shanghai
		{"weekend", "2027-01-10T15:59:00Z", 12},
		{"weekend", "2027-01-10T16:00:00Z", 14},
	} {
		at, err := time.Parse(time.RFC3339, c.time)
		if err != nil {
			t.Fatal(err)
		}
		cost, _ := table.models[c.model].At(at.UnixMilli()).Cost(&modelcall.Names{}, &modelcall.Charge{Counts: counts{in: 1, out: 1}})
		if cost != c.usd*1e9 {
			t.Errorf("%+v: $%v", c, cost/1e9)
		}
	}
}
