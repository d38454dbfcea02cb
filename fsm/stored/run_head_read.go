package stored

import (
	"bytes"
	"fmt"

	"github.com/dgraph-io/badger/v4"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/grammar"
	"github.com/runlog/runlog/fsm/badgerdb"
)

// This file reads a run from Badger: its head, metadata, open spans, used ids and producers. segment_read.go reads its records.
// A span is a message, a tool call or the like that has begun and not ended. The used ids are those that the run's events have named.

// GetRun reads a run's head, open spans and metadata.
func GetRun(txn *badger.Txn, s StreamID) (*Run, error) {
	value, err := badgerdb.Get(txn, LogKey(KeyHead, s))
	if err != nil {
		return nil, err
	}
	r := &Run{}
	if r.Head, err = DecodeHead(value); err != nil {
		return nil, err
	}
	if err := GetSpans(txn, r); err != nil {
		return nil, err
	}
	if r.MetadataBytes > 0 {
		if r.Metadata, err = badgerdb.Get(txn, LogKey(KeyMetadata, s)); err != nil {
			return nil, err
		}
	}
	return r, nil
}

// HeadRun reads a run's head and metadata for a listing; nil when the run was deleted.
func HeadRun(txn *badger.Txn, s StreamID) (*Run, error) {
	value, err := badgerdb.Get(txn, LogKey(KeyHead, s))
	if err != nil {
		return nil, err
	}
	return headRun(txn, s, value)
}

// HeadRunAt is [HeadRun] for the head at which an iterator stands. This costs much less than to look up the head.
func HeadRunAt(txn *badger.Txn, item *badger.Item) (*Run, error) {
	key := item.KeyCopy(nil)
	// A sealed value is the stored form, with its checksum. Unseal checks and removes that.
	sealed, err := badgerdb.Sealed(txn, item)
	if err != nil {
		return nil, fmt.Errorf("read %q: %w", key, err)
	}
	value, err := badgerdb.Unseal(key, sealed)
	if err != nil {
		return nil, err
	}
	return headRun(txn, StreamID(key[1:]), value)
}

func headRun(txn *badger.Txn, s StreamID, value []byte) (r *Run, err error) {
	if IsDeleted(value) {
		return nil, nil
	}
	r = &Run{}
	if r.Head, err = DecodeHead(value); err != nil {
		return nil, fmt.Errorf("run %s: %w", s, err)
	}
	if r.MetadataBytes > 0 {
		r.Metadata, err = badgerdb.Get(txn, LogKey(KeyMetadata, s))
	}
	return r, err
}

// GetSpans reads the spans that are open in a run. The head has only their numbers (OpenSeqs), and each span has its own key.
func GetSpans(txn *badger.Txn, r *Run) error {
	for _, seq := range r.OpenSeqs {
		value, err := badgerdb.Get(txn, spanKey(r.SID, seq))
		if err != nil {
			return err
		}
		span, err := decodeSpan(value)
		if err != nil {
			return err
		}
		r.Open = append(r.Open, span)
	}
	// From now on Open has the spans. [Run.EncodeHead] derives the numbers from it again.
	r.OpenSeqs = nil
	return nil
}

// ScanUsed adds the ids that a run has used.
func ScanUsed(txn *badger.Txn, s StreamID, ids *HashSet[grammar.IDHash]) error {
	opt := badger.DefaultIteratorOptions
	opt.Prefix, opt.PrefetchValues = LogKey(KeyUsed, s), false
	it := txn.NewIterator(opt)
	defer it.Close()
	for it.Rewind(); it.Valid(); it.Next() {
		// The hash follows the key's kind (1 byte) and the stream id (16 bytes).
		ids.Add(grammar.IDHash(it.Item().Key()[17:]))
	}
	return nil
}

// ScanProducers adds the producers that a log stores.
func ScanProducers(txn *badger.Txn, s StreamID, all map[event.ProducerID]*Producer) error {
	return badgerdb.Scan(txn, LogKey(KeyProducer, s), func(_, value []byte) error {
		p, err := decodeProducer(bytes.Clone(value))
		if err == nil && !p.Forgotten {
			all[p.ID] = p
		}
		return err
	})
}
