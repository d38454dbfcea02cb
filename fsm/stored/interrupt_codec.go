package stored

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/encoding"
	"github.com/runlog/runlog/event/interrupts"
)

// Each version of a stored [Interrupt] adds fields, and is written from some level on. Stays says that the interrupt does
// not open again. ApprovedBy, Pinned and FormerlyRaisedBy keep its approval and its run when a later run raises one with the same id.
const (
	interruptVersion         = 1
	interruptVersionTerms    = 2 // command.LevelRetries: Terms
	interruptVersionStays    = 3 // command.LevelEndings: Stays. It has no byte for that: the version itself means true
	interruptVersionApproval = 4 // command.LevelLifetimes: Terms.ExpectsApproval, in the same way
	interruptVersionCall     = 5 // command.LevelConversations: Call, ApprovedBy, Pinned and FormerlyRaisedBy
)

var interruptStatuses = []event.InterruptStatus{event.InterruptPending, event.InterruptResolved, event.InterruptCancelled}

// Encode returns the stored form.
//
// Layout:
//
//   - version: u8: 1; 2 with Terms; 3 with Stays, in the layout of 2; 4 with Terms.ExpectsApproval; 5 with Call, ApprovedBy,
//     Pinned or FormerlyRaisedBy
//   - from version 2: Terms.ExpiresAt varint; Terms.NeedsWrite flag
//   - from version 4: Stays flag
//   - in version 5: Terms.ExpectsApproval flag; Call str; Pinned flag; ApprovedBy and FormerlyRaisedBy, each a stream id (sid) of
//     16 bytes
//   - id: str
//   - interrupted run: str; its sid, 16 bytes; offset of its RUN_FINISHED uvarint; position in its list uvarint
//   - status: u8: 0 pending, 1 resolved, 2 cancelled
//   - resuming run: str; its sid, 16 bytes, zeros while pending or if the cluster has cancelled it; offset of its
//     RUN_STARTED uvarint
func (i *Interrupt) Encode() []byte {
	e := Encoder{encoding.Writer{B: make([]byte, 0, 64+len(i.ID)+len(i.RaisingRun)+len(i.ResumingRun))}}
	version := i.oldestVersion()
	e.Byte(version)
	if version >= interruptVersionTerms {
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
		e.Raw(i.FormerlyRaisedBy[:])
	}
	e.Text(i.ID)
	e.Text(string(i.RaisingRun))
	e.Raw(i.RaisedBy[:])
	e.Uvarint(uint64(i.RaisedAt))
	e.Uvarint(i.Index)
	e.Byte(NumberOf(interruptStatuses, i.Status))
	e.Text(string(i.ResumingRun))
	e.Raw(i.ResumedBy[:])
	e.Uvarint(uint64(i.ResumedAt))
	return e.B
}

// oldestVersion returns the version in which the value is stored: the oldest one that has all fields in use.
func (i *Interrupt) oldestVersion() byte {
	switch {
	case i.Call != "" || i.ApprovedBy != StreamID{} || i.Pinned || i.FormerlyRaisedBy != StreamID{}:
		return interruptVersionCall
	case i.Terms.ExpectsApproval:
		return interruptVersionApproval
	case i.Stays:
		return interruptVersionStays
	case i.Terms != interrupts.Terms{}:
		return interruptVersionTerms
	}
	return interruptVersion
}

func decodeInterrupt(b []byte) (*Interrupt, error) {
	d := Decoder{encoding.Read(b)}
	i := new(Interrupt)
	switch v := d.Byte(); v {
	case interruptVersion:
	case interruptVersionTerms, interruptVersionStays:
		i.Terms, i.Stays = interrupts.Terms{ExpiresAt: event.Time(d.Varint()), NeedsWrite: d.Flag()}, v == interruptVersionStays
	case interruptVersionApproval:
		i.Terms = interrupts.Terms{ExpiresAt: event.Time(d.Varint()), NeedsWrite: d.Flag(), ExpectsApproval: true}
		i.Stays = d.Flag()
	case interruptVersionCall:
		i.Terms = interrupts.Terms{ExpiresAt: event.Time(d.Varint()), NeedsWrite: d.Flag()}
		i.Stays, i.Terms.ExpectsApproval = d.Flag(), d.Flag()
		i.Call, i.Pinned = d.Text(), d.Flag()
		copy(i.ApprovedBy[:], d.Take(16))
		copy(i.FormerlyRaisedBy[:], d.Take(16))
	default:
		return nil, unknownVersion("an interrupt", v, interruptVersionCall)
	}
	i.ID, i.RaisingRun = d.Text(), event.RunID(d.Text())
	copy(i.RaisedBy[:], d.Take(16))
	i.RaisedAt, i.Index = event.Offset(d.Uvarint()), d.Uvarint()
	i.Status = readEnum(&d, interruptStatuses)
	i.ResumingRun = event.RunID(d.Text())
	copy(i.ResumedBy[:], d.Take(16))
	i.ResumedAt = event.Offset(d.Uvarint())
	return i, d.done("interrupt")
}
