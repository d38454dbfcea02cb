package backup

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/raftlog/applied"
)

// A point-in-time restore is given a time, but a replay needs a Raft index. This file finds that index. It begins at a base (a
// copy of the state), and reads the log objects (ranges of Raft entries) after it.

// searchedAtOnce is how many log objects the search for a time downloads together.
const searchedAtOnce = 64

// indexAt returns the last index whose log time is not after t. If objects are lost before an entry with a later time, it
// returns a [*LossError], because these objects can have writes that belong to the result.
//
// A binary search is not possible, because an entry can have a lower time than the entry before it. The log time at an index is
// the highest time of all entries up to there. So indexAt reads the entries in order, and stops at the first one after t.
//
// listed has the names of the backup's bases and log objects, and objects downloads them.
func indexAt(ctx context.Context, objects downloads, listed listing, t event.Time) (uint64, error) {
	index, err := baseAt(ctx, objects, listed, t)
	if err != nil {
		return 0, err
	}
	decoder := newLogDecoder()
	defer decoder.close()
	var damage error // the error of the last object that was read. Objects can overlap, so the next one may make up for it
	logs := slices.DeleteFunc(slices.Clone(listed.logs), func(o logName) bool { return o.last <= index })
	for i, o := range logs {
		if o.first > index+1 {
			// No object has the entry after index: the backup has a gap.
			break
		}
		if i%searchedAtOnce == 0 {
			if err := objects.fetch(ctx, keysOf(logs[i:min(i+searchedAtOnce, len(logs))])); err != nil {
				return 0, err
			}
		}
		if o.last <= index {
			// An overlapping object has had all these entries.
			continue
		}
		later := false
		damage = eachDecoded(decoder, objects, o, func(at uint64, e command.Entry) {
			later = later || e.Time > t
			if !later {
				index = max(index, at)
			}
		})
		if later {
			return index, nil
		}
	}
	// No entry after t was found. That is right if the backup ends before t. Otherwise a gap or damage has stopped the search.
	if index == listed.end() {
		return index, nil
	}
	if damage == nil {
		damage = &gapError{index + 1}
	}
	return 0, &LossError{LastGood: index, End: index + 1, Cause: damage}
}

// baseAt returns the index of the newest base whose log time is not after t.
func baseAt(ctx context.Context, objects downloads, listed listing, t event.Time) (uint64, error) {
	var oldest event.Time
	for _, base := range slices.Backward(listed.bases) {
		info, err := baseInfo(ctx, objects.store, base)
		if err != nil {
			return 0, err
		}
		if info.Index == 0 { // the base is missing or damaged
			continue
		}
		if event.Time(info.LogTime) <= t {
			return base.index, nil
		}
		oldest = event.Time(info.LogTime)
	}
	if oldest == 0 {
		return 0, &LossError{Cause: fmt.Errorf("%s/%s has no base with a valid header", objects.store, baseFolder)}
	}
	return 0, fmt.Errorf("the backup begins at %s, after %s", formatTime(oldest), formatTime(t))
}

func formatTime(t event.Time) string { return time.UnixMilli(int64(t)).UTC().Format(time.RFC3339Nano) }

func keysOf(logs []logName) []string {
	keys := make([]string, len(logs))
	for i, o := range logs {
		keys[i] = o.key()
	}
	return keys
}

// eachDecoded checks a log object that was fetched, and calls f with its entries. An entry that changed the members has
// neither a time nor commands.
func eachDecoded(decoder *logDecoder, objects downloads, o logName, f func(index uint64, e command.Entry)) error {
	if err := checkLogObject(objects, o); err != nil {
		return err
	}
	file, err := objects.open(o.key())
	if err != nil {
		return err
	}
	defer file.Close()
	_, err = decoder.entries(file, func(stored applied.Entry) (err error) {
		var e command.Entry
		if len(stored.Data) > 0 {
			if e, err = command.DecodeEntry(stored.Data); err != nil {
				return fmt.Errorf("entry %d of %s, which a newer version of runlog may have written: %w", stored.Index, o.key(), err)
			}
		}
		f(stored.Index, e)
		return nil
	})
	return err
}
