package stored

import (
	"errors"
	"fmt"

	"github.com/dgraph-io/badger/v4"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/event/encoding"
	"github.com/runlog/runlog/fsm/badgerdb"
)

// Resident is the part of the state that is always completely in memory. This file loads it when the store is opened.
type Resident struct {
	Meta     Meta      // the last applied entry, the clocks, and counts of the stored keys
	Names    NameIndex // proves that a run id or a thread is not stored
	OpenRuns OpenRuns
	Locks    map[event.LockName]*Lock

	// A plain stream is a log of the Durable Streams protocol that is no run. A fork is a stream that continues another log.
	StreamNames NameSet             // of all plain streams
	Sources     map[StreamID]uint64 // how many forks read each log
	Expiries    Expiries            // the plain streams that expire
	Subs        Subscriptions
	Schedules   Schedules
	Roster      *command.Roster // the cluster's members and its level
	Agents      *command.Agents // the settings of agents, such as pauses
	Archive     *Archive
	AccessKeys  map[event.KeyID]*command.Key
}

// LoadResident reads the resident part and verifies it against the counts stored with it. Call it once for a store.
func (s *Store) LoadResident() (Resident, error) {
	res, err := s.loadWithoutNames()
	if err != nil {
		return res, err
	}
	// The store keeps the pages of the name index, which can be in a temporary file.
	empty := newNameIndex(s.Dir(), defaultNameLimits)
	s.names = empty.pages
	err = s.View(func(txn *badger.Txn) (err error) { res.Names, err = empty.loaded(txn, &res.Meta); return err })
	return res, err
}

// loadWithoutNames is LoadResident without the [NameIndex], which can need a temporary file. So it writes no file.
func (s *Store) loadWithoutNames() (Resident, error) {
	res := Resident{OpenRuns: newOpenRuns(), Locks: make(map[event.LockName]*Lock),
		StreamNames: newNameSet(), Sources: make(map[StreamID]uint64), Roster: new(command.Roster), Agents: new(command.Agents), Archive: NewArchive(), AccessKeys: make(map[event.KeyID]*command.Key)}
	err := s.View(func(txn *badger.Txn) error {
		// This also checks that no recent flush is missing.
		if err := s.loadFlushes(txn); err != nil {
			return err
		}
		item, err := txn.Get(MetaKey)
		if errors.Is(err, badger.ErrKeyNotFound) {
			return requireEmpty(txn)
		}
		if err != nil {
			return fmt.Errorf("read meta: %w", err)
		}
		if err := item.Value(func(sealed []byte) (err error) { res.Meta, err = decodeMeta(sealed); return err }); err != nil {
			return err
		}
		if err := res.loadLocks(txn); err != nil {
			return err
		}
		if err := res.loadStreams(txn); err != nil {
			return err
		}
		if err := res.loadSubscriptions(txn); err != nil {
			return err
		}
		if err := res.loadRoster(txn); err != nil {
			return err
		}
		if err := res.loadAgents(txn); err != nil {
			return err
		}
		if err := res.loadSchedules(txn); err != nil {
			return err
		}
		if res.Archive, err = getArchive(txn); err != nil {
			return err
		}
		if err := res.loadAccessKeys(txn); err != nil {
			return err
		}
		return res.loadOpenRuns(txn)
	})
	return res, err
}

// requireEmpty rejects a store that has keys but no meta: every flush writes meta. Only the checkpoints of readers
// can come before the first flush. They are right again when Raft has replayed the log.
func requireEmpty(txn *badger.Txn) error {
	opt := badger.DefaultIteratorOptions
	opt.PrefetchValues = false
	it := txn.NewIterator(opt)
	defer it.Close()
	for it.Rewind(); it.Valid(); it.Next() {
		if kind := it.Item().Key()[0]; kind != KeyCheckpoint && kind != KeyThreadFold {
			return fmt.Errorf("%w: the applied index is missing", ErrDamaged)
		}
	}
	return nil
}

// loadOpenRuns reads the runs under [KeyOpenRun]. That list also has the ended children with a pending interrupt, because a
// cancel or a timeout must still reach them.
func (res *Resident) loadOpenRuns(txn *badger.Txn) error {
	opt := badger.DefaultIteratorOptions
	opt.Prefix, opt.PrefetchValues = []byte{KeyOpenRun}, false
	it := txn.NewIterator(opt)
	defer it.Close()
	for it.Rewind(); it.Valid(); it.Next() {
		value, err := badgerdb.Get(txn, LogKey(KeyHead, LogOfKey(it.Item().Key())))
		if err != nil {
			return err
		}
		if IsDeleted(value) {
			continue // Badger can bring a removed key back
		}
		h, err := DecodeHead(value)
		if err != nil {
			return err
		}
		if r := (&Run{Head: h}); !r.Ended() {
			res.OpenRuns.Add(r)
		} else if r.Interrupted() {
			res.OpenRuns.ChangeInterrupted(r)
		}
	}
	// t.At.Time is the thread's last activity, so far only by its open runs. The end of another of its runs can be later, and
	// only the thread's head records that.
	for _, t := range res.OpenRuns.ByThread {
		head, err := GetThread(txn, t.At.Thread)
		if err != nil {
			return err
		}
		t.At.Time = max(t.At.Time, head.Activity)
	}
	res.OpenRuns.sort()
	return nil
}

