package bench

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"strings"
)

// This file generates the events that the benchmarks append: text deltas of a given size, which compress about as prose does.

// maxBenchSize limits the size of a benchmark's event. It is above the limit of a node, because other servers can accept more.
const maxBenchSize = 1 << 30

// checkSize rejects a size for which no event can be made.
func checkSize(flag string, size int) error {
	if size > maxBenchSize {
		return fmt.Errorf("--%s must be at most %d bytes", flag, maxBenchSize)
	}
	return requirePositive(flag, size)
}

// benchDelta returns an event of size bytes. If size is too small, it returns the smallest possible event.
func benchDelta(size int) []byte {
	const head, tail = `{"type":"TEXT_MESSAGE_CONTENT","messageId":"m","delta":"`, `"}`
	return []byte(head + filler(size-len(head)-len(tail)) + tail)
}

// benchBatch returns the body of an append: one event, or an array of events.
func benchBatch(event []byte, n int) []byte {
	if n == 1 {
		return event
	}
	return []byte("[" + strings.Repeat(string(event)+",", n-1) + string(event) + "]")
}

// filler returns n bytes of text that does not compress too well.
func filler(n int) string {
	const alphabet = "abcdefghijklmnopqrstuvwxyz ABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"
	b := make([]byte, max(n, 1))
	x := uint32(2463534242) // Marsaglia, "Xorshift RNGs" (2003): always the same text
	for i := range b {
		x ^= x << 13
		x ^= x >> 17
		x ^= x << 5
		b[i] = alphabet[x%uint32(len(alphabet))]
	}
	return string(b)
}

// randomizeDeltas gives each event of [benchDelta] in b a new text of the same length, and returns b. Nodes compress the events
// of a run together, so a repeated event would cost almost nothing to store.
func randomizeDeltas(b []byte) []byte {
	for rest, found := b, false; ; {
		if _, rest, found = bytes.Cut(rest, []byte(`"delta":"`)); !found {
			return b
		}
		end := bytes.IndexByte(rest, '"')
		randomText(rest[:end])
		rest = rest[end:]
	}
}

// randomText fills b with the 16 characters from @ to O. Such text compresses to half of its size, about as prose does.
func randomText(b []byte) {
	var letters [8]byte
	for len(b) > 0 {
		// Each of the eight bytes is 0x40, which is @, plus four random bits.
		binary.LittleEndian.PutUint64(letters[:], rand.Uint64()&0x0f0f0f0f0f0f0f0f|0x4040404040404040)
		b = b[copy(b, letters[:]):]
	}
}
