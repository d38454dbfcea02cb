package event

import (
	"fmt"
	"strconv"
	"unicode/utf8"
)

// MaxIDBytes is the maximum size of the ids that callers choose: of runs, threads, holders and producers.
const MaxIDBytes = 256

// RunID identifies a run: 1–256 bytes of UTF-8 without control characters, not "." or "..". The id of a deleted
// run stays in use until the cluster forgets it.
type RunID string

// ThreadID identifies the conversation that a run belongs to. It has the same form as a [RunID].
type ThreadID string

// HolderID identifies the holder of a lease, usually one host process. It has the same form as a [RunID].
type HolderID string

// ProducerID identifies an idempotent producer of a stream. It has the same form as a [RunID].
type ProducerID string

// KeyID is the id of an access key: 16 characters of 0-9 and a-z. It is not secret.
type KeyID string

// SID is the internal id of a run. Unlike a [RunID], it has a fixed size.
type SID [16]byte

// LockName is the name of a lock. It has the same form as a [RunID].
type LockName string

// IdempotencyKey is a hash of an Idempotency-Key and of the operation that it was used for. Zero means no key.
type IdempotencyKey [16]byte

// Offset is the position of an event in a stream, from 0 and without gaps. It stays below 2^53, so that JSON readers
// keep it exact. The tail of a stream is the offset that its next event will get.
type Offset uint64

// MaxOffset is the largest offset that a request can name.
const MaxOffset Offset = 1<<53 - 1

// String returns the offset in decimal.
func (o Offset) String() string { return strconv.FormatUint(uint64(o), 10) }

// Epoch is the fencing token of a run. It is 0 if the run was never leased, and goes up by one with each acquisition.
// The first one can be above 1, and the first one after a restore jumps: see [EpochsPerCycle].
// Gray & Cheriton, "Leases" (SOSP 1989), and Kleppmann, "How to do distributed locking", explain why every write
// carries it.
type Epoch uint64

// EpochsPerCycle is the distance between the first epochs of two cycles. A cluster that forgets ids begins new cycles, so that a
// new run with an old id has none of the old run's epochs. The first lease of a run has the epoch 1 in cycle 0, and
// 1,000,000,001 in cycle 1. Only a restore moves a run to another cycle: see [Era.CycleOf].
const EpochsPerCycle Epoch = 1_000_000_000

// Leases returns how many leases a run with this epoch has had.
func (e Epoch) Leases() int { return int(e % EpochsPerCycle) }

// InCycle returns the epoch of the same lease in another cycle.
func (e Epoch) InCycle(cycle uint64) Epoch { return Epoch(cycle)*EpochsPerCycle + e%EpochsPerCycle }

// Time is a time in milliseconds since the Unix epoch. The leader sets it, and it never goes back along the log.
type Time int64

// IDError says why an id cannot be used.
type IDError struct {
	Field  string // the name of the id: "runId", "holder", …
	Reason string
}

// Error returns the field and the reason. It omits the id, which can contain control characters.
func (e *IDError) Error() string { return fmt.Sprintf("%s %s", e.Field, e.Reason) }

// CheckID returns nil if s may be used as an id, or an *[IDError] naming field.
func CheckID(field, s string) error {
	switch {
	case s == "":
		return &IDError{field, "is empty"}
	case len(s) > MaxIDBytes:
		return &IDError{field, fmt.Sprintf("has %d bytes; at most %d are allowed", len(s), MaxIDBytes)}
	case s == "." || s == "..":
		return &IDError{field, `must not be "." or ".."`}
	case !utf8.ValidString(s):
		return &IDError{field, "is not valid UTF-8"}
	}
	return checkControl(field, s)
}

// checkControl rejects control characters, because they would break lines in logs and headers.
func checkControl(field, s string) error {
	for i, r := range s {
		if r < 0x20 || r == 0x7f || (r >= 0x80 && r < 0xa0) {
			return &IDError{field, fmt.Sprintf("has a control character at byte %d", i)}
		}
	}
	return nil
}
