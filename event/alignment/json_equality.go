package alignment

import (
	"bytes"
	"slices"
	"strconv"
	"strings"

	"github.com/runlog/runlog/event/scan"
)

// This file compares JSON values by their meaning, so that the order of fields and the spelling of a value do not matter.

// jsonField is one field of a JSON object, which must be valid JSON. name has no quotes, and is in the normal form of [units], so
// "a" and "\u0061" are the same name. value is a slice of the object.
type jsonField struct {
	name, value []byte
	at          int // index of the value in the object
}

// fieldsOf returns an object's fields. If a name appears more than once, the last one counts, as in JSON.parse. For
// other values the result is empty.
func fieldsOf(raw []byte) []jsonField {
	var list []jsonField
	fields := scan.Fields(raw)
	for {
		name, value, ok := fields.Next()
		if !ok {
			return list
		}
		list = putField(list, jsonField{units(name), value, scan.Offset(raw, value)})
	}
}

func putField(list []jsonField, m jsonField) []jsonField {
	for i := range list {
		if bytes.Equal(list[i].name, m.name) {
			list[i] = m
			return list
		}
	}
	return append(list, m)
}

func find(list []jsonField, name string) *jsonField {
	for i := range list {
		if string(list[i].name) == name {
			return &list[i]
		}
	}
	return nil
}

// valueOf returns a field's JSON, or nil. A path with two names selects a field of the field.
func valueOf(list []jsonField, path string) []byte {
	name, inner, nested := strings.Cut(path, ".")
	m := find(list, name)
	switch {
	case m == nil:
		return nil
	case nested:
		return valueOf(fieldsOf(m.value), inner)
	}
	return m.value
}

// bodyOf returns the text between the quotes of a JSON string, or nil for other values.
func bodyOf(value []byte) []byte {
	if len(value) < 2 || value[0] != '"' {
		return nil
	}
	return value[1 : len(value)-1]
}

// textOf returns the decoded text of a JSON string, in the normal form of [units]. In that form, a character has the
// same bytes whether or not it was written as an escape.
func textOf(value []byte) string { return string(units(bodyOf(value))) }

// sameJSON reports whether two JSON values mean the same. The order of fields does not matter. Strings are compared by
// their UTF-16 units and numbers by their exact decimal value. So 1 and 1.0 are the same, because one program can write
// both with two serialisers, but different integers above 2^53 are not. An absent value, nil, equals only another
// absent value. rawjson.Equal would take all halves of surrogate pairs for the same character.
func sameJSON(a, b []byte) bool {
	if bytes.Equal(a, b) {
		return true
	}
	if a == nil || b == nil {
		return false
	}
	return bytes.Equal(appendNormal(nil, a), appendNormal(nil, b))
}

// appendNormal appends a normal form of a value. Two values have the same form exactly if they mean the same. To ensure
// this, strings are written with their length. Values are nested at most MaxDepth deep.
func appendNormal(dst, value []byte) []byte {
	if len(value) == 0 {
		return dst
	}
	switch value[0] {
	case '{':
		list := fieldsOf(value)
		slices.SortFunc(list, func(a, b jsonField) int { return bytes.Compare(a.name, b.name) })
		dst = append(dst, '{')
		for _, m := range list {
			dst = appendNormal(appendText(dst, m.name), m.value)
		}
		return append(dst, '}')
	case '[':
		dst = append(dst, '[')
		elements := scan.Elements(value)
		for e, ok := elements.Next(); ok; e, ok = elements.Next() {
			dst = appendNormal(dst, e)
		}
		return append(dst, ']')
	case '"':
		return appendText(dst, units(bodyOf(value)))
	case 't', 'f', 'n':
		return append(append(dst, value...), ';')
	}
	return append(appendDecimal(dst, string(value)), ';')
}

func appendText(dst, s []byte) []byte {
	dst = strconv.AppendInt(append(dst, '"'), int64(len(s)), 10)
	return append(append(dst, ':'), s...)
}

// appendDecimal appends a number as sign, significant digits and power of ten: 1.50 and 15E-1 both become 15e-1. Numbers
// with an extreme exponent, which no program uses on purpose, are kept as written.
func appendDecimal(dst []byte, s string) []byte {
	rest, negative := strings.CutPrefix(s, "-")
	mantissa, exponent := rest, 0
	if i := strings.IndexAny(rest, "eE"); i >= 0 {
		n, err := strconv.Atoi(rest[i+1:])
		if err != nil || n > 1<<30 || n < -1<<30 {
			return append(append(dst, '?'), s...)
		}
		mantissa, exponent = rest[:i], n
	}
	whole, fraction, _ := strings.Cut(mantissa, ".")
	exponent -= len(fraction)
	digits := strings.TrimLeft(whole+fraction, "0")
	short := strings.TrimRight(digits, "0")
	if short == "" {
		return append(dst, '0') // -0 too: JSON.stringify(-0) is "0"
	}
	exponent += len(digits) - len(short)
	if negative {
		dst = append(dst, '-')
	}
	dst = append(append(dst, short...), 'e')
	return strconv.AppendInt(dst, int64(exponent), 10)
}
