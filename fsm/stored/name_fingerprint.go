package stored

import (
	"crypto/sha256"
	"slices"
)

// Fingerprint is the first 16 bytes of a SHA-256. This is long enough that nobody can find two names with the same
// fingerprint, which would look like damage.
type Fingerprint [16]byte

// FingerprintOf returns the fingerprint of a name.
func FingerprintOf[T ~string](name T) Fingerprint {
	h := sha256.Sum256([]byte(name))
	return Fingerprint(h[:16])
}

// Xor adds g to a sum of fingerprints, or takes it out.
func (f *Fingerprint) Xor(g Fingerprint) {
	for i := range f {
		f[i] ^= g[i]
	}
}

// SortedKeys returns the keys in order, so that no result depends on the order of a map.
func SortedKeys[V any](m map[Fingerprint]V) []Fingerprint {
	keys := make([]Fingerprint, 0, len(m))
	for k := range m {
		keys = append(keys, k)
	}
	slices.SortFunc(keys, func(a, b Fingerprint) int { return slices.Compare(a[:], b[:]) })
	return keys
}
