package backup

import (
	"context"
	"errors"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/stored"
	"github.com/runlog/runlog/server/archive/bucket"
)

// A bucket can lose objects that it has acknowledged: a directory is unmounted, an older copy replaces the folder, or another
// program deletes objects. The backup consists of bases (copies of the state) and log objects (ranges of Raft entries), and the
// [Shipper] that writes them notices a loss in two ways. With each new log object, it reads one byte of the previous object
// (ship_log.go), so it learns at once if the end of the backup is lost. A survey, which is in this file, lists the whole backup
// and finds all other losses.

// Check lists the backup, and corrects the status if objects are missing or have another size. [Shipper.Run] then writes a
// new base. Check returns the number of listed objects. It does nothing while a base is written or the backup is pruned,
// because both end with a listing.
func (s *Shipper) Check(ctx context.Context) (objects int, err error) {
	if !s.basesLock.tryAcquire() {
		return 0, nil
	}
	defer s.basesLock.release()
	l, err := s.survey(ctx)
	return len(l.sizes), err
}

// surveyResult is the result of a survey: a listing, and how far a restore from it gets.
type surveyResult struct {
	listing
	// next and losses are copied from the [progress] when the listing begins: the first entry that was not shipped yet, and
	// how often the last object was missing.
	next   uint64
	losses int
	// reach is the last entry that a restore includes, and end the object that has it. reach is 0 without a usable base.
	reach uint64
	end   object
	// baseAt is the log time of the newest base, or 0 if that is not usable.
	baseAt event.Time
}

// survey lists the whole backup and updates the progress. The caller holds basesLock.
func (s *Shipper) survey(ctx context.Context) (listing, error) {
	result := s.progress.beginSurvey()
	var err error
	if result.listing, err = list(ctx, s.cfg.Store); err != nil {
		return result.listing, err
	}
	if n := len(result.bases); n > 0 {
		if err := s.findReach(ctx, &result, result.bases[n-1]); err != nil {
			return result.listing, err
		}
	}
	// An unmounted directory also gives an empty listing. So believe the listing only if the store still shows the cluster's folder.
	if err := s.cfg.CheckFolder(ctx); err != nil {
		return result.listing, err
	}
	// Compare the status before and after the survey, so that a gap is logged only once.
	_, alreadyLost := errors.AsType[lostEntries](s.Status().Err)
	s.progress.recordSurvey(result)
	if lost, found := errors.AsType[lostEntries](s.Status().Err); found && !alreadyLost {
		s.cfg.Logger.Error("the continuous backup has a gap", "error", lost)
	}
	return result.listing, nil
}

// findReach sets reach, end and baseAt of result: how far a restore from the newest base gets. It leaves them zero if that
// base cannot be used.
func (s *Shipper) findReach(ctx context.Context, result *surveyResult, newest baseName) error {
	base := result.object(newest.key(), newest.index)
	if s.progress.changed(base) {
		// The base no longer has the size with which it was written or first listed.
		return nil
	}
	// Read the header of each base only once, because the request for it can make the server send much more of the base.
	// s.readBase is the base whose header was read last. A LogTime of 0 means that the base is missing or damaged.
	if base != s.readBase {
		info, err := baseInfo(ctx, s.cfg.Store, newest)
		if err != nil || info.LogTime == 0 {
			return err
		}
		s.readBase, s.readBaseAt = base, event.Time(info.LogTime)
	}
	// A log object counts as lost if it has no entries after its header, or if its size has changed.
	intact := listing{logs: slices.DeleteFunc(slices.Clone(result.logs), func(l logName) bool {
		o := result.object(l.key(), l.last)
		return o.size <= int64(logHeaderBytes) || s.progress.changed(o)
	})}
	result.baseAt, result.reach, result.end = s.readBaseAt, intact.reach(newest.index), base
	for _, l := range intact.logs {
		if l.last == result.reach && l.last > newest.index {
			result.end = result.object(l.key(), l.last)
		}
	}
	return nil
}

// object is a base or a log object in the bucket.
type object struct {
	key  string // empty: there is none
	size int64
	last uint64 // the last entry that it includes
}

func (l listing) object(key string, last uint64) object { return object{key, l.sizes[key], last} }

// baseInfo reads the header of a base. It returns the zero value if the base is missing or its header is damaged.
func baseInfo(ctx context.Context, store bucket.Store, name baseName) (stored.BackupInfo, error) {
	var info stored.BackupInfo
	r, err := store.Get(ctx, name.key(), 0, bucket.ToEnd)
	if err == nil {
		defer r.Close()
		info, err = stored.ReadBackupInfo(r)
	}
	if absent(err) || errors.Is(err, stored.ErrDamaged) || err == nil && info.Index != name.index {
		return stored.BackupInfo{}, nil
	}
	return info, err
}

// absent reports whether the store works, but does not have the requested bytes.
func absent(err error) bool {
	return errors.Is(err, bucket.ErrNotFound) || errors.Is(err, bucket.ErrTooShort)
}
