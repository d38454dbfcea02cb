package search

import (
	"context"
	"errors"
	"maps"
	"strings"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/internal/read"
	"github.com/runlog/runlog/internal/prices"
	"github.com/runlog/runlog/projection"
)

// The prices belong to the node and can change with each start. So nothing stores a cost, and each request computes it from tokens.

// RunCost estimates the cost of a run's own tokens. It is nil if the node has no prices. It never reads from the archive. So the
// cost of a run that only the archive has is incomplete until this node's index has its row.
func (f *Finder) RunCost(ctx context.Context, id event.RunID) (*event.CostEstimate, error) {
	sum := projection.NewStatistics()
	pricing := newPricing(f.settings.Prices, sum)
	if pricing == nil {
		return nil, nil
	}
	run, err := read.ListedByID(f.state, id)
	if run.Run == nil {
		return &event.CostEstimate{Complete: true}, f.state.StopIfDamaged(err)
	}
	sc := f.newScan(nil)
	sc.archive.down = true
	tally, _, err := sc.tally(ctx, sc.found(run))
	if tally != nil {
		sum.AddRun(tally, run.Status)
		return pricing.estimate(pricing.addRun(tally)), nil
	}
	if errors.Is(err, errSkipped) {
		err = nil
	}
	return new(event.CostEstimate), f.state.StopIfDamaged(err)
}

// costSum adds up costs. The zero value is that of no tokens.
type costSum struct {
	nanodollars  float64
	isIncomplete bool
	gaps         map[costGap]bool // can lack some: see [maxGapBytes]
}

// costGap is a model whose cost a sum lacks, at least in part.
type costGap struct {
	key         string
	isUnmetered bool // it lacks the tokens, and not their price
}

func (s *costSum) add(other *costSum) {
	s.addAmount(other)
	if len(other.gaps) > 0 {
		for gap := range other.gaps { // in any order
			s.addGap(gap)
		}
	}
}

// addAmount is add without the names of the gaps.
func (s *costSum) addAmount(other *costSum) {
	s.nanodollars += other.nanodollars
	s.isIncomplete = s.isIncomplete || other.isIncomplete
}

func (s *costSum) addGap(gap costGap) {
	if s.gaps == nil {
		s.gaps = make(map[costGap]bool)
	}
	s.gaps[gap], s.isIncomplete = true, true
}

const (
	// maxGapBytes limits the gaps that the intervals, the groups and the rest of the models name together. Each of these can repeat
	// all names. Further gaps only make their cost incomplete.
	maxGapBytes = 8 << 20
	// gapOverhead is about the memory of a gap without its key.
	gapOverhead = 32
)

// pricing computes the costs of one request. It is nil if the node has no prices, and all its results are then nil, too.
type pricing struct {
	table    prices.Table
	rows     *projection.Statistics // decides which models have rows
	models   map[modelName]*pricedModel
	rest     costSum // of the models that are not in models
	run      costSum // of the last run
	gapBytes int     // see [maxGapBytes]
}

type modelName struct{ provider, model string }

type pricedModel struct {
	key      string
	price    prices.Price
	hasPrice bool
	isKept   bool    // it is in pricing.models
	cost     costSum // of all runs so far
}

func newPricing(table prices.Table, rows *projection.Statistics) *pricing {
	if table == nil {
		return nil
	}
	return &pricing{table: table, rows: rows, models: make(map[modelName]*pricedModel)}
}

// addRun adds the tokens of a run to the totals, and returns their cost. That is valid until the next call. p.rows must have the run.
func (p *pricing) addRun(tally *projection.Tally) *costSum {
	if p == nil {
		return nil
	}
	p.run.nanodollars, p.run.isIncomplete = 0, false
	clear(p.run.gaps)
	for i := range tally.Usage {
		p.addUsage(&tally.Usage[i])
	}
	for i := range tally.Unmetered {
		model := p.modelOf(&tally.Unmetered[i])
		p.addCost(model, 0, &costGap{key: model.key, isUnmetered: true})
	}
	return &p.run
}

