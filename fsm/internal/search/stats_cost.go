package search

import (
	"context"
	"errors"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/internal/read"
	"github.com/runlog/runlog/internal/prices"
	"github.com/runlog/runlog/projection"
)

// The prices belong to the node and can change with each start. So nothing stores a cost, and each request computes it from tokens.

// RunCost estimates the cost of a run's own tokens. It is nil if the node has no prices. It never reads from the archive. So the
// cost of a run that only the archive has is incomplete until this node's index has its row.
func (f *Finder) RunCost(ctx context.Context, id event.RunID) (*event.CostEstimate, error) {
	pricing := newPricing(f.settings.Prices)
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
		return pricing.estimate(pricing.addRun(tally)), nil
	}
	if errors.Is(err, errSkipped) {
		err = nil
	}
	return new(event.CostEstimate), f.state.StopIfDamaged(err)
}

// costSum adds up costs. The zero value is that of no tokens.
type costSum struct {
	nanodollars float64
	gaps        map[costGap]bool
}

// costGap is a model whose cost a sum lacks, at least in part.
type costGap struct {
	key         string
	isUnmetered bool // it lacks the tokens, and not their price
}

func (s *costSum) add(other *costSum) {
	if other == nil {
		return
	}
	s.nanodollars += other.nanodollars
	if len(other.gaps) > 0 {
		for gap := range other.gaps { // in any order
			s.addGap(gap)
		}
	}
}

func (s *costSum) addGap(gap costGap) {
	if s.gaps == nil {
		s.gaps = make(map[costGap]bool)
	}
	s.gaps[gap] = true
}

// pricing computes the costs of one request. It is nil if the node has no prices, and all its results are then nil, too.
type pricing struct {
	table  prices.Table
	models map[modelName]*pricedModel
	run    costSum // of the last run
}

type modelName struct{ provider, model string }

type pricedModel struct {
	key      string
	price    prices.Price
	hasPrice bool
	cost     costSum // of all runs so far
}

func newPricing(table prices.Table) *pricing {
	if table == nil {
		return nil
	}
	return &pricing{table: table, models: make(map[modelName]*pricedModel)}
}

// addRun adds the tokens of a run to the totals, and returns their cost. That is valid until the next call.
func (p *pricing) addRun(tally *projection.Tally) *costSum {
	if p == nil {
		return nil
	}
	p.run.nanodollars = 0
	clear(p.run.gaps)
	for i := range tally.Usage {
		u := &tally.Usage[i]
		model := p.modelOf(u)
		cost, isComplete := model.price.Nanodollars(prices.Tokens{
			Input: u.InputTokens, Output: u.OutputTokens, CacheRead: u.CachedInputTokens, CacheWrite: u.CacheWriteInputTokens,
		})
		for _, sum := range []*costSum{&p.run, &model.cost} {
			sum.nanodollars += cost
			if !isComplete || !model.hasPrice {
				sum.addGap(costGap{key: model.key})
			}
		}
	}
	for i := range tally.Unmetered {
		model := p.modelOf(&tally.Unmetered[i])
		for _, sum := range []*costSum{&p.run, &model.cost} {
			sum.addGap(costGap{key: model.key, isUnmetered: true})
		}
	}
	return &p.run
}

func (p *pricing) modelOf(u *event.ModelUsage) *pricedModel {
	name := modelName{u.Provider, u.Model}
	model := p.models[name]
	if model == nil {
		model = new(pricedModel)
		model.key, model.price, model.hasPrice = p.table.Find(u.Provider, u.Model)
		p.models[name] = model
	}
	return model
}

func (p *pricing) estimate(sum *costSum) *event.CostEstimate {
	if p == nil {
		return nil
	}
	cost := &event.CostEstimate{USD: sum.nanodollars / 1e9, Complete: len(sum.gaps) == 0}
	for gap := range sum.gaps { // sorted below
		if gap.isUnmetered {
			cost.UnmeteredModels = append(cost.UnmeteredModels, gap.key)
		} else {
			cost.UnpricedModels = append(cost.UnpricedModels, gap.key)
		}
	}
	slices.Sort(cost.UnmeteredModels)
	slices.Sort(cost.UnpricedModels)
	return cost
}

// addTotals gives the statistics of the added runs their cost, and that of each model.
func (p *pricing) addTotals(stats *event.Stats) {
	if p == nil {
		return
	}
	var total costSum
	for _, model := range p.models { // in any order
		total.add(&model.cost)
	}
	for i := range stats.Usage {
		usage := &stats.Usage[i]
		model := p.modelOf(usage)
		usage.Cost = p.estimate(&model.cost)
		if model.hasPrice {
			usage.PriceKey = model.key
		}
	}
	stats.Cost = p.estimate(&total)
}
