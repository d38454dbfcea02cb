package rules

import (
	"errors"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
)

// The rules for plain streams of the Durable Streams protocol, which have any messages instead of the events of a run.
//
// A stream is "overdue" if its TTL or its end time has passed. It is "gone" if it is deleted, but forks still read its messages.
// A name can be used again after a deletion, and the generation tells these streams apart. A fork is a stream that continues
// another stream or a run, its source, from an offset. A TTL counts in Uptime, the time during which the cluster had a leader.

const defaultContentType = "application/octet-stream"

// createStream creates a stream or finds the existing one. position is the command's position in its log entry.
func createStream(tx *transaction, position int, c *command.CreateStream) (command.Result, error) {
	s, err := tx.state.FindStream(c.Name)
	// The leader has not deleted the overdue stream yet. Delete it now, which frees the name unless forks read the stream.
	if err == nil && s.Overdue(tx.clocks()) {
		if err = endStream(tx, s); err == nil {
			s, err = tx.state.FindStream(c.Name)
		}
	}
	switch {
	case errors.Is(err, event.ErrStreamNotFound):
		return createNewStream(tx, position, c)
	case err != nil:
		return command.Result{}, err
	case s.Gone:
		return refuse(event.ErrStreamGone), nil
	}
	r := streamResult(tx, s)
	// A retry of the request that has created the stream, with the same idempotency key.
	if c.Key != (event.IdempotencyKey{}) && c.Key == s.CreateKey {
		r.Created = true
		return r, nil
	}
	if what := differs(s, c); what != "" {
		return refuse(&event.StreamExists{What: what}), nil
	}
	return r, nil
}

// differs names the first difference between a creation and the existing stream. It returns "" if there is none.
func differs(s *stored.Stream, c *command.CreateStream) string {
	// A request without a content type means the default. For a fork it means the type of the source, which s has inherited.
	want := c.ContentType
	if want == "" {
		want = defaultContentType
		if s.Fork != nil && c.Fork != nil {
			want = s.ContentType
		}
	}
	switch {
	case want != s.ContentType:
		return "content type"
	case c.Closed != s.Closed:
		return "closed state"
	case !sameFork(s.Fork, c.Fork):
		return "fork"
	}
	// A fork that names no expiry has got that of its source, so there is nothing to compare.
	inherits := c.Fork != nil && c.TTLSeconds == nil && c.ExpiresAt == nil
	switch {
	case inherits:
		return ""
	case !equal(c.TTLSeconds, s.TtlSeconds):
		return "TTL"
	case !equal(c.ExpiresAt, s.ExpiresAt):
		return "expiry"
	}
	return ""
}

// sameFork reports whether a request names the fork point of the existing stream. OfRun says that the source is a run. Requested
// is the offset as the request has named it, and Sub a number of messages or bytes after that offset.
func sameFork(b *stored.Branch, f *command.Fork) bool {
	if b == nil || f == nil {
		return b == nil && f == nil
	}
	// If a repeated request names no offset, it accepts the offset of the first one.
	return b.Source == f.Source && b.OfRun == f.OfRun && b.Sub == f.Sub && (f.Requested == nil || equal(f.Requested, b.Requested))
}

func equal[T comparable](a, b *T) bool {
	if a == nil || b == nil {
		return a == b
	}
	return *a == *b
}

// createNewStream creates a stream with an unused name.
func createNewStream(tx *transaction, position int, c *command.CreateStream) (command.Result, error) {
	s := &stored.Stream{
		SID: stored.NewStreamID(tx.index, position), Name: c.Name, ContentType: c.ContentType, Closed: c.Closed,
		TtlSeconds: c.TTLSeconds, ExpiresAt: c.ExpiresAt, Touched: tx.clocks().Uptime, CreateKey: c.Key,
	}
	if c.Fork != nil {
		// branchOff sets s.Fork, and lets s inherit from its source.
		if refusal, err := branchOff(tx, s, c.Fork); refusal != nil || err != nil {
			return command.Result{Refusal: refusal}, err
		}
	}
	if s.ContentType == "" {
		s.ContentType = defaultContentType
	}
	addStream(tx, s)
	if s.Fork != nil {
		addFork(tx, s.Fork)
	}
	for _, m := range c.Messages {
		tx.changes.AddRecord(&s.LogHead, 0, tx.now, m)
	}
	streamChanged(tx, s) // adds s to the state hash, and wakes its readers
	if err := notifySubscriptions(tx, s, 0); err != nil {
		return command.Result{}, err
	}
	r := streamResult(tx, s)
	r.Created = true
	return r, nil
}

// deleteStream deletes a stream because a client requested it.
func deleteStream(tx *transaction, c *command.DeleteStream) (command.Result, error) {
	s, err := findStream(tx, c.Name)
	if err != nil {
		return refuseStream(err)
	}
	return command.Result{}, endStream(tx, s)
}

