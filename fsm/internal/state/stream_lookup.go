package state

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/dgraph-io/badger/v4"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/badgerdb"
	"github.com/runlog/runlog/fsm/stored"
)

// This file finds plain streams, which are the Durable Streams that are no runs, and reads their records. A stream can be a fork:
// its first records are then in the log of its source, which is another stream or a run.

// streamLookup finds plain streams by their names. Apply and all readers use it, under the lock that [layers] requires.
type streamLookup struct {
	*layers
	StreamNames stored.NameSet
}

// FindStream returns the stream with that name. The error is event.ErrStreamNotFound only if there certainly is none. If data
// is missing that should exist, it is stored.ErrDamaged. FindStream does not check whether the stream has expired.
func (l *streamLookup) FindStream(name event.StreamName) (*stored.Stream, error) {
	n, err := l.findStreamName(name)
	if err != nil {
		return nil, err
	}
	s, err := l.StreamOf(n.SID)
	if err != nil {
		return nil, err
	}
	if s.Name != name {
		return nil, fmt.Errorf("%w: head %s belongs to another stream", stored.ErrDamaged, n.SID)
	}
	return s, nil
}

// findStreamName returns the entry of the stream that currently has the name.
func (l *streamLookup) findStreamName(name event.StreamName) (stored.NameEntry, error) {
	n, ok := l.memoryStreamName(name)
	if !ok {
		// StreamNames has the fingerprints of the names. A name that it lacks needs no read from Badger.
		if !l.StreamNames.Has(stored.FingerprintOf(name)) {
			return stored.NameEntry{}, event.ErrStreamNotFound
		}
		// The first function loads the entry from Badger, and the second one caches it. Only Apply runs them at once. A reader
		// gets them back in a [cacheMiss] error.
		err := l.fetch(func(txn *badger.Txn) error {
			value, err := badgerdb.Get(txn, stored.StreamNameKey(name))
			if err == nil {
				n, err = stored.DecodeName(value)
			}
			return err
		}, func() { l.Cache.streamNames.Add(name, n) })
		if err != nil {
			return stored.NameEntry{}, err
		}
	}
	if n.Deleted {
		return stored.NameEntry{}, event.ErrStreamNotFound
	}
	return n, nil
}

// memoryStreamName is findStreamName for data in memory only.
func (l *streamLookup) memoryStreamName(name event.StreamName) (stored.NameEntry, bool) {
	for _, o := range l.Overlays() {
		if n, ok := o.StreamNames[name]; ok {
			return n, true
		}
	}
	return l.Cache.streamNames.Get(name)
}

// StreamOf returns the stream with a stream id. The stream must exist.
func (l *streamLookup) StreamOf(sid stored.StreamID) (*stored.Stream, error) {
	for _, o := range l.Overlays() {
		if s, ok := o.Streams[sid]; ok {
			if s == nil {
				return nil, fmt.Errorf("%w: stream %s was deleted", stored.ErrDamaged, sid)
			}
			return s, nil
		}
	}
	if s, ok := l.Cache.streams.Get(sid); ok {
		return s, nil
	}
	var s *stored.Stream
	err := l.fetch(func(txn *badger.Txn) error {
		value, err := badgerdb.Get(txn, stored.LogKey(stored.KeyStream, sid))
		if err == nil {
			s, err = stored.DecodeStream(value)
		}
		return err
	}, func() { l.Cache.streams.Add(sid, s) })
	return s, err
}

// streamRead gives access to a stream's records, as of one moment. They can be in several logs: the stream's own log is
// the last one, before it come those of its source, of the source's source, and so on.
type streamRead struct {
	parts []streamPart // by offset, without gaps
}

// Close ends the reads of all parts.
func (p *streamRead) Close() {
	for i := range p.parts {
		p.parts[i].Close()
	}
}

// Each calls f with the stream's records, beginning at offset from, until f returns false or the tail is reached.
func (p *streamRead) Each(ctx context.Context, from event.Offset, f func(event.Record) bool) error {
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
		if err := part.Each(ctx, max(from, part.first), take); err != nil {
			return err
		}
	}
	return nil
}

