package jsonpatch

import (
	"slices"
	"strconv"

	"github.com/runlog/runlog/event/scan"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
)

// equalNodes compares two values as JavaScript does after JSON.parse: numbers as float64, strings by their decoded text,
// objects without regard to the order of fields.
func equalNodes(a, b *jsonNode) bool {
	// A node keeps its JSON in raw until parse expands an object or an array. Strings, numbers, booleans and null stay in raw.
	a.parse()
	b.parse()
	switch {
	case a.obj != nil || b.obj != nil:
		return equalObjects(a, b)
	case a.isArray || b.isArray:
		return a.isArray == b.isArray && slices.EqualFunc(a.arr, b.arr, equalNodes)
	// jsonbytes.KeyBytes decodes a JSON string.
	case scan.IsString(a.raw) || scan.IsString(b.raw):
		return scan.IsString(a.raw) && scan.IsString(b.raw) && string(jsonbytes.KeyBytes(a.raw)) == string(jsonbytes.KeyBytes(b.raw))
	}
	x, errX := parseNumber(a.raw)
	y, errY := parseNumber(b.raw)
	if errX == nil && errY == nil {
		return x == y
	}
	return string(a.raw) == string(b.raw)
}

// equalObjects reports whether two parsed nodes are objects with equal fields.
func equalObjects(a, b *jsonNode) bool {
	if a.obj == nil || b.obj == nil || len(a.obj.index) != len(b.obj.index) {
		return false
	}
	for _, field := range a.obj.fields {
		if field.removed { // a removed field stays in the list, but is not in the index
			continue
		}
		if value := b.obj.get(field.key); value == nil || !equalNodes(field.value, value) {
			return false
		}
	}
	return true
}

// parseNumber reads a JSON number as JavaScript does. A number that is out of range becomes infinite.
func parseNumber(raw []byte) (float64, error) {
	x, err := strconv.ParseFloat(string(raw), 64)
	if ne, ok := err.(*strconv.NumError); ok && ne.Err == strconv.ErrRange {
		err = nil
	}
	return x, err
}
