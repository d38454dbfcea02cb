package command

import (
	"encoding/binary"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/encoding"
)

// This file has the binary encoding of the commands in lease.go. The comments list the fields in their order. A field
// without a type is a string after its length, except an idempotency key, which has 16 bytes. "flag [x]" is a byte 0 or 1, and
// x follows only after a 1. "most bytes" is MaxBytes, the limit for the events with which the cluster closes a run.

// encode writes one of these kinds:
//
//   - AcquireLease: run; holder; leaseMs varint; if epoch flag [uvarint]; steal flag; idempotency key
//   - AcquireNamedLease: as AcquireLease; agent
//   - AcquireAnyLease: as AcquireNamedLease. The kind itself says that KnowsRetries is set
func (c AcquireLease) encode(dst []byte) []byte {
	dst = encoding.AppendBytes(dst, c.Run)
	dst = encoding.AppendBytes(dst, c.Holder)
	dst = binary.AppendVarint(dst, c.LeaseMs)
	dst = appendOptional(dst, (*uint64)(c.IfEpoch))
	dst = encoding.AppendFlag(dst, c.Steal)
	dst = append(dst, c.Key[:]...)
	if c.Kind() != KindAcquireLease {
		dst = encoding.AppendBytes(dst, c.Agent)
	}
	return dst
}

func decodeAcquireLease(w *wireDecoder) Command {
	c := AcquireLease{Run: event.RunID(w.Text()), Holder: event.HolderID(w.Text()), LeaseMs: w.Varint(),
		IfEpoch: (*event.Epoch)(w.optional()), Steal: w.Byte() != 0}
	copy(c.Key[:], w.Take(16))
	return c
}

// encode writes: run; epoch uvarint; leaseMs uvarint, 0: unchanged.
func (c ReviveLease) encode(dst []byte) []byte {
	return appendNameAndEpoch(dst, c.Run, c.Epoch, uint64(c.LeaseMs))
}

func decodeReviveLease(w *wireDecoder) Command {
	return ReviveLease{Run: event.RunID(w.Text()), Epoch: event.Epoch(w.Uvarint()), LeaseMs: int64(w.Uvarint())}
}

// encode writes: run; epoch uvarint; takeoverMs flag [varint].
func (c ReleaseLease) encode(dst []byte) []byte {
	dst = appendNameAndEpoch(dst, c.Run, c.Epoch)
	dst = appendOptionalMs(dst, c.TakeoverMs)
	return dst
}

func decodeReleaseLease(w *wireDecoder) Command {
	return ReleaseLease{Run: event.RunID(w.Text()), Epoch: event.Epoch(w.Uvarint()), TakeoverMs: w.optionalMs()}
}

// encode writes: run; epoch uvarint; tail uvarint.
func (c ExpireLease) encode(dst []byte) []byte {
	return appendNameAndEpoch(dst, c.Run, c.Epoch, uint64(c.Tail))
}

func decodeExpireLease(w *wireDecoder) Command {
	return ExpireLease{Run: event.RunID(w.Text()), Epoch: event.Epoch(w.Uvarint()), Tail: event.Offset(w.Uvarint())}
}

// encode writes: run; epoch uvarint; tail uvarint; most bytes uvarint.
func (c ExpireRun) encode(dst []byte) []byte {
	return appendNameAndEpoch(dst, c.Run, c.Epoch, uint64(c.Tail), c.MaxBytes)
}

func decodeExpireRun(w *wireDecoder) Command {
	return ExpireRun{Run: event.RunID(w.Text()), Epoch: event.Epoch(w.Uvarint()), Tail: event.Offset(w.Uvarint()), MaxBytes: w.Uvarint()}
}

// encode writes: run; reason; withinMs varint.
func (c CancelRun) encode(dst []byte) []byte {
	dst = encoding.AppendBytes(dst, c.Run)
	dst = encoding.AppendBytes(dst, c.Reason)
	dst = binary.AppendVarint(dst, c.WithinMs)
	return dst
}

func decodeCancelRun(w *wireDecoder) Command {
	return CancelRun{Run: event.RunID(w.Text()), Reason: w.Text(), WithinMs: w.Varint()}
}

// encode writes: run; epoch uvarint; tail uvarint; most bytes uvarint.
func (c EnforceCancel) encode(dst []byte) []byte {
	return appendNameAndEpoch(dst, c.Run, c.Epoch, uint64(c.Tail), c.MaxBytes)
}

func decodeEnforceCancel(w *wireDecoder) Command {
	return EnforceCancel{Run: event.RunID(w.Text()), Epoch: event.Epoch(w.Uvarint()), Tail: event.Offset(w.Uvarint()), MaxBytes: w.Uvarint()}
}

// encode writes: name; holder; leaseMs varint; idempotency key.
func (c AcquireLock) encode(dst []byte) []byte {
	dst = encoding.AppendBytes(dst, c.Name)
	dst = encoding.AppendBytes(dst, c.Holder)
	dst = binary.AppendVarint(dst, c.LeaseMs)
	dst = append(dst, c.Key[:]...)
	return dst
}

func decodeAcquireLock(w *wireDecoder) Command {
	c := AcquireLock{Name: event.LockName(w.Text()), Holder: event.HolderID(w.Text()), LeaseMs: w.Varint()}
	copy(c.Key[:], w.Take(16))
	return c
}

// encode writes: name; epoch uvarint.
func (c ReleaseLock) encode(dst []byte) []byte {
	return appendNameAndEpoch(dst, c.Name, c.Epoch)
}

func decodeReleaseLock(w *wireDecoder) Command {
	return ReleaseLock{Name: event.LockName(w.Text()), Epoch: event.Epoch(w.Uvarint())}
}

// encode writes: name; epoch uvarint.
func (c ExpireLock) encode(dst []byte) []byte {
	return appendNameAndEpoch(dst, c.Name, c.Epoch)
}

func decodeExpireLock(w *wireDecoder) Command {
	return ExpireLock{Name: event.LockName(w.Text()), Epoch: event.Epoch(w.Uvarint())}
}

// appendNameAndEpoch appends the id of a run or the name of a lock, an epoch, and further numbers as uvarints.
func appendNameAndEpoch[T ~string](dst []byte, name T, epoch event.Epoch, numbers ...uint64) []byte {
	dst = encoding.AppendBytes(dst, name)
	dst = binary.AppendUvarint(dst, uint64(epoch))
	for _, n := range numbers {
		dst = binary.AppendUvarint(dst, n)
	}
	return dst
}

func appendOptionalMs(dst []byte, ms *int64) []byte {
	if ms == nil {
		return append(dst, 0)
	}
	return binary.AppendVarint(append(dst, 1), *ms)
}

func (w *wireDecoder) optionalMs() *int64 {
	if w.Byte() == 0 {
		return nil
	}
	ms := w.Varint()
	return &ms
}
