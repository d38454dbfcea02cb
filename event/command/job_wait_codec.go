package command

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/childrun"
	"github.com/runlog/runlog/event/encoding"
)

// This file has the binary encoding of the commands in job_wait.go.

// encode writes: run; epoch uvarint; until varint; message flag; count uvarint; per call: 8 bytes of the SHA-256 of its
// key.
func (c *ReleaseToWait) encode(dst []byte) []byte {
	w := encoding.Writer{B: dst}
	w.Text(string(c.Run))
	w.Uvarint(uint64(c.Epoch))
	w.Varint(int64(c.Until))
	w.Flag(c.Message)
	w.Uvarint(uint64(len(c.Calls)))
	for i := range c.Calls {
		w.Raw(c.Calls[i][:])
	}
	return w.B
}

func decodeReleaseToWait(w *wireDecoder) Command {
	c := &ReleaseToWait{Run: event.RunID(w.Text()), Epoch: event.Epoch(w.Uvarint()), Until: event.Time(w.Varint()), Message: w.Flag()}
	// Count reads the number of calls. It gets the size of one call, to reject a number that the remaining bytes cannot hold.
	for range w.Count(uint64(len(childrun.CallID{}))) {
		var id childrun.CallID
		copy(id[:], w.Take(uint64(len(id))))
		c.Calls = append(c.Calls, id)
	}
	return c
}

// encode writes: run; epoch uvarint; yield flag. SetSlot gives up (yields) a run's concurrency slot, or takes it again.
func (c SetSlot) encode(dst []byte) []byte {
	w := encoding.Writer{B: dst}
	w.Text(string(c.Run))
	w.Uvarint(uint64(c.Epoch))
	w.Flag(c.Yield)
	return w.B
}

func decodeSetSlot(w *wireDecoder) Command {
	return SetSlot{Run: event.RunID(w.Text()), Epoch: event.Epoch(w.Uvarint()), Yield: w.Flag()}
}
