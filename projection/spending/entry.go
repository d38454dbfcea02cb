package spending

import (
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
	"github.com/runlog/runlog/internal/modelcall"
)

// entry is one object of a list of usage, as its writer has reported it.
type entry struct {
	names    modelcall.Names
	counts   modelcall.Counts
	isNumber [modelcall.Kinds]bool
	total    uint64
	hasTotal bool
	noNumber string   // the field of a known count that has another value, such as a text
	others   []string // the unknown fields that have a value
}

// maxOtherCounts is far more unknown counts than a call has.
const maxOtherCounts = 16

// kindOf has the kind of each field with a count.
var kindOf = func() map[string]modelcall.Kind {
	kinds := make(map[string]modelcall.Kind)
	for kind := range modelcall.Kinds {
		kinds[kind.Field()] = kind
	}
	return kinds
}()

// entriesOf reads a list of usage. Lenient runs can have one object instead of the list.
func entriesOf(usage []byte) (entries []entry) {
	if scan.IsObject(usage) {
		return []entry{entryOf(usage)}
	}
	list := scan.Elements(usage)
	for object, ok := list.Next(); ok; object, ok = list.Next() {
		if scan.IsObject(object) {
			entries = append(entries, entryOf(object))
		}
	}
	return entries
}

// LacksTokens reports whether an object in a list of usage does not have all tokens of a finished call.
func LacksTokens(usage []byte) bool {
	return slices.ContainsFunc(entriesOf(usage), func(e entry) bool {
		_, isFaulty := e.fault()
		return isFaulty
	})
}

func entryOf(object []byte) (e entry) {
	fields := scan.Fields(object)
	for name, value, ok := fields.Next(); ok; name, value, ok = fields.Next() {
		switch name := scan.Text(name); string(name) {
		case "provider":
			e.names.Provider = nameOf(value)
		case "model":
			e.names.Model = nameOf(value)
		case "requestedModel":
			e.names.Requested = nameOf(value)
		case "tier":
			e.names.Tier = nameOf(value)
		case "region":
			e.names.Region = nameOf(value)
		case "totalTokens":
			e.total, e.hasTotal = countOf(value)
		case "webFetches": // they are free
		default:
			e.setCount(name, value)
		}
	}
	e.deriveFromTotal()
	return e
}

func (e *entry) setCount(field, value []byte) {
	n, isNumber := countOf(value)
	if kind, isKnown := kindOf[string(field)]; isKnown {
		e.counts[kind], e.isNumber[kind] = n, isNumber
		if !isNumber && !isEmpty(value) {
			e.noNumber = kind.Field()
		}
		return
	}
	// Not only a number can change the price: a text can name a tier, and an object can contain counts.
	if (n > 0 || !isNumber && !isEmpty(value)) && len(e.others) < maxOtherCounts {
		e.others = append(e.others, shortName(field))
	}
}

// isEmpty reports whether a JSON value that is no number says nothing.
func isEmpty(value []byte) bool {
	switch string(value) {
	case "null", "false", `""`, "{}", "[]":
		return true
	}
	return false
}

// deriveFromTotal finds a missing count that can only be 0, such as the output of an embedding.
func (e *entry) deriveFromTotal() {
	if e.hasTotal && e.total > 0 && e.total == e.tokens() {
		e.isNumber[modelcall.Input], e.isNumber[modelcall.Output] = true, true
	}
}

func (e *entry) tokens() uint64 { return e.counts[modelcall.Input] + e.counts[modelcall.Output] }

// fault returns why the counts are not all tokens of a finished call.
func (e *entry) fault() (gap Gap, isFaulty bool) {
	for _, kind := range []modelcall.Kind{modelcall.Input, modelcall.Output} {
		if !e.isNumber[kind] {
			return Gap{event.GapNoCounts, kind.Field()}, true
		}
	}
	if e.noNumber != "" {
		return Gap{event.GapNoCounts, e.noNumber}, true
	}
	if e.hasTotal && e.total > e.tokens() {
		return Gap{Reason: event.GapTotalAboveParts}, true
	}
	// The writer has then left the part out of the whole, as some providers do.
	c := &e.counts
	switch {
	case c[modelcall.CacheRead]+c[modelcall.CacheWrite] > c[modelcall.Input]:
		return Gap{event.GapNoCounts, modelcall.Input.Field()}, true
	case c[modelcall.Reasoning] > c[modelcall.Output]:
		return Gap{event.GapNoCounts, modelcall.Output.Field()}, true
	case c[modelcall.CacheWrite1h] > c[modelcall.CacheWrite]:
		return Gap{event.GapNoCounts, modelcall.CacheWrite.Field()}, true
	}
	return Gap{}, false
}

func countOf(value []byte) (n uint64, isNumber bool) {
	number, err := strconv.ParseFloat(string(value), 64) // JSON also allows 1e3 and 12.0
	if err != nil || !(number >= 0) {
		return 0, false
	}
	return uint64(math.Min(number, modelcall.MaxCount)), true
}

func nameOf(value []byte) string { return shortName(textOf(value)) }

func shortName(name []byte) string {
	return event.ShortName(strings.ToValidUTF8(string(name), "\uFFFD"))
}

// textOf returns the text of a JSON string, or nil for another value.
func textOf(value []byte) []byte {
	if !scan.IsString(value) {
		return nil
	}
	return scan.Text(value[1 : len(value)-1])
}
