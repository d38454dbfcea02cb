package stored

import "encoding/binary"

// NameSet contains the fingerprints (hashes of 16 bytes) of the names of all plain streams, which are the streams that are no
// runs. It decides whether a stream exists. Badger cannot decide this, because it also returns "not found" after some kinds of
// damage. Each flush stores a [nameChecksum]. Opening the state loads the names, and compares them with that checksum.
//
// A node can have millions of names. So they are in many small tables, and each table grows alone. No command waits long
// for that.
type NameSet struct {
	tables []HashSet[Fingerprint]
	count  uint64
	Sum    Fingerprint // XOR of all of them
}

const nameTables = 1024

func newNameSet() NameSet { return NameSet{tables: make([]HashSet[Fingerprint], nameTables)} }

// table returns the table of a name. Its number comes from the end of the fingerprint, because the positions in a table depend
// on the beginning.
func (n *NameSet) table(f Fingerprint) *HashSet[Fingerprint] {
	return &n.tables[binary.BigEndian.Uint16(f[14:])%nameTables]
}

// Has reports whether a name is in the set.
func (n *NameSet) Has(f Fingerprint) bool { return n.table(f).Has(f) }

// Add puts a name into the set, in which it must not be.
func (n *NameSet) Add(f Fingerprint) {
	n.table(f).Add(f)
	n.count++
	n.Sum.Xor(f)
}

// Remove takes a name out of the set, in which it must be.
func (n *NameSet) Remove(f Fingerprint) {
	n.table(f).Remove(f)
	n.count--
	n.Sum.Xor(f)
}

// Len returns the number of names.
func (n *NameSet) Len() uint64 { return n.count }

// nameChecksum is the number of names in a set, and the XOR of their fingerprints. It is stored, and the next load compares it.
type nameChecksum struct {
	count uint64
	sum   Fingerprint
}

func (p *nameChecksum) add(f Fingerprint) {
	p.count++
	p.sum.Xor(f)
}

// Proof returns the checksum of the set.
func (n *NameSet) Proof() nameChecksum { return nameChecksum{n.count, n.Sum} }
