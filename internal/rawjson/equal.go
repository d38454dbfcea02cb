package rawjson

import (
	"bytes"
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// Equal reports whether two texts are the same JSON value. White space, the order of fields and the spelling of strings and
// numbers do not count. Numbers keep all their digits, so two long account numbers differ. Invalid JSON equals only itself.
func Equal(a, b []byte) bool {
	return EqualFunc(a, b, func(x, y json.Number) bool { return decimalOf(x) == decimalOf(y) })
}

// EqualFunc is like [Equal], but compares numbers with a function.
func EqualFunc(a, b []byte, equalNumbers func(x, y json.Number) bool) bool {
	if bytes.Equal(a, b) {
		return true
	}
	x, validX := decode(a)
	y, validY := decode(b)
	return validX && validY && equalValues(x, y, equalNumbers)
}

func decode(text []byte) (value any, valid bool) {
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	valid = json.Valid(text) && d.Decode(&value) == nil
	return value, valid
}

func equalValues(a, b any, equalNumbers func(x, y json.Number) bool) bool {
	equal := func(x, y any) bool { return equalValues(x, y, equalNumbers) }
	switch a := a.(type) {
	case map[string]any:
		b, ok := b.(map[string]any)
		return ok && maps.EqualFunc(a, b, equal)
	case []any:
		b, ok := b.([]any)
		return ok && slices.EqualFunc(a, b, equal)
	case json.Number:
		b, ok := b.(json.Number)
		return ok && equalNumbers(a, b)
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
