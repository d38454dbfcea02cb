package projection

import (
	"strconv"

	"github.com/runlog/runlog/event/scan"
)

// equalNodes compares two values as JavaScript does after JSON.parse: numbers as float64, strings by their decoded text,
// objects without regard to the order of fields.
func equalNodes(a, b *jsonNode) bool {
	a.parse()
	b.parse()
	switch {
	case a.obj != nil || b.obj != nil:
		if a.obj == nil || b.obj == nil || len(a.obj.index) != len(b.obj.index) {
			return false
		}
		for _, m := range a.obj.fields {
			if m.removed {
				continue
			}
			if other := b.obj.get(m.key); other == nil || !equalNodes(m.value, other) {
				return false
			}
		}
		return true
	case a.isArray || b.isArray:
		if a.isArray != b.isArray || len(a.arr) != len(b.arr) {
			return false
		}
		for i := range a.arr {
			if !equalNodes(a.arr[i], b.arr[i]) {
				return false
			}
		}
		return true
	case scan.IsString(a.raw) || scan.IsString(b.raw):
		return scan.IsString(a.raw) && scan.IsString(b.raw) && string(keyBytes(a.raw)) == string(keyBytes(b.raw))
	}
	x, errX := parseNumber(a.raw)
	y, errY := parseNumber(b.raw)
	if errX == nil && errY == nil {
		return x == y
	}
	return string(a.raw) == string(b.raw)
}

// parseNumber reads a JSON number as JavaScript does. A number that is out of range becomes infinite.
func parseNumber(raw []byte) (float64, error) {
	x, err := strconv.ParseFloat(string(raw), 64)
	if ne, ok := err.(*strconv.NumError); ok && ne.Err == strconv.ErrRange {
		err = nil
	}
	return x, err
}
