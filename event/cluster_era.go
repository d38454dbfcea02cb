package event

import "math"

// Era is the time from one restore to the next. A restore loses what came after its backup, but readers can have seen that.
// So offsets of changes and cursors of threads contain the number of their era. Before the first restore, it is 0.
//
// A restore raises the number by a hashed step of 1 to 4,096. So two restores of one backup get the same number with a chance
// of 1 in 4,096.
type Era struct {
	Number uint64 // grows with each restore, and differs between restores of one backup
	Index  uint64 // of its first entry in the Raft log
	// Began is the time of that entry. It is 0 for a restore below [command.LevelLifetimes]. Two restores of one backup know nothing of each
	// other, but the later one must give out higher epochs. So LostCount and CycleOf derive them from this time.
	Began Time
}

// LostCount returns a number above all lock epochs and wake generations (the counters of the notices to a subscription) that were
// given out after the backup, and that the restore has therefore lost. It is Began in microseconds, so it assumes less than a
// million of them a second. It is exact in JavaScript until the year 2255. Apply uses it, so it must stay stable.
func (e Era) LostCount() uint64 { return uint64(e.Began) * 1000 }

// A cycle is a range of [EpochsPerCycle] epochs: cycle 0 begins with the epoch 1, and cycle 1 with 1,000,000,001. A cluster
// begins a new cycle when it forgets the ids of deleted runs, and a restore moves the open runs to a much higher one.
const (
	// firstRestoredCycle is above the cycles that a cluster reaches by forgetting ids.
	firstRestoredCycle = 100_000
	// lastRestoredCycle keeps epochs exact in JavaScript. A run reaches it at the age of 39 years.
	lastRestoredCycle = 9_000_000
)

// CycleOf returns the cycle in which a restored run gets its next epochs: see [EpochsPerCycle]. These epochs must fence the hosts
// from before the restore. So a later restore gives a higher cycle, whichever backup it uses.
//
// There are too few cycles to count seconds, so they follow the square root of the run's age. The next cycle comes after 2.4 s
// for a run that is a day old, and after 45 s for one that is a year old. Apply uses it, so it must stay stable.
func (e Era) CycleOf(startedAt Time) uint64 {
	// The age is in milliseconds, and the factor 64 gives the resolution above.
	root := math.Sqrt(float64(64 * max(0, e.Began-startedAt))) // IEEE 754 gives the same result on each machine
	return min(firstRestoredCycle+uint64(root), lastRestoredCycle)
}

// Restored reports whether a run with this epoch has skipped epochs because of a restore.
func (e Epoch) Restored() bool { return e/EpochsPerCycle >= firstRestoredCycle }

// positionBits is how many bits of a cursor's [Ordinal] count the runs. The era is above them, and has no field of its own,
// because programs store cursors, and clients compare them.
const positionBits = 40

// In returns the ordinal with an era in its high bits, as a cursor has it.
func (n Ordinal) In(era uint64) Ordinal { return n.Position() | Ordinal(era)<<positionBits }

// Position returns the position of the run in its thread, which is the ordinal of a cursor without its era.
func (n Ordinal) Position() Ordinal { return n & (1<<positionBits - 1) }

// Era returns the era in the ordinal of a cursor.
func (n Ordinal) Era() uint64 { return uint64(n >> positionBits) }
