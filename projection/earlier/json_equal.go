package earlier

import (
	"bytes"
	"encoding/json"
	"maps"
	"math"
	"slices"
)

// Two runs can write the same decision or the same arguments with other bytes. This file compares JSON texts by their values.

// equalJSON reports whether two texts are the same JSON value. An empty text is null. Invalid JSON equals only itself.
func equalJSON(a, b []byte) bool {
	if bytes.Equal(a, b) {
		return true
	}
	x, okX := decode(a)
	y, okY := decode(b)
	return okX && okY && equalValues(x, y)
}

func decode(raw []byte) (v any, ok bool) {
	if len(raw) == 0 {
		return nil, true
	}
	d := json.NewDecoder(bytes.NewReader(raw))
	d.UseNumber()
	ok = json.Valid(raw) && d.Decode(&v) == nil
	return v, ok
}

func equalValues(a, b any) bool {
	switch a := a.(type) {
	case map[string]any:
		b, ok := b.(map[string]any)
		return ok && maps.EqualFunc(a, b, equalValues)
	case []any:
		b, ok := b.([]any)
		return ok && slices.EqualFunc(a, b, equalValues)
	case json.Number:
		b, ok := b.(json.Number)
		return ok && equalNumbers(a, b)
	}
	return a == b
}

// equalNumbers treats 10 and 10.0 as equal. It compares large numbers as text, because a float64 rounds them.
func equalNumbers(a, b json.Number) bool {
	x, errX := a.Float64()
	y, errY := b.Float64()
	return a == b || errX == nil && errY == nil && x == y && math.Abs(x) < 1<<53
}