// touchStream restarts a stream's TTL, because the stream was read.
func touchStream(tx *transaction, c *command.TouchStream) (command.Result, error) {
	s, err := findStream(tx, c.Name)
	if err != nil {
		return refuseStream(err)
	}
	if s.Generation() == c.Generation && s.TtlSeconds != nil {
		s = writableStream(tx, s)
		s.Touched = tx.clocks().Uptime
		tx.effect(uint64(s.Touched))
	}
	return streamResult(tx, s), nil
}

// expireStream deletes a stream whose time is over. It checks this itself. The leader's verdict only names the stream.
func expireStream(tx *transaction, c *command.ExpireStream) (command.Result, error) {
	s, err := tx.state.FindStream(c.Name)
	switch {
	case errors.Is(err, event.ErrStreamNotFound):
		return refuse(event.ErrStaleVerdict), nil
	case err != nil:
		return command.Result{}, err
	case s.Generation() != c.Generation || !s.Overdue(tx.clocks()):
		return refuse(event.ErrStaleVerdict), nil
	}
	return command.Result{}, endStream(tx, s)
}

// endStream deletes a stream. If forks still read its messages, the messages stay, but nobody can read or write the
// stream, and its name stays used. If the stream is itself a fork, its source may have lost its last fork. Then the
// source is handled in the same way.
func endStream(tx *transaction, s *stored.Stream) error {
	for {
		tx.touch(state.WatchedStream(s.Name))
		unlinkEverywhere(tx, s.Name) // from all subscriptions
		// Sources counts the forks that read a log.
		if tx.state.Sources[s.SID] > 0 {
			s = writableStream(tx, s)
			s.Gone = true
			tx.effects.Write(s.Encode())
			return nil
		}
		dropStream(tx, s)
		if s.Fork == nil {
			return nil
		}
		next, err := removeFork(tx, s.Fork)
		if next == nil || err != nil {
			return err
		}
		s = next
	}
}

// appendStream decides about one append or close. The checks have a fixed order: unknown stream, deleted stream,
// outdated producer, duplicate, closed, content type, the producer's sequence, Stream-Seq. It changes nothing before
// all checks have passed.
func appendStream(tx *transaction, c *command.AppendStream) (command.Result, error) {
	s, err := findStream(tx, c.Name)
	if err != nil {
		return refuseStream(err)
	}
	p, refusal, err := checkProducer(tx, &s.LogHead, c.Producer)
	if refusal != nil || err != nil {
		return command.Result{Refusal: refusal}, err
	}
	if refusal := p.checkStreamBody(func() uint64 { return command.HashMessages(c.Messages) }); refusal != nil {
		return refuse(refusal), nil
	}
	if p.repeated() {
		return appendResult(tx, s, p), nil
	}
	if s.Closed {
		// Closing a closed stream again is no error.
		if c.Close && len(c.Messages) == 0 && !c.Producer.Numbered() {
			return streamResult(tx, s), nil
		}
		return refuse(&event.StreamClosed{Tail: s.Tail}), nil
	}
	if len(c.Messages) > 0 && c.ContentType != s.ContentType {
		return refuse(&event.ContentTypeConflict{ContentType: s.ContentType}), nil
	}
	if refusal := p.checkSequence(); refusal != nil {
		return command.Result{Refusal: refusal}, nil
	}
	// Stream-Seq is a text that a writer can send. It must grow with each append, compared byte by byte.
	if c.Seq != "" && s.LastSeq != "" && c.Seq <= s.LastSeq {
		return refuse(&event.StreamSeqConflict{LastSeq: s.LastSeq}), nil
	}
	return writeStream(tx, writableStream(tx, s), c, p)
}

// writeStream applies an accepted append or close. s must be the active overlay's copy. p is nil if c names no producer.
func writeStream(tx *transaction, s *stored.Stream, c *command.AppendStream, p *producerCheck) (command.Result, error) {
	first := s.Tail
	// A plain stream has no lease, so its records have the epoch 0.
	for _, m := range c.Messages {
		tx.changes.AddRecord(&s.LogHead, 0, tx.now, m)
	}
	s.Closed = c.Close
	if c.Seq != "" {
		s.LastSeq = c.Seq
	}
	s.Touched = tx.clocks().Uptime
	if p != nil {
		if err := storeProducer(tx, &s.LogHead, p, stored.Remembered{First: first, Tail: s.Tail, Body: p.streamBody}); err != nil {
			return command.Result{}, err
		}
	}
	streamChanged(tx, s)
	if s.Tail > first {
		if err := notifySubscriptions(tx, s, first); err != nil {
			return command.Result{}, err
		}
	}
	return appendResult(tx, s, p), nil
}

// appendResult returns the stream's current state and what was accepted from the producer.
func appendResult(tx *transaction, s *stored.Stream, p *producerCheck) command.Result {
	r := command.Result{Stream: p.streamResult()}
	r.Stream.Stream = s.View(tx.clocks())
	return r
}
