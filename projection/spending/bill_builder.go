package spending

import (
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/modelcall"
)

const (
	// MaxItems is how many items a bill has at most, beside the rest. Those with the most tokens keep their names, because tokens
	// without a name have no price.
	MaxItems = 1000
	// maxCharges is how many calls of a run are priced one by one. Further calls go into one sum for each item.
	maxCharges = 100_000
	// maxGaps is how many gaps an item names.
	maxGaps = 32
)

// billBuilder collects calls in limited memory. The zero value has none.
type billBuilder struct {
	bill    Bill
	indexes map[modelcall.Names]int // in bill.Items. The rest is not in it
	charges int
}

func (b *billBuilder) item(names modelcall.Names) *Item {
	if i, isKnown := b.indexes[names]; isKnown {
		return &b.bill.Items[i]
	}
	// With twice the room, one sort serves many models.
	if len(b.bill.Items) > 2*MaxItems {
		b.bill.Items, b.indexes = limited(b.bill.Items), nil
	}
	if b.indexes == nil {
		b.indexItems()
	}
	b.indexes[names] = len(b.bill.Items)
	b.bill.Items = append(b.bill.Items, Item{Names: names})
	return &b.bill.Items[len(b.bill.Items)-1]
}

func (b *billBuilder) indexItems() {
	b.indexes = make(map[modelcall.Names]int)
	for i := range b.bill.Items {
		if it := &b.bill.Items[i]; !it.IsRest {
			b.indexes[it.Names] = i
		}
	}
}

// addCounts adds what an entry has counted, and returns its item.
func (b *billBuilder) addCounts(e *entry, isSum bool) *Item {
	it := b.item(e.names)
	if e.counts == (modelcall.Counts{}) {
		return it
	}
	it.total.Add(&e.counts)
	if last := len(it.Charges) - 1; b.charges >= maxCharges && last >= 0 {
		it.Charges[last].Counts.Add(&e.counts)
		it.Charges[last].IsSum = true
		return it
	}
	b.charges++
	it.Charges = append(it.Charges, modelcall.Charge{Counts: e.counts, IsSum: isSum})
	return it
}

// addFinished adds an entry that claims to have final counts.
func (b *billBuilder) addFinished(e *entry, isSum bool) {
	it := b.addCounts(e, isSum)
	if gap, isFaulty := e.fault(); isFaulty {
		it.Gaps = withGap(it.Gaps, gap)
	}
	for _, field := range e.others {
		it.Gaps = withGap(it.Gaps, Gap{event.GapUnpricedCount, field})
	}
}

// addUnfinished adds the entries of a call that has no final counts.
func (b *billBuilder) addUnfinished(entries []entry, isSum bool) {
	gap := Gap{Reason: event.GapUnfinished}
	for i := range entries {
		it := b.addCounts(&entries[i], isSum)
		it.Gaps = withGap(it.Gaps, gap)
	}
	if len(entries) == 0 {
		b.addGap(gap.Reason)
	}
}

// addGap adds a gap without a model.
func (b *billBuilder) addGap(reason event.GapReason) {
	b.bill.Gaps = withGap(b.bill.Gaps, Gap{Reason: reason})
}

// addGapsOf adds what another bill lacks, without its charges.
func (b *billBuilder) addGapsOf(other *Bill) {
	for i := range other.Items {
		for _, gap := range other.Items[i].Gaps {
			it := b.item(other.Items[i].Names)
			it.Gaps = withGap(it.Gaps, gap)
		}
	}
	for _, gap := range other.Gaps {
		b.addGap(gap.Reason)
	}
}

// result returns the bill so far. Later calls do not change it.
func (b *billBuilder) result() Bill {
	bill := b.bill.Clone()
	if len(bill.Items) > MaxItems {
		bill.Items = limited(bill.Items)
	}
	return bill
}

// withGap adds a gap to a set. A full set takes only new reasons, so that it loses nothing but details.
func withGap(gaps []Gap, gap Gap) []Gap {
	isFull := len(gaps) >= maxGaps
	if slices.ContainsFunc(gaps, func(known Gap) bool { return known == gap || isFull && known.Reason == gap.Reason }) {
		return gaps
	}
	return append(gaps, gap)
}

// limited moves all but the [MaxItems] largest items into the rest. It changes items.
func limited(items []Item) []Item {
	slices.SortStableFunc(items, func(a, b Item) int { return a.Usage().Compare(b.Usage()) })
	rest := Item{IsRest: true, Gaps: []Gap{{Reason: event.GapTooManyModels}}}
	for _, it := range items[MaxItems:] {
		rest.total.Add(&it.total)
		for _, gap := range it.Gaps {
			rest.Gaps = withGap(rest.Gaps, Gap{Reason: gap.Reason})
		}
	}
	rest.Charges = []modelcall.Charge{{Counts: rest.total, IsSum: true}}
	return append(items[:MaxItems], rest)
}
