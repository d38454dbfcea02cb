package event

import "github.com/runlog/runlog/event/encoding"

// A deleted run leaves a tombstone, so that its id stays in use. With [Retention.ForgetAfterMs], the cluster removes
// ("forgets") old tombstones, and the id can be used again. This file has the commands for that.

// EpochsPerCycle is the distance between the first epochs of two cycles. A cluster that forgets ids begins new cycles, so that a
// new run with an old id has none of the old run's epochs. The first lease of a run has the epoch 1 in cycle 0, and
// 1,000,000,001 in cycle 1. Only a restore moves a run to another cycle: see [Era.CycleOf].
const EpochsPerCycle Epoch = 1_000_000_000

// Leases returns how many leases a run with this epoch has had.
func (e Epoch) Leases() int { return int(e % EpochsPerCycle) }

// InCycle returns the epoch of the same lease in another cycle.
func (e Epoch) InCycle(cycle uint64) Epoch { return Epoch(cycle)*EpochsPerCycle + e%EpochsPerCycle }

// ForgetRun is the leader's verdict that nothing needs the id of a deleted run any more. Apply refuses it (StaleVerdict)
// unless [Retention.ForgetAfterMs] is over.
type ForgetRun struct{ Run RunID }

// ForgetPositions is the leader's verdict that [Retention.ForgetAfterMs] is over for the oldest runs of a thread, which are deleted.
// A thread numbers its runs in order, and a deleted run keeps its position there until this command removes it. With
// its last position, the thread is forgotten. Apply refuses the command (StaleVerdict) if no position can be removed.
type ForgetPositions struct {
	// Thread is the first half of the SHA-256 of the id. The cluster has nothing else of the id of an empty thread.
	Thread [16]byte
}

// MaxForgottenPositions is how many positions one [ForgetPositions] checks. Apply uses it, so it must stay stable.
const MaxForgottenPositions = 16

// Kind returns the command's number.
func (ForgetRun) Kind() Kind { return KindForgetRun }

// Kind returns the command's number.
func (ForgetPositions) Kind() Kind { return KindForgetPositions }

func (c ForgetRun) encode(dst []byte) []byte { return encoding.AppendBytes(dst, c.Run) }
func decodeForgetRun(w *wireDecoder) Command { return ForgetRun{Run: RunID(w.Text())} }

// encode writes: the thread's hash, 16 bytes.
func (c ForgetPositions) encode(dst []byte) []byte { return append(dst, c.Thread[:]...) }

func decodeForgetPositions(w *wireDecoder) Command {
	var c ForgetPositions
	copy(c.Thread[:], w.Take(16))
	return c
}
