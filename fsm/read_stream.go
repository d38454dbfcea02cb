package fsm

import (
	"context"
	"errors"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/stored"
)

// StreamReader returns the state and the messages of plain streams. Each answer shows this node's state at one moment,
// which can be behind the committed state. It can be called from any goroutine.
type StreamReader struct {
	state   *state
	watches *watches
}

// Stream returns the current state of the plain stream with that name. The error is event.ErrStreamNotFound if there is
// none or its time is over, and event.ErrStreamGone if it was deleted while forks read it.
func (rd *StreamReader) Stream(_ context.Context, name event.StreamName) (v event.Stream, err error) {
	err = rd.state.look(func() error {
		s, err := rd.readableStream(name)
		if err == nil {
			v = s.View(rd.state.clocksNow())
		}
		return err
	})
	return v, rd.state.noteDamage(err)
}

// readableStream must be called with mu held.
func (rd *StreamReader) readableStream(name event.StreamName) (*stored.Stream, error) {
	s, err := rd.state.findStream(name)
	switch {
	case err != nil:
		return nil, err
	case s.Gone:
		return nil, event.ErrStreamGone
	case s.Overdue(rd.state.clocksNow()):
		return nil, event.ErrStreamNotFound
	}
	return s, nil
}

// WatchStream returns a watch for the stream with that name, which does not have to exist yet. It wakes after an
// append, a close, a creation, a deletion and a restore.
func (rd *StreamReader) WatchStream(name event.StreamName) *Watch {
	return rd.watches.watch(watchedStream(name))
}

// Messages reads consecutive messages, beginning at offset from. It returns at most maxMessages, and stops when
// maxBytes are reached. But if there is a message, it returns at least one. At the tail the page is empty. After the
// tail the error is an *event.OffsetOutOfRange. The other errors are those of [StreamReader.Stream]. The messages are
// from one moment. Their bytes must not be changed.
func (rd *StreamReader) Messages(ctx context.Context, name event.StreamName, from event.Offset, maxMessages, maxBytes int) (event.StreamPage, error) {
	for tries := 0; ; tries++ {
		page, err := rd.messages(ctx, name, from, maxMessages, maxBytes)
		if !errors.Is(err, errDeletedMeanwhile) || tries == maxThreadTries { // otherwise the next try finds the stream deleted or replaced
			return page, err
		}
	}
}

func (rd *StreamReader) messages(ctx context.Context, name event.StreamName, from event.Offset, maxMessages, maxBytes int) (event.StreamPage, error) {
	s, parts, err := rd.readStream(name)
	if err != nil {
		return event.StreamPage{}, rd.state.noteDamage(err)
	}
	defer parts.Close()
	if from > s.Tail {
		return event.StreamPage{}, &event.OffsetOutOfRange{Offset: from, Tail: s.Tail}
	}
	page := event.StreamPage{Tail: s.Tail, Closed: s.Closed, Generation: s.Generation()}
	err = parts.each(ctx, from, func(r event.Record) bool {
		page.Messages = append(page.Messages, r)
		maxMessages--
		maxBytes -= len(r.Raw)
		return maxMessages > 0 && maxBytes > 0
	})
	return page, rd.state.noteDamage(err)
}

// readStream opens a stream and its records for reading without the lock. The caller closes parts.
func (rd *StreamReader) readStream(name event.StreamName) (s stored.Stream, parts streamRead, err error) {
	for {
		if s, err = rd.copyStream(name); err != nil {
			return s, parts, err
		}
		logs, chainErr := rd.state.logsOf(&s)
		there := false
		err = rd.state.look(func() error {
			now, err := rd.readableStream(name)
			if there = err == nil && now.SID == s.SID; there && chainErr == nil {
				s = *now
				parts = rd.state.partsOf(logs, &s)
			}
			return err
		})
		if err != nil || there {
			return s, parts, errors.Join(err, chainErr)
		}
	}
}

func (rd *StreamReader) copyStream(name event.StreamName) (own stored.Stream, err error) {
	err = rd.state.look(func() error {
		s, err := rd.readableStream(name)
		if err == nil {
			own = *s // the active overlay's copy can change later
		}
		return err
	})
	return own, err
}

// streamRead gives access to a stream's records, as of one moment. They can be in several logs: the stream's own log is
// the last one, before it come those of its source, of the source's source, and so on.
type streamRead struct {
	parts []streamPart // by offset, without gaps
}

// streamPart is a part of one log: the records from first to the read's tail.
type streamPart struct {
	first event.Offset
	logRead
}

// partsOf returns access to a stream's records, which are in logs. The caller must hold mu.
func (s *state) partsOf(logs []logRange, of *stored.Stream) streamRead {
	r := streamRead{parts: make([]streamPart, 0, len(logs))}
	for i := range logs {
		log := &logs[i].LogHead
		if log.SID == of.SID {
			log = &of.LogHead
		}
		part := streamPart{logs[i].first, s.logRead(log, s.view())}
		part.plain = !logs[i].ofRun
		r.parts = append(r.parts, part)
	}
	if logs[0].ofRun { // only the first part can be a run, which can be archived
		var group []*logRead
		for i := range r.parts {
			group = append(group, &r.parts[i].logRead)
		}
		r.parts[0].group = &group
	}
	return r
}

// Close ends the reads of all parts.
func (p *streamRead) Close() {
	for i := range p.parts {
		p.parts[i].Close()
	}
}

// logRange is the part of a log that belongs to a stream: the records from first to its tail.
type logRange struct {
	first event.Offset
	ofRun bool // the stream is a fork of this run
	stored.LogHead
}

// logsOf returns the logs that a stream reads, in order of offset. They do not have to be from one moment: the offset
// at which a fork leaves its source never changes, and the source exists as long as the fork.
func (s *state) logsOf(of *stored.Stream) (logs []logRange, err error) {
	log, b, ofRun := of.LogHead, of.Fork, false
	for b != nil {
		logs = append(logs, logRange{b.At, ofRun, log})
		log, ofRun = stored.LogHead{SID: b.SID, Tail: b.At}, b.OfRun
		if b, err = s.forkOf(b); err != nil {
			return nil, err
		}
		// If the source branched off after this offset, none of its own records are read.
		for b != nil && b.At >= log.Tail {
			log.SID, ofRun = b.SID, b.OfRun
			if b, err = s.forkOf(b); err != nil {
				return nil, err
			}
		}
	}
	logs = append(logs, logRange{0, ofRun, log})
	slices.Reverse(logs)
	return logs, nil
}

// forkOf returns where the source of a fork left its own source, or nil if the source is not a fork.
func (s *state) forkOf(b *stored.Branch) (from *stored.Branch, err error) {
	if b.OfRun {
		return nil, nil
	}
	err = s.look(func() error {
		source, err := s.streamOf(b.SID)
		if err == nil {
			from = source.Fork
		}
		return err
	})
	return from, err
}

// each calls f with the stream's records, beginning at offset from, until f returns false or the tail is reached.
func (p *streamRead) each(ctx context.Context, from event.Offset, f func(event.Record) bool) error {
	more := true
	take := func(r event.Record) bool {
		more = f(r)
		return more
	}
	for i := range p.parts {
		part := &p.parts[i]
		if !more || max(from, part.first) >= part.Tail {
			continue
		}
		if err := part.each(ctx, max(from, part.first), take); err != nil {
			return err
		}
	}
	return nil
}
