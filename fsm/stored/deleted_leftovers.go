package stored

import (
	"github.com/dgraph-io/badger/v4"

	"github.com/runlog/runlog/fsm/badgerdb"
)

// leftovers finds the pairs (keys with their values) that a node still has, but that are not part of the replicated state. Exports
// and digests must skip them. Of a deleted run or stream only the name is replicated. Each node removes the other keys when it has
// time. But if forks still read a deleted log, its records stay a part of the state. A fork is a stream that begins with them.
//
// A log is a run or a stream, and its head is its stored state. leftovers reads the heads alongside the keys that it checks, so
// its memory does not grow with history.
type leftovers struct {
	runs, streams, sources *badgerdb.Cursor // over the heads of runs, the heads of streams, and the counts of forks

	last            *StreamID // the log that was looked up last; the keys of a log come one after the other
	deleted, forked bool      // of that log: it is deleted; forks still read it
}

func newLeftovers(txn *badger.Txn) *leftovers {
	return &leftovers{runs: badgerdb.NewCursor(txn, KeyHead), streams: badgerdb.NewCursor(txn, KeyStream), sources: badgerdb.NewCursor(txn, KeySource)}
}

func (l *leftovers) close() {
	l.runs.Close()
	l.streams.Close()
	l.sources.Close()
}

// has reports whether a pair belongs to a deleted log, or says that a name is free or that something was removed.
func (l *leftovers) has(key, value []byte) (bool, error) {
	switch key[0] {
	// These kinds are never leftovers.
	case keyMeta, KeyName, KeyThread, keyLock, KeySubscription, keySubscribed, keyThreadHead, KeyActivity, keyInterrupt, KeyStatus, KeyParent, keyRoster, keyAgents, keySchedule, keyAccessKey, keyArchive:
		return false, nil
	// These are removed by writing an empty value.
	case KeyPointer, keyPack, keyPackRuns:
		return len(value) == 0, nil
	case KeyHead, KeyStream:
		return IsDeleted(value), nil
	case keyStreamName:
		n, err := DecodeName(value)
		return err == nil && n.Deleted, nil
	case KeySource:
		return noForks(value), nil
	}
	// All other keys belong to one log. They are leftovers if it is deleted, except for the records that forks still read.
	err := l.lookUp(LogOfKey(key))
	return l.deleted && !(l.forked && (key[0] == KeySegment || key[0] == KeyMerged)), err
}

// noForks reports whether a stored count of forks, which is a uvarint, is 0.
func noForks(count []byte) bool { return len(count) == 1 && count[0] == 0 }

// lookUp sets l.deleted and l.forked for a log.
func (l *leftovers) lookUp(sid StreamID) error {
	if l.last != nil && *l.last == sid {
		return nil
	}
	l.last, l.deleted = new(sid), false
	head, hasHead, err := l.runs.LookUp(LogKey(KeyHead, sid))
	if !hasHead && err == nil {
		head, hasHead, err = l.streams.LookUp(LogKey(KeyStream, sid))
	}
	if err != nil || hasHead && !IsDeleted(head) {
		return err
	}
	// The head is marked as deleted, or is missing. A missing head has two causes:
	//   - The state came from an export, and the log is a deleted run that forks have read. It then has a count of forks.
	//   - The log is the change feed, which has no head. It never has such a count, so it is not taken for deleted.
	count, hadForks, err := l.sources.LookUp(LogKey(KeySource, sid))
	l.deleted, l.forked = hasHead || hadForks, hadForks && !noForks(count)
	return err
}
