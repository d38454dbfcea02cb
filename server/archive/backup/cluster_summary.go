package backup

import (
	"context"
	"os"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/raftlog/datadir"
)

// Summary helps an operator to choose among the clusters of an archive, for example between an original and a restored copy.
// The backup of a cluster consists of bases, which are copies of the state, and log objects, which are ranges of Raft entries.
type Summary struct {
	// LastWrite is the log time at which a client last wrote or deleted data. 0: not known. If OrEarlier is set, the log
	// objects have no such write, and LastWrite is only the latest possible time.
	LastWrite event.Time
	OrEarlier bool
	// End is the highest index in any object. Reach is the index to which the log leads from the newest base, without a gap.
	End, Reach uint64
	// Damaged says that one of the log objects that were read is missing or damaged. LastWrite can then be too early.
	Damaged bool
	// Origin is nil if the cluster was not restored, or if its folder does not say so.
	Origin *datadir.Origin
}

// maxSearched limits how many log objects [Summarize] reads.
const maxSearched = 1000

// Summarize lists the backup of a cluster and reads its newest log objects.
func Summarize(ctx context.Context, src Source) (s Summary, err error) {
	// objects downloads the backup's objects from the bucket into a local directory.
	objects, err := src.downloads()
	if err != nil {
		return s, err
	}
	defer os.RemoveAll(objects.dir)
	l, err := list(ctx, objects.store)
	if err != nil {
		return s, err
	}
	if s.End = l.end(); len(l.bases) > 0 {
		s.Reach = l.reach(l.bases[len(l.bases)-1].index)
	}
	if s.Origin, err = readOrigin(ctx, objects.store, src.Cluster); err != nil {
		return s, err
	}
	err = s.findLastWrite(ctx, objects, l)
	return s, err
}

// findLastWrite sets LastWrite, OrEarlier and Damaged. It reads the log objects from the newest to the oldest, until one has a
// client's write. The time of the last entry would mislead: a copy that nobody uses still elects leaders, copies packs and
// ends runs. If no write is found, LastWrite gets the earliest time that is known to be after all writes.
func (s *Summary) findLastWrite(ctx context.Context, objects downloads, l listing) error {
	decoder := newLogDecoder()
	defer decoder.close()
	// The search goes back from the end of the log. It has found no write after the index unread, and has not examined the rest.
	unread := l.end()
	s.OrEarlier = true
	logs := l.logs[max(0, len(l.logs)-maxSearched):]
	fetched := len(logs) // logs[fetched:] are downloaded
	// The log object o has the entries from the index o.first to o.last.
	for i, o := range slices.Backward(logs) {
		// The log objects can have a gap that only a base covers, as after an outage of the bucket. Clients may have written in
		// the gap, so a write in an older object need not be the last one. The search ends here.
		if slices.ContainsFunc(l.bases, func(b baseName) bool { return o.last < b.index && b.index <= unread }) {
			break
		}
		// o is not downloaded yet. Fetch it together with as many older objects as were fetched so far. So the downloads have
		// 1, 2, 4, … objects, because the first one is usually enough.
		if i < fetched {
			fetched = max(0, i-(len(logs)-fetched))
			if err := objects.fetch(ctx, keysOf(logs[fetched:i+1])); err != nil {
				return err
			}
		}
		firstEntryAt, lastWriteAt, err := timesOf(decoder, objects, o)
		switch {
		case err != nil:
			s.Damaged = true
		case lastWriteAt > 0:
			s.LastWrite, s.OrEarlier = lastWriteAt, false
			return nil
		case firstEntryAt > 0:
			// The object has no write. So the last write is not later than the object's first entry.
			s.LastWrite = firstEntryAt
			fallthrough
		default:
			// The object is examined, and has no write. This includes one with only changes of the members, which have no time.
			unread = min(unread, o.first-1)
		}
	}
	// A restored cluster that no client has used. Its origin says that nobody wrote up to the index UnusedUntil, and the search
	// has found no write after that. So the last write is not later than the restored state, whose time is origin.LogTime.
	if origin := s.Origin; origin != nil && origin.LogTime > 0 && unread <= origin.UnusedUntil {
		s.LastWrite = event.Time(origin.LogTime)
		return nil
	}
	return s.limitByBase(ctx, objects, l.bases, unread)
}

// limitByBase lowers LastWrite to the time of the oldest base that includes all entries up to the index unread. The last write
// is among these entries, so it is not later than that base. If there is no such base and LastWrite is still unknown, the time of
// the newest base is used.
func (s *Summary) limitByBase(ctx context.Context, objects downloads, bases []baseName, unread uint64) error {
	if len(bases) == 0 {
		return nil
	}
	i := slices.IndexFunc(bases, func(b baseName) bool { return b.index >= unread })
	if i < 0 && s.LastWrite > 0 {
		return nil
	} else if i < 0 {
		i = len(bases) - 1
	}
	info, err := baseInfo(ctx, objects.store, bases[i])
	if at := event.Time(info.LogTime); at > 0 && (s.LastWrite == 0 || at < s.LastWrite) {
		s.LastWrite = at
	}
	return err
}

// timesOf returns the times of the first entry and of the last write in a log object that was fetched. 0: there is none.
func timesOf(decoder *logDecoder, objects downloads, o logName) (first, write event.Time, err error) {
	err = eachDecoded(decoder, objects, o, func(_ uint64, e command.Entry) {
		if first == 0 {
			first = e.Time
		}
		if slices.ContainsFunc(e.Commands, isWrite) {
			write = e.Time
		}
	})
	return first, write, err
}

// isWrite reports whether a command is a client's change of runs, threads or streams.
func isWrite(c command.Command) bool {
	switch c := c.(type) {
	case *command.Conditional:
		return isWrite(c.Command)
	case command.DeleteRun:
		return c != command.DeleteRun{} // nodes write the empty command when they erase their files
	case *command.Append, *command.CompressedAppend, command.CreateRun, command.PatchRun, command.CancelRun, command.CancelWithInterrupts, command.PatchThread, command.DeleteThread,
		*command.CreateStream, *command.AppendStream, command.DeleteStream, *command.OpenRunStream, *command.AppendRunStream:
		return true
	}
	return false
}
