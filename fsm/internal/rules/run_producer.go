package rules

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm/stored"
)

// A producer is a client that numbers its appends, so that a retry is written only once. Each append has the producer's id,
// its epoch, and a sequence number, which begins with 0 in each epoch. This file recognises repeated and missing numbers, for
// runs and for plain streams. "Log" means either of the two. The producer's epoch is unrelated to the epoch of a lease.
//
// An append can have an idempotency key instead. It then gets a number here, and follows the same rules.

// producerCheck is the result of checking a request's producer headers against a log. It is nil if the request has none.
type producerCheck struct {
	ref    *event.Producer
	known  *stored.Producer // nil if the log does not know the producer
	forget event.ProducerID // the producer that the log drops to make room for a new one
	full   bool             // the log has no room for a new producer
	// streamBody is set by [producerCheck.checkStreamBody].
	streamBody uint64
}

// checkProducer checks a request's producer headers against a log. It refuses an outdated producer epoch.
func checkProducer(tx *transaction, l *stored.LogHead, ref *event.Producer) (*producerCheck, event.Refusal, error) {
	if ref == nil {
		return nil, nil, nil
	}
	all, err := tx.state.ProducersOf(l)
	if err != nil {
		return nil, nil, err
	}
	p := &producerCheck{ref: ref, known: all[ref.ID]}
	if !ref.Numbered() {
		p.ref = &event.Producer{Key: ref.Key, Seq: p.known.SeqOf(ref.Key)}
	}
	switch {
	// A log stores a limited number of producers. At the limit, a new one replaces one that has been idle for long.
	case p.known == nil:
		forget, ok := stored.Admit(all, tx.now)
		p.forget, p.full = forget, !ok
	case ref.Epoch < p.known.Epoch:
		return nil, &event.ProducerFenced{ProducerEpoch: ref.Epoch, CurrentProducerEpoch: p.known.Epoch}, nil
	}
	return p, nil, nil
}

// repeated reports whether the log has already accepted the request's sequence number.
func (p *producerCheck) repeated() bool {
	return p != nil && p.known != nil && p.ref.Epoch == p.known.Epoch && p.ref.Seq <= p.known.LastSeq
}

// duplicate returns the result for a repeated batch: the same as for the first one.
func (p *producerCheck) duplicate(r *stored.Run, b *event.Batch) command.Result {
	was, ok := p.known.Lookup(p.ref.Seq)
	switch {
	// Only the last appends of a producer are stored. This one is older, so its offsets are no longer known.
	case !ok:
		return command.Result{Appended: command.Appended{Tail: r.Tail, Duplicate: true, Forgotten: true, CancelRequested: r.CancelRequested}}
	// The same key or sequence number came with other events, so this is no retry.
	case was.Body != b.BodyHash && p.keyed():
		return refuse(&event.KeyConflict{})
	case was.Body != b.BodyHash:
		return refuse(&event.ProducerConflict{Seq: p.ref.Seq})
	}
	return command.Result{Appended: command.Appended{FirstOffset: was.First, Tail: was.Tail, Duplicate: true, CancelRequested: r.CancelRequested}}
}

// keyed reports whether the request has an idempotency key instead of a producer's numbers.
func (p *producerCheck) keyed() bool { return p != nil && !p.ref.Numbered() }

// checkStreamBody refuses an append of Durable Streams that repeats an idempotency key with other messages. The protocol compares
// no bodies for producers, so hash is called only for a key.
func (p *producerCheck) checkStreamBody(hash func() uint64) event.Refusal {
	if !p.keyed() {
		return nil
	}
	p.streamBody = hash()
	if !p.repeated() {
		return nil
	}
	if was, _ := p.known.Lookup(p.ref.Seq); was.Body != p.streamBody {
		return &event.KeyConflict{}
	}
	return nil
}

// checkGap refuses a sequence number that is not the producer's next one, and a new producer for which the log has no room.
func (p *producerCheck) checkGap() event.Refusal {
	if p == nil {
		return nil
	}
	want := uint64(0)
	if p.known != nil && p.known.Epoch == p.ref.Epoch {
		want = p.known.LastSeq + 1
	}
	switch {
	case p.ref.Seq != want:
		return &event.ProducerGap{ExpectedSeq: want, ReceivedSeq: p.ref.Seq}
	case p.full:
		return &event.TooManyProducers{Limit: stored.MaxProducers}
	}
	return nil
}

// streamResult returns the part of a Durable Streams result that is about a producer: its last accepted request.
func (p *producerCheck) streamResult() *command.StreamResult {
	switch {
	case p == nil:
		return &command.StreamResult{}
	case p.repeated():
		return &command.StreamResult{Duplicate: true, ProducerEpoch: p.known.Epoch, ProducerSeq: p.known.LastSeq}
	}
	return &command.StreamResult{ProducerEpoch: p.ref.Epoch, ProducerSeq: p.ref.Seq}
}

// checkSequence is checkGap for Durable Streams, which has its own refusal for a new producer epoch that does not begin with 0.
func (p *producerCheck) checkSequence() event.Refusal {
	if p != nil && p.known != nil && p.ref.Epoch > p.known.Epoch && p.ref.Seq != 0 {
		return &event.ProducerReset{ProducerEpoch: p.known.Epoch}
	}
	return p.checkGap()
}

// storeProducer stores a producer's accepted append. done has the append's offsets and the hash of its body, for a later retry.
func storeProducer(tx *transaction, l *stored.LogHead, p *producerCheck, done stored.Remembered) error {
	all, err := tx.state.ProducersOf(l)
	if err != nil {
		return err
	}
	// Next also works for a new producer, for which p.known is nil.
	next := p.known.Next(p.ref, tx.now, done)
	if p.known == nil {
		l.Producers++
		if p.forget != "" {
			l.Producers--
			delete(all, p.forget)
			tx.changes.DropProducer(l.SID, p.forget)
		}
	}
	all[next.ID] = next
	tx.changes.SetProducer(l.SID, next)
	return nil
}
