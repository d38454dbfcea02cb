package search

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/modelcall"
	"github.com/runlog/runlog/internal/prices"
	"github.com/runlog/runlog/projection"
	"github.com/runlog/runlog/projection/spending"
)

// The prices belong to the node and can change with each start. So nothing stores a cost, and each request computes it from bills.

// maxGapBytes limits the gaps that the models, the intervals and the groups name together. Each interval and group can repeat all
// names. Further gaps only make their sums incomplete, except for the first one of a model.
const maxGapBytes = 8 << 20

// pricing computes the costs of one request, and what its sums lack.
type pricing struct {
	table    *prices.Table          // nil: the node has no prices
	rows     *projection.Statistics // decides which models have rows
	models   map[modelName]*pricedModel
	rest     costSum // of the models without a row
	nameless costSum // the gaps without a model
	run      runCost // of the last run
	gapBytes int     // see [maxGapBytes]
}

type modelName struct{ provider, model string }

// pricedModel is a row of the statistics.
type pricedModel struct {
	entries []priceEntry // at most [maxEntries]
	cost    costSum      // of all runs so far
}

// priceEntry is what the prices have for a model. That can depend on the model that was requested.
type priceEntry struct {
	requested  string
	label, key string
	prices     *prices.Model // nil: it has no entry
}

// maxEntries is more names than callers use for one model. Others are looked up each time.
const maxEntries = 16

// runCost is the cost of one run, or of one of its items.
type runCost struct {
	nanodollars float64
	gaps        []costGap
}

func newPricing(table *prices.Table, rows *projection.Statistics) *pricing {
	return &pricing{table: table, rows: rows, models: make(map[modelName]*pricedModel)}
}

// addRun adds a run to the totals, and returns its cost. That is valid until the next call. p.rows must have the run.
func (p *pricing) addRun(tally *projection.Tally, startedAt event.Time) *runCost {
	p.run = runCost{gaps: p.run.gaps[:0]}
	for _, gap := range tally.Bill.Gaps {
		p.run.addGap(&priceEntry{}, gap)
		p.nameless.addGap(p.run.gaps[len(p.run.gaps)-1])
	}
	for i := range tally.Bill.Items {
		item, before := &tally.Bill.Items[i], p.run
		model := p.modelOf(item)
		p.addItem(item, p.entryOf(model, item), startedAt)
		cost := runCost{p.run.nanodollars - before.nanodollars, p.run.gaps[len(before.gaps):]}
		if model == nil {
			p.addTo(&p.rest, &cost)
			continue
		}
		if len(cost.gaps) > 0 && len(model.cost.gaps) == 0 {
			model.cost.addGap(cost.gaps[0])
		}
		p.addTo(&model.cost, &cost)
	}
	return &p.run
}

// addItem adds the calls of an item to the cost of its run.
func (p *pricing) addItem(item *spending.Item, entry *priceEntry, startedAt event.Time) {
	for _, gap := range item.Gaps {
		p.run.addGap(entry, gap)
	}
	switch {
	case p.table == nil, item.IsRest, len(item.Charges) == 0:
	case entry.prices == nil:
		p.run.addGap(entry, spending.Gap{Reason: event.GapNoPrice})
	default:
		tariff, last := entry.prices.At(int64(startedAt)), prices.Unpriced{}
		for i := range item.Charges {
			nanodollars, unpriced := tariff.Cost(&item.Names, &item.Charges[i])
			if p.run.nanodollars += nanodollars; unpriced != last {
				p.run.addUnpriced(entry, &unpriced)
				last = unpriced
			}
		}
	}
}

func (r *runCost) addUnpriced(entry *priceEntry, unpriced *prices.Unpriced) {
	if unpriced.Tier != "" {
		r.addGap(entry, spending.Gap{Reason: event.GapUnpricedTier, Detail: unpriced.Tier})
	}
	if unpriced.NeedsCalls {
		r.addGap(entry, spending.Gap{Reason: event.GapSummedCalls})
	}
	for kind, isUnpriced := range unpriced.Counts {
		if isUnpriced {
			r.addGap(entry, spending.Gap{Reason: event.GapUnpricedCount, Detail: modelcall.Kind(kind).Field()})
		}
	}
}

func (r *runCost) addGap(entry *priceEntry, gap spending.Gap) {
	r.gaps = append(r.gaps, costGap{event.UsageGap{Model: entry.label, Reason: gap.Reason, Detail: gap.Detail}, entry.key})
}

// addTo adds a cost to that of a model, an interval or a group.
func (p *pricing) addTo(sum *costSum, cost *runCost) {
	sum.nanodollars += cost.nanodollars
	for i := range cost.gaps {
		if gap := &cost.gaps[i]; p.gapBytes >= maxGapBytes {
			sum.mark(gap)
		} else if sum.addGap(*gap) {
			p.gapBytes += gap.size()
		}
	}
}

// modelOf returns the row of an item, or nil if it counts in the rest.
func (p *pricing) modelOf(item *spending.Item) *pricedModel {
	if item.IsRest {
		return nil
	}
	name := modelName{item.Provider, item.Model}
	model := p.models[name]
	if model == nil && p.rows.HasRow(&event.ModelUsage{Provider: item.Provider, Model: item.Model}) {
		model = new(pricedModel)
		p.models[name] = model
	}
	return model
}

// entryOf returns the prices of an item. model can be nil.
func (p *pricing) entryOf(model *pricedModel, item *spending.Item) *priceEntry {
	for i := 0; model != nil && i < len(model.entries); i++ {
		if model.entries[i].requested == item.Requested {
			return &model.entries[i]
		}
	}
	entry := priceEntry{requested: item.Requested, label: item.Label()}
	if p.table != nil && !item.IsRest {
		entry.key, entry.prices = p.table.Find(&item.Names)
	}
	if model != nil && len(model.entries) < maxEntries {
		model.entries = append(model.entries, entry)
	}
	return new(entry)
}

// size estimates the bytes that the lists of gaps add to a response.
func (p *pricing) size() int { return p.gapBytes }

// estimate returns nil if the node has no prices.
func (p *pricing) estimate(sum *costSum) *event.CostEstimate {
	if p.table == nil {
		return nil
	}
	return sum.estimate()
}

// total returns the cost of all added runs.
func (p *pricing) total() (sum costSum) {
	for _, model := range p.models { // in any order
		sum.add(&model.cost)
	}
	sum.add(&p.rest)
	sum.add(&p.nameless)
	return sum
}

// addTotals gives the statistics of the added runs their tokens and their cost, and the cost of each model.
func (p *pricing) addTotals(stats *event.Stats) {
	var tokens event.Tokens
	for i := range stats.Usage {
		usage := &stats.Usage[i]
		tokens = tokens.Plus(event.Tokens{InputTokens: usage.InputTokens, OutputTokens: usage.OutputTokens, CachedInputTokens: usage.CachedInputTokens})
		if usage.Rest {
			usage.Cost = p.estimate(&p.rest)
			continue
		}
		model := p.models[modelName{usage.Provider, usage.Model}]
		usage.Cost, usage.PriceKey = p.estimate(&model.cost), model.priceKey()
	}
	total := p.total()
	stats.Tokens, stats.Cost = total.tokenSum(tokens), p.estimate(&total)
}

// priceKey returns the key of the prices of the model's newest calls that have some.
func (m *pricedModel) priceKey() string {
	for _, entry := range m.entries {
		if entry.prices != nil {
			return entry.key
		}
	}
	return ""
}
