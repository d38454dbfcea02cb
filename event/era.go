package event

// Era is the time from one restore to the next. A restore loses what came after its backup, but readers can have seen that.
// So offsets of changes and cursors of threads contain the number of their era. Before the first restore, it is 0.
type Era struct {
	Number uint64 // grows with each restore, and differs between restores of one backup
	Index  uint64 // of its first entry in the Raft log
}

// EraAt returns the number of the era that an entry of the Raft log belongs to.
func (r *Roster) EraAt(index uint64) (number uint64) {
	for _, era := range r.Eras {
		if era.Index <= index {
			number = era.Number
		}
	}
	return number
}

// placeBits is how many bits of a cursor's [Ordinal] count the runs. The era is above them, and has no member of its own,
// because earlier clients parse and compare cursors.
const placeBits = 40

// In returns the ordinal as a cursor has it, for a run of that era.
func (n Ordinal) In(era uint64) Ordinal { return n.Place() | Ordinal(era)<<placeBits }

// Place returns the ordinal of a cursor without its era.
func (n Ordinal) Place() Ordinal { return n & (1<<placeBits - 1) }

// Era returns the era in the ordinal of a cursor.
func (n Ordinal) Era() uint64 { return uint64(n >> placeBits) }
