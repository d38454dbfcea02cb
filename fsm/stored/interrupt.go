package stored

import (
	"fmt"

	"github.com/dgraph-io/badger/v4"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/encoding"
	"github.com/runlog/runlog/fsm/badgerdb"
)

// Interrupt is the stored state of an interrupt: a request for a person's decision, with which a run has ended. The texts of
// request and decision are only in the events. This value contains their positions, and the status of the interrupt.
type Interrupt struct {
	ID string
	// Asked is the interrupted run, AskedBy its stream id, and AskedAt the offset of its RUN_FINISHED.
	Asked   event.RunID
	AskedBy StreamID
	AskedAt event.Offset
	Index   uint64      // in that event's list of interrupts
	Terms   event.Terms // until when, by whom and how it can be resumed
	Call    string      // the id of the tool call to decide on, if any. Stored from event.LevelConversations on

	Status event.InterruptStatus
	// Answerer is the run that has resumed the interrupt, Answered its stream id, and AnswerAt the offset of its RUN_STARTED.
	// They apply only to an interrupt that is not pending.
	Answerer event.RunID
	Answered StreamID // zero if no event has the decision: the cluster has cancelled the interrupt for a queued run
	AnswerAt event.Offset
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
	// FormerAsker is the newest of the runs that had raised an interrupt with this id before. If runs overlap, a newer run can
	// end first. So FormerAsker can be newer than AskedBy.
	FormerAsker StreamID
}

const (
	interruptVersion         = 1
	interruptVersionTerms    = 2 // of an interrupt with terms: only clusters of event.LevelRetries have it
	interruptVersionStays    = 3 // of an interrupt whose decision stays: only clusters of event.LevelEndings have it
	interruptVersionApproval = 4 // of an interrupt with Terms.ExpectsApproval: only clusters of event.LevelLifetimes have it
	interruptVersionCall     = 5 // of an interrupt with Call, ApprovedBy, Pinned or FormerAsker: only clusters of event.LevelConversations have it
)

var interruptStatuses = []event.InterruptStatus{event.InterruptPending, event.InterruptResolved, event.InterruptCancelled}

// Encode returns the stored form.
//
// Layout:
//
//   - version: u8: 1; 2 with Terms; 3 with Stays, in the layout of 2; 4 with Terms.ExpectsApproval; 5 with Call, ApprovedBy,
//     Pinned or FormerAsker
//   - from version 2: Terms.ExpiresAt varint; Terms.NeedsWrite flag
//   - from version 4: Stays flag
//   - in version 5: Terms.ExpectsApproval flag; Call str; Pinned flag; ApprovedBy and FormerAsker, each a stream id (sid) of
//     16 bytes
//   - id: str
//   - interrupted run: str; its sid, 16 bytes; offset of its RUN_FINISHED uvarint; position in its list uvarint
//   - status: u8: 0 pending, 1 resolved, 2 cancelled
//   - resuming run: str; its sid, 16 bytes, zeros while pending or if the cluster has cancelled it; offset of its
//     RUN_STARTED uvarint
func (i *Interrupt) Encode() []byte {
	e := Encoder{encoding.Writer{B: make([]byte, 0, 64+len(i.ID)+len(i.Asked)+len(i.Answerer))}}
	// Use the oldest version that has all fields in use, so that older nodes can read the value.
	version := byte(interruptVersion)
	switch {
	case i.Call != "" || i.ApprovedBy != StreamID{} || i.Pinned || i.FormerAsker != StreamID{}:
		version = interruptVersionCall
	case i.Terms.ExpectsApproval:
		version = interruptVersionApproval
	case i.Stays:
		version = interruptVersionStays
	case i.Terms != event.Terms{}:
		version = interruptVersionTerms
	}
	// Write the version byte, and then the fields that this version has.
	if e.Byte(version); version != interruptVersion {
		e.Varint(int64(i.Terms.ExpiresAt))
		e.Flag(i.Terms.NeedsWrite)
	}
	if version >= interruptVersionApproval {
		e.Flag(i.Stays)
	}
	if version == interruptVersionCall {
		e.Flag(i.Terms.ExpectsApproval)
		e.Text(i.Call)
		e.Flag(i.Pinned)
		e.Raw(i.ApprovedBy[:])
		e.Raw(i.FormerAsker[:])
	}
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
	i := new(Interrupt)
	switch v := d.Byte(); v {
	case interruptVersion:
	case interruptVersionTerms, interruptVersionStays:
		i.Terms, i.Stays = event.Terms{ExpiresAt: event.Time(d.Varint()), NeedsWrite: d.Flag()}, v == interruptVersionStays
	case interruptVersionApproval:
		i.Terms = event.Terms{ExpiresAt: event.Time(d.Varint()), NeedsWrite: d.Flag(), ExpectsApproval: true}
		i.Stays = d.Flag()
	case interruptVersionCall:
		i.Terms = event.Terms{ExpiresAt: event.Time(d.Varint()), NeedsWrite: d.Flag()}
		i.Stays, i.Terms.ExpectsApproval = d.Flag(), d.Flag()
		i.Call, i.Pinned = d.Text(), d.Flag()
		copy(i.ApprovedBy[:], d.Take(16))
		copy(i.FormerAsker[:], d.Take(16))
	default:
		return nil, unknownVersion("an interrupt", v, interruptVersionCall)
	}
	i.ID, i.Asked = d.Text(), event.RunID(d.Text())
	copy(i.AskedBy[:], d.Take(16))
	i.AskedAt, i.Index = event.Offset(d.Uvarint()), d.Uvarint()
	i.Status = readEnum(&d, interruptStatuses)
	i.Answerer = event.RunID(d.Text())
	copy(i.Answered[:], d.Take(16))
	i.AnswerAt = event.Offset(d.Uvarint())
	return i, d.done("interrupt")
}

// Review returns the thread's version for an optimistic check. Before a node proposes a decision, it checks that the tool call
// is still the one that the approver saw. It sends this version along, and Apply refuses the decision if the version is outdated:
// see [event.Review]. The version grows with all that could change the call: the end of a run, and each event that lists tool
// calls, such as a MESSAGES_SNAPSHOT. open is the number of the thread's open runs.
func (t *ThreadHead) Review(open int) event.Review {
	// Next counts the runs that the thread has had, and CallLists the events that list tool calls.
	ended := uint64(t.Next) - uint64(open)
	return event.Review(ended + t.CallLists)
}

// CallsReview is the version for the opposite check: an event that lists tool calls must not replace a call that was approved
// meanwhile. So this version grows with each approval.
func (t *ThreadHead) CallsReview() event.Review { return event.Review(t.Approvals) }

// InterruptKey names an interrupt: its id counts within its thread.
type InterruptKey struct{ Thread, ID Fingerprint }

func (k InterruptKey) bytes() []byte {
	return append(append(append(make([]byte, 0, 33), keyInterrupt), k.Thread[:]...), k.ID[:]...)
}

// ProveInterrupts notices a lost interrupt: it compares the number of a thread's interrupts, and the XOR of their keys in all,
// with the values in the thread's head.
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

// ScanInterrupts adds a thread's interrupts to all. It skips keys with an empty value, which stands for a removed interrupt.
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

// InterruptsOf changes all, which has one thread's interrupts: it applies the overlay, the changes that are not on disk yet.
func (o *Overlay) InterruptsOf(thread Fingerprint, all map[Fingerprint]*Interrupt) {
	for id, i := range o.Interrupts[thread] {
		if i == nil {
			delete(all, id)
		} else {
			all[id] = i
		}
	}
}
