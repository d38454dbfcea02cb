package stored

import (
	"maps"
	"slices"
	"testing"

	"pgregory.net/rapid"
)

// TestHashSet: after any additions and removals, a set has the same hashes as a map. This is so if the hashes are spread
// over the table, and if they all begin at the same slot.
func TestHashSet(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		var set HashSet[Fingerprint]
		want := map[Fingerprint]bool{}
		begin := rapid.SampledFrom([][]byte{{0}, {255}, {0, 1, 254, 255}, {0, 50, 100, 150, 200, 250}}).Draw(t, "begin")
		one := func(name byte) Fingerprint { return Fingerprint{0: begin[int(name)%len(begin)], 15: name} }
		for range rapid.IntRange(0, 400).Draw(t, "steps") {
			h := one(rapid.ByteRange(1, 100).Draw(t, "name"))
			if rapid.Bool().Draw(t, "add") {
				set.Add(h)
				want[h] = true
			} else {
				set.Remove(h)
				delete(want, h)
			}
		}
		for name := range 101 {
			if h := one(byte(name + 1)); set.Has(h) != want[h] {
				t.Fatalf("%v: %v, want %v", h, set.Has(h), want[h])
			}
		}
		if all := slices.Collect(set.All()); set.Len() != len(want) || len(all) != len(want) || !maps.Equal(want, setOf(all)) {
			t.Fatalf("%d hashes, want %d", set.Len(), len(want))
		}
	})
}

func setOf(all []Fingerprint) map[Fingerprint]bool {
	m := map[Fingerprint]bool{}
	for _, h := range all {
		m[h] = true
	}
	return m
}

// A name set counts its names and knows their sum.
func TestNameSet(t *testing.T) {
	t.Parallel()
	set, sum := newNameSet(), Fingerprint{}
	const names = 5000
	name := func(i int) Fingerprint { return FingerprintOf(string(rune(i + 1000))) }
	for i := range names {
		set.Add(name(i))
	}
	for i := range names / 2 {
		set.Remove(name(2 * i))
		sum.Xor(name(2*i + 1))
	}
	for i := range names {
		if set.Has(name(i)) != (i%2 == 1) {
			t.Fatal(i)
		}
	}
	if set.Proof() != (nameChecksum{names / 2, sum}) {
		t.Fatal(set.Proof())
	}
}
