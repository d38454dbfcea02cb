package stored

import (
	"bytes"
	"context"
	"fmt"
	"math"

	"github.com/dgraph-io/badger/v4"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/grammar"
	"github.com/runlog/runlog/fsm/badgerdb"
)

// integrityChecker reads the whole state that one transaction sees, and checks that it is complete: all checksums, the chain of each
// log from its first record to its head, and the stored counts. It changes nothing and can run at any time.
//
// A log is the records of one run or stream, which are stored in segments. Its chain is the rolling hash over these records. A fork is
// a stream that reads its first records from another log, even after that log was deleted.
type integrityChecker struct {
	txn    *badger.Txn
	packer *packer // decompresses segments
	// read is called with the number of bytes that were read. Its error ends the check.
	read func(bytes int) error

	forked map[StreamID]bool // logs that forks read

	// These fields count what was found. At the end, Prove compares them with the stored counts.
	names, threads, streams nameChecksum
	ownRetention            uint64 // ended runs with a retention of their own
	archive                 archiveCounts

	report Report
}

// Prove checks the integrity of the whole state. It fails with [ErrDamaged], or with read's error.
func (st *Store) Prove(read func(bytes int) error) (Report, error) {
	p := integrityChecker{packer: st.Packer, read: read, forked: map[StreamID]bool{}}
	err := st.ViewWhole(func(txn *badger.Txn) error {
		p.txn = txn
		mt, err := readMeta(txn)
		if err != nil {
			return err
		}
		p.report = Report{ClusterID: mt.ClusterID, Index: mt.Index, Term: mt.Term, StateHash: fmt.Sprintf("%016x", mt.StateHash), Names: mt.Names}
		// replicated lists the kinds of keys that an export carries, in key order. A key's first byte is its kind.
		for _, kind := range replicated {
			if kind == KeySegment {
				continue // read log by log
			}
			if err := p.each(kind, p.pair); err != nil {
				return err
			}
		}
		// The feed of changes is a log, too, but its head is in the Meta.
		if err := p.log(&LogHead{SID: ChangesID, Tail: mt.Changes.Tail, Chain: mt.Changes.Chain}, mt.Changes.First); err != nil {
			return fmt.Errorf("stream of changes: %w", err)
		}
		if err := p.archiveCounts(); err != nil {
			return err
		}
		return p.counts(&mt)
	})
	return p.report, err
}

// checkedAtOnce is how many pairs are read before their logs are checked. The iterator is closed in between, because Badger
// cannot delete compacted files while an iterator is open.
const checkedAtOnce = 256

// each calls f with every pair of a kind, its checksum checked.
func (p *integrityChecker) each(kind byte, f func(key, value []byte) error) error {
	from := []byte{kind}
	for {
		var keys, values [][]byte
		opt := badger.DefaultIteratorOptions
		opt.Prefix = []byte{kind}
		it := p.txn.NewIterator(opt)
		for it.Seek(from); it.Valid() && len(keys) < checkedAtOnce; it.Next() {
			key := it.Item().KeyCopy(nil)
			sealed, err := badgerdb.Sealed(p.txn, it.Item())
			if err == nil {
				sealed, err = badgerdb.Unseal(key, sealed)
			}
			if err != nil {
				it.Close()
				return err
			}
			keys, values = append(keys, key), append(values, sealed)
		}
		it.Close()
		for i, key := range keys {
			if err := p.read(len(key) + len(values[i])); err != nil {
				return err
			}
			if err := f(key, values[i]); err != nil {
				return err
			}
		}
		if len(keys) < checkedAtOnce {
			return nil
		}
		from = append(keys[len(keys)-1], 0) // the smallest key after the last one
	}
}

// pair checks the data that one key and its value refer to. For example, the head of a run leads to its records.
func (p *integrityChecker) pair(key, value []byte) error {
	switch {
	case key[0] == KeyName:
		p.names.add(FingerprintOf(event.RunID(key[1:])))
	// A thread's head has the kind and a fingerprint of 16 bytes as its key. The longer keys of this kind are the positions of
	// its runs, which p.thread checks.
	case key[0] == keyThreadHead && len(key) == 17:
		p.threads.add(Fingerprint(key[1:]))
		return p.thread(Fingerprint(key[1:]), value)
	// The value is the log's number of forks. These keys are read before the heads, so p.forked is complete for the next case.
	case key[0] == KeySource && !bytes.Equal(value, []byte{0}):
		p.forked[LogOfKey(key)] = true
	case key[0] == KeyHead && IsDeleted(value):
		if sid := LogOfKey(key); p.forked[sid] {
			return p.orphan(sid)
		}
	case key[0] == KeyHead:
		return p.run(LogOfKey(key))
	// A pointer says in which pack of the archive a run is.
	case key[0] == KeyPointer:
		return p.pointer(LogOfKey(key), value)
	case key[0] == keyPack:
		return p.pack(parsePackKey(key[1:]), value)
	case key[0] == keyStreamName:
		return p.streamName(event.StreamName(key[1:]), value)
	case key[0] == KeyStream && !IsDeleted(value):
		return p.stream(value)
	}
	return nil
}

// run checks a run's records, the ids of messages and tool calls that it has used, and its producers.
func (p *integrityChecker) run(sid StreamID) error {
	r, err := GetRun(p.txn, sid)
	if err != nil {
		return err
	}
	p.report.Runs++
	if r.Ended() && r.RetainMs != nil {
		p.ownRetention++
	}
	p.report.Records += uint64(r.Tail)
	// If the records are only in the archive, this node has none to check.
	dropped, err := OnlyArchived(p.txn, sid)
	if err == nil {
		err = p.used(r)
	}
	if err == nil {
		err = p.producers(&r.LogHead)
	}
	if err == nil && !dropped {
		err = p.log(&r.LogHead, 0)
	}
	if err != nil {
		return fmt.Errorf("run %s: %w", r.ID, err)
	}
	return nil
}

