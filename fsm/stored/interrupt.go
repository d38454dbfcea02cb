package stored

import (
	"fmt"

	"github.com/dgraph-io/badger/v4"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/interrupts"
	"github.com/runlog/runlog/fsm/badgerdb"
)

// Interrupt is the stored state of an interrupt: a request for a person's decision, with which a run has ended. The texts of
// request and decision are only in the events. This value contains their positions, and the status of the interrupt.
type Interrupt struct {
	ID     string
	Status event.InterruptStatus

	// The interrupted run.
	RaisingRun event.RunID
	RaisedBy   StreamID
	RaisedAt   event.Offset     // of its RUN_FINISHED
	Index      uint64           // in that event's list of interrupts
	Terms      interrupts.Terms // until when, by whom and how it can be resumed
	Call       string           // the id of the tool call to decide on, if any. Stored from command.LevelConversations on

	// The run that has brought the decision. These fields apply only to an interrupt that is not pending.
	ResumingRun event.RunID
	ResumedBy   StreamID     // zero if no event has the decision: the cluster has cancelled the interrupt for a queued run
	ResumedAt   event.Offset // of its RUN_STARTED
	// Normally, an interrupt opens again if the run that has resumed it does not succeed. Stays says that this one stays closed,
	// for example because that run's cleanup has begun, or because it was cancelled together with its interrupts. The tool may
	// have run.
	Stays bool

	// A later run of the thread can raise an interrupt with the same id, which then replaces this value. The three fields below
	// are carried over to the new value.

	// ApprovedBy is the newest run that has approved an interrupt with this id. Each decision counts as an approval, unless it
	// cancels the interrupt or simply says no.
	ApprovedBy StreamID
	// Pinned says that the decision of ApprovedBy also names the interrupted run that it is for. So the approval must not count
	// if another run raises an interrupt with this id.
	Pinned bool
	// FormerlyRaisedBy is the newest of the runs that had raised an interrupt with this id before. If runs overlap, a newer run can
	// end first. So FormerlyRaisedBy can be newer than RaisedBy.
	FormerlyRaisedBy StreamID
}

// InterruptKey names an interrupt: its id counts within its thread.
type InterruptKey struct{ Thread, ID Fingerprint }

func (k InterruptKey) bytes() []byte {
	return append(append(append(make([]byte, 0, 33), keyInterrupt), k.Thread[:]...), k.ID[:]...)
}

// FindInterrupt reads one interrupt, or returns nil if Badger lacks it. Only [ProveInterrupts] can tell whether it is lost.
func FindInterrupt(txn *badger.Txn, key InterruptKey) (*Interrupt, error) {
	value, _, err := badgerdb.LookUp(txn, key.bytes())
	if len(value) == 0 || err != nil { // an empty value stands for a removed interrupt
		return nil, err
	}
	return decodeInterrupt(value)
}

// ScanInterrupts adds a thread's interrupts to all, by the fingerprints of their ids. It skips keys with an empty value, which
// stands for a removed interrupt.
func ScanInterrupts(txn *badger.Txn, thread Fingerprint, all map[Fingerprint]*Interrupt) error {
	return scanInterrupts(txn, append([]byte{keyInterrupt}, thread[:]...), func(key InterruptKey, i *Interrupt) { all[key.ID] = i })
}

// ScanAllInterrupts reads the interrupts of all threads.
func ScanAllInterrupts(txn *badger.Txn, each func(InterruptKey, *Interrupt)) error {
	return scanInterrupts(txn, []byte{keyInterrupt}, each)
}

func scanInterrupts(txn *badger.Txn, prefix []byte, each func(InterruptKey, *Interrupt)) error {
	return badgerdb.Scan(txn, prefix, func(key, value []byte) error {
		if len(value) == 0 {
			return nil
		}
		i, err := decodeInterrupt(value)
		if err == nil {
			each(InterruptKey{Fingerprint(key[1:17]), Fingerprint(key[17:])}, i)
		}
		return err
	})
}

// InterruptsOf applies the overlay's changes of a thread's interrupts to all.
func (o *Overlay) InterruptsOf(thread Fingerprint, all map[Fingerprint]*Interrupt) {
	for id, i := range o.Interrupts[thread] {
		if i == nil {
			delete(all, id)
		} else {
			all[id] = i
		}
	}
}

// ProveInterrupts notices a lost interrupt: it compares the number of a thread's interrupts, and the XOR of their keys in all,
// with the values in the thread's head.
func ProveInterrupts(t *ThreadHead, all map[Fingerprint]*Interrupt) error {
	var xor Fingerprint
	for id := range all {
		xor.Xor(id)
	}
	if uint64(len(all)) != t.Interrupts || xor != t.InterruptXor {
		return fmt.Errorf("%w: a thread remembers %d interrupts, %d are stored", ErrDamaged, t.Interrupts, len(all))
	}
	return nil
}
