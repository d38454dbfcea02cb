package stored

import (
	"fmt"

	"github.com/dgraph-io/badger/v4"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/encoding"
	"github.com/runlog/runlog/fsm/badgerdb"
)

// Interrupt is a question that a run asked when it ended. The texts of question and answer are only in the events. This
// value contains their places and the status of the question.
type Interrupt struct {
	ID      string
	Asked   event.RunID
	AskedBy StreamID
	AskedAt event.Offset
	Index   uint64 // in the list that asked it

	Status   event.InterruptStatus
	Answerer event.RunID // while it is not pending
	Answered StreamID    // zero if no event has the answer: the cluster has cancelled the question for a queued run
	AnswerAt event.Offset
}

const interruptVersion = 1

var interruptStatuses = []event.InterruptStatus{event.InterruptPending, event.InterruptResolved, event.InterruptCancelled}

// Encode returns the stored form.
func (i *Interrupt) Encode() []byte {
	e := Encoder{encoding.Writer{B: make([]byte, 0, 64+len(i.ID)+len(i.Asked)+len(i.Answerer))}}
	e.Byte(interruptVersion)
	e.Text(i.ID)
	e.Text(string(i.Asked))
	e.Raw(i.AskedBy[:])
	e.Uvarint(uint64(i.AskedAt))
	e.Uvarint(i.Index)
	e.Byte(NumberOf(interruptStatuses, i.Status))
	e.Text(string(i.Answerer))
	e.Raw(i.Answered[:])
	e.Uvarint(uint64(i.AnswerAt))
	return e.B
}

func decodeInterrupt(b []byte) (*Interrupt, error) {
	d := Decoder{encoding.Read(b)}
	if v := d.Byte(); v != interruptVersion {
		return nil, unknownVersion("an interrupt", v, interruptVersion)
	}
	i := &Interrupt{ID: d.Text(), Asked: event.RunID(d.Text())}
	copy(i.AskedBy[:], d.Take(16))
	i.AskedAt, i.Index = event.Offset(d.Uvarint()), d.Uvarint()
	i.Status = at(&d, interruptStatuses)
	i.Answerer = event.RunID(d.Text())
	copy(i.Answered[:], d.Take(16))
	i.AnswerAt = event.Offset(d.Uvarint())
	return i, d.done("interrupt")
}

// InterruptKey names an interrupt: its id counts within its thread.
type InterruptKey struct{ Thread, ID Fingerprint }

func (k InterruptKey) bytes() []byte {
	return append(append(append(make([]byte, 0, 33), keyInterrupt), k.Thread[:]...), k.ID[:]...)
}

// ProveInterrupts compares a thread's interrupts with the count and the sum in its head.
func ProveInterrupts(t *ThreadHead, all map[Fingerprint]*Interrupt) error {
	var sum Fingerprint
	for id := range all {
		sum.Xor(id)
	}
	if uint64(len(all)) != t.Interrupts || sum != t.InterruptXor {
		return fmt.Errorf("%w: a thread remembers %d interrupts, %d are stored", ErrDamaged, t.Interrupts, len(all))
	}
	return nil
}

// ScanInterrupts reads a thread's interrupts. A forgotten interrupt has an empty value.
func ScanInterrupts(txn *badger.Txn, thread Fingerprint, all map[Fingerprint]*Interrupt) error {
	prefix := append([]byte{keyInterrupt}, thread[:]...)
	return badgerdb.Scan(txn, prefix, func(key, value []byte) error {
		if len(value) == 0 {
			return nil
		}
		i, err := decodeInterrupt(value)
		if err == nil {
			all[Fingerprint(key[17:])] = i
		}
		return err
	})
}

// InterruptsOf lays the overlay's changes of one thread over all.
func (o *Overlay) InterruptsOf(thread Fingerprint, all map[Fingerprint]*Interrupt) {
	for id, i := range o.Interrupts[thread] {
		if i == nil {
			delete(all, id)
		} else {
			all[id] = i
		}
	}
}
