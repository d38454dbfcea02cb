package backup

import (
	"context"
	"os"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/raftlog/datadir"
)

// Summary helps an operator to choose among the clusters of an archive.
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

// findLastWrite reads the log objects backwards. The time of the last entry would mislead: a copy that nobody uses still
// elects leaders, copies packs and ends runs.
func (s *Summary) findLastWrite(ctx context.Context, objects downloads, l listing) error {
	decoder := newLogDecoder()
	defer decoder.close()
	unread := l.end() // no write is known after this index
	s.OrEarlier = true
	logs := l.logs[max(0, len(l.logs)-maxSearched):]
	fetched := len(logs) // the objects from here on
	for i, o := range slices.Backward(logs) {
		if slices.ContainsFunc(l.bases, func(b baseName) bool { return o.last < b.index && b.index <= unread }) {
			break // only that base has the writes after this object
		}
		if i < fetched { // first one object, because that is usually enough, and then twice as many each time
			fetched = max(0, i-(len(logs)-fetched))
			if err := objects.fetch(ctx, keysOf(logs[fetched:i+1])); err != nil {
				return err
			}
		}
		first, write, err := timesOf(decoder, objects, o)
		switch {
		case err != nil:
			s.Damaged = true
		case write > 0:
			s.LastWrite, s.OrEarlier = write, false
			return nil
		case first > 0:
			s.LastWrite = first
			fallthrough
		default:
			unread = min(unread, o.first-1)
		}
	}
	if o := s.Origin; o != nil && o.LogTime > 0 && unread <= o.UnusedUntil {
		s.LastWrite = event.Time(o.LogTime) // all writes are those of the old cluster
		return nil
	}
	return s.limitByBase(ctx, objects, l.bases, unread)
}

// limitByBase lowers LastWrite to the time of the first base that includes the entries up to unread. If no other time is known,
// it takes that of the newest base.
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
	err = eachDecoded(decoder, objects, o, func(_ uint64, e event.Entry) {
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
func isWrite(c event.Command) bool {
	switch c := c.(type) {
	case *event.Conditional:
		return isWrite(c.Command)
	case event.DeleteRun:
		return c != event.DeleteRun{} // nodes write the empty command when they erase their files
	case *event.Append, *event.CompressedAppend, event.CreateRun, event.PatchRun, event.CancelRun, event.CancelWithQuestions, event.PatchThread, event.DeleteThread,
		*event.CreateStream, *event.AppendStream, event.DeleteStream, *event.OpenRunStream, *event.AppendRunStream:
		return true
	}
	return false
}
