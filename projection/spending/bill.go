package spending

import (
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/modelcall"
)

// Bill has the model calls of one run, without their prices. The zero value says that the run has called no model.
type Bill struct {
	Items []Item
	// Gaps are those for which the log names no model.
	Gaps []Gap
}

// Item has the calls of a run that have the same names. Each name is an [event.ShortName].
type Item struct {
	modelcall.Names
	// IsRest marks the sum of the calls that have lost their names, because the run has more than [MaxItems] items.
	IsRest  bool
	Charges []modelcall.Charge
	Gaps    []Gap

	total modelcall.Counts // of Charges
}

// Gap is something that a bill lacks, or that no price can cover. See [event.UsageGap].
type Gap struct {
	Reason event.GapReason
	Detail string
}

// Usage returns the tokens of the item.
func (it *Item) Usage() event.ModelUsage {
	return event.ModelUsage{
		Provider: it.Provider, Model: it.Model, Rest: it.IsRest, TokensIncomplete: lackTokens(it.Gaps),
		InputTokens: it.total[modelcall.Input], OutputTokens: it.total[modelcall.Output],
		CachedInputTokens: it.total[modelcall.CacheRead], CacheWriteInputTokens: it.total[modelcall.CacheWrite],
	}
}

// Tokens returns the sum over all models.
func (b *Bill) Tokens() (sum event.Tokens) {
	for i := range b.Items {
		total := &b.Items[i].total
		sum = sum.Plus(event.Tokens{
			InputTokens: total[modelcall.Input], OutputTokens: total[modelcall.Output], CachedInputTokens: total[modelcall.CacheRead],
		})
	}
	return sum
}

// LacksTokens reports whether the run may have used more tokens than the bill has.
func (b *Bill) LacksTokens() bool {
	for i := range b.Items {
		if lackTokens(b.Items[i].Gaps) {
			return true
		}
	}
	return lackTokens(b.Gaps)
}

func lackTokens(gaps []Gap) bool {
	return slices.ContainsFunc(gaps, func(gap Gap) bool { return gap.Reason.LacksTokens() })
}

// Clone returns a bill that shares no memory with b.
func (b *Bill) Clone() Bill {
	items := slices.Clone(b.Items)
	for i := range items {
		items[i].Charges, items[i].Gaps = slices.Clone(items[i].Charges), slices.Clone(items[i].Gaps)
	}
	return Bill{Items: items, Gaps: slices.Clone(b.Gaps)}
}

// The approximate sizes in memory, without texts.
const (
	itemBytes   = 256
	chargeBytes = 88
	gapBytes    = 64
)

// Size estimates the bill's memory in bytes.
func (b *Bill) Size() int {
	size := gapBytes * len(b.Gaps)
	for i := range b.Items {
		it := &b.Items[i]
		size += itemBytes + len(it.Provider) + len(it.Model) + len(it.Requested) + len(it.Tier) + len(it.Region)
		size += chargeBytes*len(it.Charges) + gapBytes*len(it.Gaps)
	}
	return size
}