func (res *Resident) loadLocks(txn *badger.Txn) error {
	return badgerdb.Scan(txn, []byte{keyLock}, func(key, value []byte) error {
		l, err := decodeLock(value)
		if err == nil && !l.free() {
			res.Locks[event.LockName(key[1:])] = l
		}
		return err
	})
}

// loadStreams reads what is resident of plain streams: their names' fingerprints, how many forks
// read a log, and which streams end by themselves.
func (res *Resident) loadStreams(txn *badger.Txn) error {
	err := badgerdb.Scan(txn, []byte{keyStreamName}, func(key, value []byte) error {
		n, err := DecodeName(value)
		if err == nil && !n.Deleted {
			res.StreamNames.Add(FingerprintOf(event.StreamName(key[1:])))
		}
		return err
	})
	if err != nil {
		return err
	}
	// Compare the number and the checksum of the loaded names with those that the last flush has stored.
	if p := res.StreamNames.Proof(); p != res.Meta.Streams {
		return fmt.Errorf("%w: %d stream names are stored, there must be %d", ErrDamaged, p.count, res.Meta.Streams.count)
	}
	err = badgerdb.Scan(txn, []byte{KeySource}, func(key, value []byte) error {
		d := Decoder{encoding.Read(value)}
		if n := d.Uvarint(); n > 0 {
			res.Sources[LogOfKey(key)] = n
		}
		return d.done("count of forks")
	})
	if err != nil {
		return err
	}
	return badgerdb.Scan(txn, []byte{KeyExpiring}, func(key, _ []byte) error {
		value, err := badgerdb.Get(txn, LogKey(KeyStream, LogOfKey(key)))
		if err != nil || IsDeleted(value) {
			return err
		}
		s, err := DecodeStream(value)
		if err == nil {
			res.Expiries.Add(s)
		}
		return err
	})
}

// loadSubscriptions reads what is resident of subscriptions: all of it.
func (res *Resident) loadSubscriptions(txn *badger.Txn) error {
	bySid := make(map[StreamID]*Subscription)
	err := badgerdb.Scan(txn, []byte{KeySubscription}, func(key, value []byte) error {
		switch {
		// The key without an id has the cluster's signing keys.
		case len(key) == 1:
			k := &command.SigningKeys{}
			d := Decoder{encoding.Read(value)}
			copy(k.Seed[:], d.Take(32))
			copy(k.Token[:], d.Take(32))
			res.Subs.Keys = k
			return d.done("signing keys")
		// The value Forgotten marks a deleted subscription.
		case string(value) == string(Forgotten):
			return nil
		}
		s, err := decodeSubscription(command.SubscriptionID(key[1:]), value)
		if err == nil {
			res.Subs.List = append(res.Subs.List, s)
			bySid[s.SID] = s
		}
		return err
	})
	if err != nil {
		return err
	}
	// Then read the links, which say what each subscription has acknowledged of a stream. The key has the subscription's stream id,
	// and then the stream's name. The links of deleted subscriptions are skipped.
	return badgerdb.Scan(txn, []byte{keySubscribed}, func(key, value []byte) error {
		s := bySid[LogOfKey(key)]
		if s == nil || string(value) == string(Forgotten) {
			return nil
		}
		name := event.StreamName(key[17:]) // after the key's kind (1 byte) and the stream id (16 bytes)
		l, err := decodeLink(value)
		if err == nil {
			l.Tail, err = res.linkedTail(txn, s, name)
		}
		s.Links[name] = l
		return err
	})
}

// linkedTail returns the tail of a stream that a subscription watches. It is 0 if the stream does not exist for the subscription.
func (res *Resident) linkedTail(txn *badger.Txn, sub *Subscription, name event.StreamName) (event.Offset, error) {
	if !res.StreamNames.Has(FingerprintOf(name)) {
		return 0, nil
	}
	value, err := badgerdb.Get(txn, StreamNameKey(name))
	if err != nil {
		return 0, err
	}
	n, err := DecodeName(value)
	if err != nil {
		return 0, err
	}
	if value, err = badgerdb.Get(txn, LogKey(KeyStream, n.SID)); err != nil {
		return 0, err
	}
	s, err := DecodeStream(value)
	if err != nil || s.Gone {
		return 0, err
	}
	// A stream that had already expired when the subscription named it does not exist for the subscription. A "late link" key
	// records this case.
	if s.Expires() {
		if _, late, err := badgerdb.LookUp(txn, LateLinkKey(sub.SID, n.SID)); late || err != nil {
			return 0, err
		}
	}
	return s.Tail, nil
}

// loadRoster reads the roster. It does not exist until it is first changed.
func (res *Resident) loadRoster(txn *badger.Txn) error {
	value, found, err := badgerdb.LookUp(txn, rosterKey)
	if found {
		res.Roster, err = decodeRoster(value)
	}
	return err
}