func (p *integrityChecker) streamName(name event.StreamName, value []byte) error {
	n, err := DecodeName(value)
	if err != nil || n.Deleted {
		return err
	}
	p.streams.add(FingerprintOf(name))
	_, err = badgerdb.Get(p.txn, LogKey(KeyStream, n.SID))
	return err
}

func (p *integrityChecker) stream(value []byte) error {
	s, err := DecodeStream(value)
	if err != nil {
		return err
	}
	if err = p.producers(&s.LogHead); err == nil {
		err = p.log(&s.LogHead, s.first())
	}
	if err != nil {
		return fmt.Errorf("stream %s: %w", s.Name, err)
	}
	return nil
}

func (p *integrityChecker) producers(l *LogHead) error {
	all := make(map[event.ProducerID]*Producer, l.Producers)
	if err := ScanProducers(p.txn, l.SID, all); err != nil {
		return err
	}
	return ProveProducers(l, all)
}

// positionBytes is about what is read for one position.
const positionBytes = 64

// thread checks that each run has its position in the thread, and that the interrupts are there.
func (p *integrityChecker) thread(hash Fingerprint, value []byte) error {
	t, err := decodeThread(value)
	if err != nil {
		return err
	}
	for n := t.First; n < t.Next; n++ {
		if _, err := GetOccupant(p.txn, Position{hash, n}); err != nil {
			return err
		}
		if err := p.read(positionBytes); err != nil {
			return err
		}
	}
	interrupts := make(map[Fingerprint]*Interrupt)
	if err := ScanInterrupts(p.txn, hash, interrupts); err != nil {
		return err
	}
	return ProveInterrupts(&t, interrupts)
}

// log follows a log's chain from its first record to its head.
func (p *integrityChecker) log(l *LogHead, first event.Offset) error {
	if first >= l.Tail {
		return nil
	}
	last, err := p.chain(l.SID, first, l.Tail)
	if err == nil && (last.end() != l.Tail || last.after != l.Chain) {
		err = fmt.Errorf("%w: the chain ends at %d and does not match the head at %d", ErrDamaged, last.end(), l.Tail)
	}
	return err
}

// orphan checks the log of a deleted run that forks still read. Its head is gone, so the log ends with its last segment.
func (p *integrityChecker) orphan(sid StreamID) error {
	if dropped, err := OnlyArchived(p.txn, sid); dropped || err != nil {
		return err
	}
	kind, err := SegmentKind(p.txn, sid)
	if err != nil {
		return err
	}
	// Find the last segment. Its key has the offset of its first record.
	key, err := segmentAt(p.txn, kind, sid, math.MaxUint64)
	if err != nil {
		return nil // it had no records
	}
	_, err = p.chain(sid, 0, KeyOffset(key)+1)
	return err
}

// chain checks that the segments with records [from, to) continue each other, and returns the last one. Each segment has the
// value of the chain before and after its records.
func (p *integrityChecker) chain(sid StreamID, from, to event.Offset) (last segment, err error) {
	err = eachSegment(context.Background(), p.txn, p.packer, sid, from, to, func(s segment) error {
		if last.count > 0 && (s.first != last.end() || s.before != last.after) {
			return fmt.Errorf("%w: the segment at %d does not continue the chain", ErrDamaged, s.first)
		}
		last = s
		// Walk through the records only to find out whether they can be read.
		if err := s.each(s.first, func(event.Record) bool { return true }); err != nil {
			return err
		}
		return p.read(len(s.records))
	})
	return last, err
}

// counts compares the numbers and checksums of what was found with those that the last flush has stored.
func (p *integrityChecker) counts(mt *Meta) error {
	for _, c := range []struct {
		what      string
		got, want nameChecksum
	}{
		{"run ids", p.names, nameChecksum{mt.Names, mt.NameSum}},
		{"threads", p.threads, nameChecksum{mt.Threads, mt.ThreadSum}},
		{"stream names", p.streams, mt.Streams},
		{"runs", nameChecksum{count: p.report.Runs}, nameChecksum{count: mt.Runs}},
		{"ended runs with a retention of their own", nameChecksum{count: p.ownRetention}, nameChecksum{count: mt.Retention.Own}},
	} {
		if c.got != c.want {
			return fmt.Errorf("%w: there are %d %s, there must be %d", ErrDamaged, c.got.count, c.what, c.want.count)
		}
	}
	return nil
}

// ProveUsed compares a run's used ids with the count and the sum in its head.
func ProveUsed(r *Run, ids *HashSet[grammar.IDHash]) error {
	var sum Fingerprint
	for h := range ids.All() {
		sum.Xor(Fingerprint(h))
	}
	if uint64(ids.Len()) != r.Used || sum != r.UsedXor {
		return fmt.Errorf("%w: run %s used %d ids, %d are stored", ErrDamaged, r.SID, r.Used, ids.Len())
	}
	return nil
}

// ProveProducers compares a log's producers with the count in its head.
func ProveProducers(l *LogHead, all map[event.ProducerID]*Producer) error {
	if uint64(len(all)) != l.Producers {
		return fmt.Errorf("%w: log %s remembers %d producers, %d are stored", ErrDamaged, l.SID, l.Producers, len(all))
	}
	return nil
}
