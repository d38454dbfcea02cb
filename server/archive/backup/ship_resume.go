package backup

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/runlog/runlog/raftlog/applied"
	"github.com/runlog/runlog/server/archive/bucket"
)

// ErrOtherHistory means that the backup in the bucket has entries that this cluster does not have. The cluster was
// started from old copies of its disks, or this node is no longer the leader.
var ErrOtherHistory = errors.New("the backup in the bucket has entries that this cluster does not have")

// Resume finds the end of the backup, and sets it as the point where [Shipper.Run] continues. It writes nothing to the bucket.
// It fails with [ErrOtherHistory] if the backup does not fit this node's log.
func (s *Shipper) Resume(ctx context.Context) error {
	appliedIndex, _ := s.cfg.State.StateHash()
	bases, err := listBases(ctx, s.cfg.Store)
	if err != nil {
		return err
	}
	newestLog, err := lastLog(ctx, s.cfg.Store, appliedIndex)
	if err != nil {
		return err
	}
	// The backup ends with the newest base (a copy of the state), or with a log object (a range of Raft entries) that reaches
	// further. end is the index of that last entry, or 0 if the backup is empty.
	var term uint64 // of the entry at end. 0: not known
	end := newestLog.last
	if n := len(bases); n > 0 && bases[n-1].index >= end {
		info, infoErr := baseInfo(ctx, s.cfg.Store, bases[n-1])
		end, term, err = bases[n-1].index, info.Term, infoErr
	} else if end > 0 {
		term, err = lastTerm(ctx, s.cfg.Store, newestLog)
	}
	if err == nil {
		err = s.checkHistory(end, term)
	}
	if err != nil {
		return err
	}
	// Without a base, nothing can be restored. The first base will include all applied entries, so they need no log objects.
	if len(bases) == 0 {
		end = appliedIndex
	} else {
		s.progress.recordEarlierEnd(end) // earlier leaders have backed up the entries up to end
	}
	s.cfg.Log.Keep(end + 1) // the Raft log should not drop the entries that are shipped next
	s.progress.continueAfter(end)
	return nil
}

// lastLog returns the log object that reaches furthest, among those that begin near index. It returns the zero value
// if there is none.
//
// A backup can have more than 40,000 log objects. Listing them takes seconds, and no entry would be shipped in this time.
// So lastLog lists the keys that have all but the last two digits of index, then all but four, and so on. For the index 123456,
// it looks for objects that begin at 1234xx, then at 12xxxx, and then at any index below a million.
func lastLog(ctx context.Context, store bucket.Store, index uint64) (logName, error) {
	digits := fmt.Sprintf("%0*d", indexDigits, index)
	for rest := index; rest > 0; rest /= 100 {
		digits = digits[:len(digits)-2]
		logs, err := listLogs(ctx, store, logFolder+digits)
		if err != nil {
			return logName{}, err
		}
		if len(logs) > 0 {
			return slices.MaxFunc(logs, func(a, b logName) int { return cmp.Compare(a.last, b.last) }), nil
		}
	}
	return logName{}, nil
}

// lastTerm returns the term of a log object's last entry, or 0 if the object is missing or its header is damaged.
func lastTerm(ctx context.Context, store bucket.Store, name logName) (uint64, error) {
	b, err := bucket.Read(ctx, store, name.key(), 0, int64(logHeaderBytes))
	if err != nil && !absent(err) {
		return 0, err
	}
	if h, err := readLogHeader(bytes.NewReader(b)); err == nil {
		return h.term, nil
	}
	return 0, nil
}

// checkHistory compares the last entry of the backup with this node's log. If two Raft logs have an entry with the same
// index and term, they are equal up to there.
func (s *Shipper) checkHistory(end, term uint64) error {
	if index, _ := s.cfg.State.StateHash(); end > index {
		return fmt.Errorf("%w: it ends at index %d, and the cluster is at index %d", ErrOtherHistory, end, index)
	}
	if term == 0 {
		return nil
	}
	localTerm := uint64(0)
	err := s.cfg.Log.Read(end, end, func(e applied.Entry) error { localTerm = e.Term; return nil })
	switch {
	case errors.Is(err, applied.ErrTrimmed): // it cannot be compared
		return nil
	case err == nil && localTerm != term:
		return fmt.Errorf("%w: its entry %d is of term %d", ErrOtherHistory, end, term)
	}
	return err
}