func (p *pricing) addUsage(u *event.ModelUsage) {
	// The run has too many models, and the tally does not say whose tokens these are.
	if u.Rest {
		p.run.isIncomplete, p.rest.isIncomplete = true, true
		return
	}
	model := p.modelOf(u)
	cost, isComplete := model.price.Nanodollars(prices.Tokens{
		Input: u.InputTokens, Output: u.OutputTokens, CacheRead: u.CachedInputTokens, CacheWrite: u.CacheWriteInputTokens,
	})
	var gap *costGap
	if !isComplete || !model.hasPrice {
		gap = &costGap{key: model.key}
	}
	p.addCost(model, cost, gap)
}

// addCost adds a cost to the run and to the totals. gap is nil if the cost is complete.
func (p *pricing) addCost(model *pricedModel, nanodollars float64, gap *costGap) {
	for _, sum := range []*costSum{&p.run, &model.cost} {
		sum.nanodollars += nanodollars
		if gap != nil {
			sum.addGap(*gap)
		}
	}
	if !model.isKept {
		p.addTo(&p.rest, &model.cost)
	}
}

// addTo adds a cost to that of an interval, a group or the rest.
func (p *pricing) addTo(sum, cost *costSum) {
	if p == nil {
		return
	}
	sum.addAmount(cost)
	if len(cost.gaps) == 0 || p.gapBytes >= maxGapBytes {
		return
	}
	for gap := range cost.gaps { // in any order
		if !sum.gaps[gap] {
			sum.addGap(gap)
			p.gapBytes += gapOverhead + len(gap.key)
		}
	}
}

func (p *pricing) modelOf(u *event.ModelUsage) *pricedModel {
	name := modelName{u.Provider, u.Model}
	if model := p.models[name]; model != nil {
		return model
	}
	model := new(pricedModel)
	model.key, model.price, model.hasPrice = p.table.Find(u.Provider, u.Model)
	// An unmetered model can lack a row so far, and get one from a later run.
	isUnmetered := u.InputTokens+u.OutputTokens+u.CachedInputTokens+u.CacheWriteInputTokens == 0
	if model.isKept = p.rows.HasRow(u) || isUnmetered && len(p.models) < event.MaxStatsRows; model.isKept {
		p.models[name] = model
	}
	return model
}

// size estimates the bytes that the lists of gaps add to a response.
func (p *pricing) size() int {
	if p == nil {
		return 0
	}
	return p.gapBytes
}

func (p *pricing) estimate(sum *costSum) *event.CostEstimate {
	if p == nil {
		return nil
	}
	cost := &event.CostEstimate{USD: sum.nanodollars / 1e9, Complete: !sum.isIncomplete}
	for gap := range sum.gaps { // sorted below
		if gap.isUnmetered {
			cost.UnmeteredModels = append(cost.UnmeteredModels, gap.key)
		} else {
			cost.UnpricedModels = append(cost.UnpricedModels, gap.key)
		}
	}
	cost.UnmeteredModels, cost.UnpricedModels = event.ListModels(cost.UnmeteredModels), event.ListModels(cost.UnpricedModels)
	return cost
}

// addTotals gives the statistics of the added runs their cost, and that of each model.
func (p *pricing) addTotals(stats *event.Stats) {
	if p == nil {
		return
	}
	var total costSum
	for name, model := range p.models { // in any order
		if p.rows.HasRow(&event.ModelUsage{Provider: name.provider, Model: name.model}) {
			total.add(&model.cost)
		} else {
			p.rest.add(&model.cost)
		}
	}
	total.add(&p.rest)
	for i := range stats.Usage {
		usage := &stats.Usage[i]
		if usage.Rest {
			usage.Cost = p.estimate(&p.rest)
			continue
		}
		model := p.modelOf(usage)
		usage.Cost = p.estimate(&model.cost)
		if model.hasPrice {
			usage.PriceKey = model.key
		}
	}
	stats.Cost = p.estimate(&total)
}

// WithShortNames returns prices that also have each long key in the forms in which tallies have its model.
func WithShortNames(table prices.Table) prices.Table {
	all := maps.Clone(table)
	for key, price := range table { // in any order
		all[event.ShortName(key)] = price
		if provider, model, hasProvider := strings.Cut(key, "/"); hasProvider {
			all[event.ShortName(provider)+"/"+event.ShortName(model)] = price
		}
	}
	return all
}