// streamPart is a part of one log: the records from first to the read's tail.
type streamPart struct {
	first event.Offset
	LogRead
}

// partsOf returns access to a stream's records, which are in logs. The caller must hold Mu.
func (s *State) partsOf(logs []logRange, of *stored.Stream) streamRead {
	r := streamRead{parts: make([]streamPart, 0, len(logs))}
	for i := range logs {
		log := &logs[i].LogHead
		if log.SID == of.SID {
			log = &of.LogHead
		}
		part := streamPart{logs[i].first, s.OpenLog(log, s.View())}
		// plain tells the read that the log's records are no events.
		part.plain = !logs[i].ofRun
		r.parts = append(r.parts, part)
	}
	// Only the first part can be a run, and only a run can be archived. While that part waits for the bucket, all parts must give
	// up their views of Badger. So they form a group: see [LogRead.Pause].
	if logs[0].ofRun {
		var group []*LogRead
		for i := range r.parts {
			group = append(group, &r.parts[i].LogRead)
		}
		r.parts[0].group = &group
	}
	return r
}

// logRange is the part of a log that belongs to a stream: the records from first to its tail.
type logRange struct {
	first event.Offset
	ofRun bool // the stream is a fork of this run
	stored.LogHead
}

// logsOf returns the logs that a stream reads, in order of offset. They do not have to be from one moment: the offset
// at which a fork leaves its source never changes, and the source exists as long as the fork.
func (s *State) logsOf(of *stored.Stream) (logs []logRange, err error) {
	// Go from the stream up through its sources. fork says where the present log left its source. Say that C left B at 10
	// and B left A at 4. Then C reads A up to 4, B from 4 to 10, and its own log from 10.
	log, fork, ofRun := of.LogHead, of.Fork, false
	for fork != nil {
		logs = append(logs, logRange{fork.At, ofRun, log})
		log, ofRun = stored.LogHead{SID: fork.SID, Tail: fork.At}, fork.OfRun
		if fork, err = s.forkOf(fork); err != nil {
			return nil, err
		}
		// If the source branched off after this offset, none of its own records are read.
		for fork != nil && fork.At >= log.Tail {
			log.SID, ofRun = fork.SID, fork.OfRun
			if fork, err = s.forkOf(fork); err != nil {
				return nil, err
			}
		}
	}
	logs = append(logs, logRange{0, ofRun, log})
	slices.Reverse(logs)
	return logs, nil
}

// forkOf returns where the source of a fork left its own source, or nil if the source is not a fork.
func (s *State) forkOf(b *stored.Branch) (from *stored.Branch, err error) {
	if b.OfRun {
		return nil, nil
	}
	err = s.Lookup(func() error {
		source, err := s.StreamOf(b.SID)
		if err == nil {
			from = source.Fork
		}
		return err
	})
	return from, err
}

// ReadStream opens a stream and its records for reading without the lock. It calls find within [State.Lookup], at least
// twice, because the stream can be replaced while its sources are looked up. The caller closes parts.
func (s *State) ReadStream(find func() (*stored.Stream, error)) (stream stored.Stream, parts streamRead, err error) {
	for {
		if stream, err = s.copyStream(find); err != nil {
			return stream, parts, err
		}
		logs, logsErr := s.logsOf(&stream)
		// logsOf ran without the lock. Its result, and its error, count only if the name still means the same stream.
		unchanged := false
		err = s.Lookup(func() error {
			now, err := find()
			if unchanged = err == nil && now.SID == stream.SID; unchanged && logsErr == nil {
				stream = *now
				parts = s.partsOf(logs, &stream)
			}
			return err
		})
		if err != nil || unchanged {
			return stream, parts, errors.Join(err, logsErr)
		}
	}
}

func (s *State) copyStream(find func() (*stored.Stream, error)) (copied stored.Stream, err error) {
	err = s.Lookup(func() error {
		stream, err := find()
		if err == nil {
			copied = *stream // the active overlay's copy can change later
		}
		return err
	})
	return copied, err
}
