package command

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/encoding"
)

// A deleted run leaves a tombstone, so that its id stays in use. With [event.Retention.ForgetAfterMs], the cluster removes
// ("forgets") old tombstones, and the id can be used again. This file has the commands for that.

// ForgetRun is the leader's verdict that nothing needs the id of a deleted run any more. Apply refuses it (StaleVerdict)
// unless [event.Retention.ForgetAfterMs] is over.
type ForgetRun struct{ Run event.RunID }

// ForgetPositions is the leader's verdict that [event.Retention.ForgetAfterMs] is over for the oldest runs of a thread, which are deleted.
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
func decodeForgetRun(w *wireDecoder) Command { return ForgetRun{Run: event.RunID(w.Text())} }

// encode writes: the thread's hash, 16 bytes.
func (c ForgetPositions) encode(dst []byte) []byte { return append(dst, c.Thread[:]...) }

func decodeForgetPositions(w *wireDecoder) Command {
	var c ForgetPositions
	copy(c.Thread[:], w.Take(16))
	return c
}
