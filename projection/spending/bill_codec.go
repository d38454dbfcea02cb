package spending

import (
	"math/bits"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/encoding"
	"github.com/runlog/runlog/internal/modelcall"
)

// The search index stores a bill in the following form. The form has no version, because the index has one.
//
//	items    count uvarint, then for each: names bytes, rest flag, charges, gaps
//	gaps
//
//	names    provider, model, requested model, tier and region: text each
//	charges  count uvarint, then for each: a mask uvarint, and a uvarint for each kind in the mask. The lowest bit marks a sum, and
//	         the bit k+1 says that the count of the kind k is above zero
//	gaps     count uvarint, then for each: reason text, detail text

// Encode writes the bill in its stored form.
func (b *Bill) Encode(w *encoding.Writer) {
	w.Uvarint(uint64(len(b.Items)))
	for i := range b.Items {
		it := &b.Items[i]
		var names encoding.Writer
		for _, name := range []string{it.Provider, it.Model, it.Requested, it.Tier, it.Region} {
			names.Text(name)
		}
		w.Text(string(names.B))
		w.Flag(it.IsRest)
		w.Uvarint(uint64(len(it.Charges)))
		for j := range it.Charges {
			writeCharge(w, &it.Charges[j])
		}
		writeGaps(w, it.Gaps)
	}
	writeGaps(w, b.Gaps)
}

func writeCharge(w *encoding.Writer, charge *modelcall.Charge) {
	var mask uint64
	if charge.IsSum {
		mask = 1
	}
	for kind, n := range charge.Counts {
		if n > 0 {
			mask |= 2 << kind
		}
	}
	w.Uvarint(mask)
	for _, n := range charge.Counts {
		if n > 0 {
			w.Uvarint(n)
		}
	}
}

func writeGaps(w *encoding.Writer, gaps []Gap) {
	w.Uvarint(uint64(len(gaps)))
	for _, gap := range gaps {
		w.Text(string(gap.Reason))
		w.Text(gap.Detail)
	}
}

// Decoder reads many bills with few allocations. The zero value is ready for use.
type Decoder struct {
	names map[string]*modelcall.Names // by their stored form
	texts map[string]string           // of gaps
}

// maxDecodedNames limits each map of a [Decoder].
const maxDecodedNames = 4096

// Decode reads what [Bill.Encode] has written into the memory of b. The caller checks r for an error.
func (d *Decoder) Decode(r *encoding.Reader, b *Bill) {
	b.Items = b.Items[:0]
	for range r.Count(4) { // the argument is the least size of an element
		if len(b.Items) < cap(b.Items) {
			b.Items = b.Items[:len(b.Items)+1] // keeps the memory of the item's lists
		} else {
			b.Items = append(b.Items, Item{})
		}
		d.readItem(r, &b.Items[len(b.Items)-1])
	}
	b.Gaps = d.appendGaps(b.Gaps[:0], r)
}

func (d *Decoder) readItem(r *encoding.Reader, it *Item) {
	it.Names, it.IsRest = *d.namesOf(r.Bytes()), r.Flag()
	it.Charges, it.total = it.Charges[:0], modelcall.Counts{}
	for range r.Count(1) {
		mask := r.Uvarint()
		it.Charges = append(it.Charges, modelcall.Charge{IsSum: mask&1 != 0})
		counts := &it.Charges[len(it.Charges)-1].Counts
		for kinds := mask >> 1 & (1<<modelcall.Kinds - 1); kinds != 0; kinds &= kinds - 1 {
			kind := bits.TrailingZeros64(kinds)
			counts[kind] = min(r.Uvarint(), modelcall.MaxCount)
			it.total[kind] = min(it.total[kind]+counts[kind], modelcall.MaxCount)
		}
	}
	it.Gaps = d.appendGaps(it.Gaps[:0], r)
}

func (d *Decoder) namesOf(stored []byte) *modelcall.Names {
	if names := d.names[string(stored)]; names != nil {
		return names
	}
	r := encoding.Read(stored)
	names := &modelcall.Names{Provider: r.Text(), Model: r.Text(), Requested: r.Text(), Tier: r.Text(), Region: r.Text()}
	remember(&d.names, string(stored), names)
	return names
}

func (d *Decoder) appendGaps(gaps []Gap, r *encoding.Reader) []Gap {
	for range r.Count(2) {
		gaps = append(gaps, Gap{event.GapReason(d.text(r.Bytes())), d.text(r.Bytes())})
	}
	return gaps
}

func (d *Decoder) text(stored []byte) string {
	text, isKnown := d.texts[string(stored)]
	if !isKnown {
		text = string(stored)
		remember(&d.texts, text, text)
	}
	return text
}

func remember[V any](m *map[string]V, key string, value V) {
	if *m == nil {
		*m = make(map[string]V)
	}
	if len(*m) < maxDecodedNames {
		(*m)[key] = value
	}
}
