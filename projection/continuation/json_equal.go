package continuation

import (
	"encoding/json"
	"math"

	"github.com/runlog/runlog/internal/rawjson"
)

// equalJSON reports whether two runs have written the same decision or the same arguments. An empty text is null.
func equalJSON(a, b []byte) bool { return rawjson.EqualFunc(orNull(a), orNull(b), equalNumbers) }

func orNull(text []byte) []byte {
	if len(text) == 0 {
		return []byte("null")
	}
	return text
}

// equalNumbers compares as float64, because a framework that encodes a number again rounds it so. Its finished call must not
// run again for that. Large numbers are compared as text, because their last digits count.
func equalNumbers(a, b json.Number) bool {
	x, errX := a.Float64()
	y, errY := b.Float64()
	return a == b || errX == nil && errY == nil && x == y && math.Abs(x) < 1<<53
}
