package projection

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// This file compares two tool calls, so that [CallWatch] can tell whether a call has changed. Arguments are compared as JSON values:
// white space, the order of fields and the spelling of numbers (1.0 or 1) do not count.

// sameCall reports whether two calls have the same name and the same arguments. It compares the arguments by value, because
// frameworks encode them again. Empty arguments are an empty object.
func sameCall(a, b Call) bool {
	// Nothing needs parsing if the names differ (false), or if the names and the texts of the arguments are equal (true).
	if a.Name != b.Name || a.Arguments == b.Arguments {
		return a.Name == b.Name
	}
	x, validX := decodedArguments(a)
	y, validY := decodedArguments(b)
	return validX && validY && sameValue(x, y)
}

// decodedArguments parses the arguments of a call. Numbers keep their digits, so that two long account numbers differ.
func decodedArguments(c Call) (value any, valid bool) {
	text := cmp.Or(strings.TrimSpace(c.Arguments), "{}")
	decoder := json.NewDecoder(strings.NewReader(text))
	decoder.UseNumber()
	valid = json.Valid([]byte(text)) && decoder.Decode(&value) == nil
	return value, valid
}

func sameValue(a, b any) bool {
	switch a := a.(type) {
	case map[string]any:
		b, ok := b.(map[string]any)
		return ok && maps.EqualFunc(a, b, sameValue)
	case []any:
		b, ok := b.([]any)
		return ok && slices.EqualFunc(a, b, sameValue)
	case json.Number:
		b, ok := b.(json.Number)
		return ok && decimalOf(a) == decimalOf(b)
	}
	return a == b
}

// decimal is the normal form of a number: 0.digits times 10 to the power of exponent. digits neither begins nor ends with 0. For
// example, 120 and 1.2e2 both have the digits "12" and the exponent 3.
type decimal struct {
	negative bool
	digits   string
	exponent int64
}

// decimalOf returns the normal form of a number. It computes no power, so 1e999999999 is cheap. A number whose exponent does not
// fit into 32 bits equals only its own text.
func decimalOf(n json.Number) decimal {
	text, negative := strings.CutPrefix(strings.ToLower(string(n)), "-")
	mantissa, power, _ := strings.Cut(text, "e")
	whole, fraction, _ := strings.Cut(mantissa, ".")
	digits := strings.TrimRight(whole+fraction, "0")
	if digits == "" {
		return decimal{}
	}
	exponent, err := strconv.ParseInt(cmp.Or(power, "0"), 10, 32)
	if err != nil {
		return decimal{digits: string(n)}
	}
	// Moving the point before the first digit raises the exponent by len(whole). Each leading zero that is trimmed lowers it by
	// 1.
	return decimal{negative, strings.TrimLeft(digits, "0"), exponent + int64(len(whole)-len(digits))}
}
