package read

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm/badgerdb"
	"github.com/runlog/runlog/fsm/stored"
)

// Streams returns at most limit plain streams, which are the streams that are not runs, sorted by name. Their names begin with
// prefix, come after the name after, and are accepted by visible. The list includes deleted streams that forks still read.
func (rd *StreamReader) Streams(ctx context.Context, prefix string, after event.StreamName, limit int, visible func(name string) bool) (page []command.Stream, err error) {
	// Some names belong to streams that are deleted or expired. So further names are fetched until the page is full.
	for len(page) < limit {
		names, err := rd.names(ctx, prefix, after, limit-len(page), visible)
		if len(names) == 0 || err != nil {
			return page, rd.state.StopIfDamaged(err)
		}
		for _, name := range names {
			err := rd.state.Lookup(func() error {
				s, err := rd.state.FindStream(name)
				// A stream that is Gone is deleted, but forks still read it, so it is listed. One whose time is over is not.
				if now := rd.state.ClocksNow(); err == nil && (s.Gone || !s.Overdue(now)) {
					page = append(page, s.View(now))
				}
				return err
			})
			if err != nil && !errors.Is(err, event.ErrStreamNotFound) {
				return nil, rd.state.StopIfDamaged(err)
			}
		}
		after = names[len(names)-1]
	}
	return page, nil
}

// names returns the next names for [StreamReader.Streams], from memory and from Badger. Their streams can be deleted.
func (rd *StreamReader) names(ctx context.Context, prefix string, after event.StreamName, limit int, visible func(string) bool) (names []event.StreamName, err error) {
	add := func(name event.StreamName) {
		if name > after && strings.HasPrefix(string(name), prefix) && visible(string(name)) {
			names = append(names, name)
		}
	}
	var view *stored.View
	err = rd.state.Locked(func() error {
		view = rd.state.View()
		// The overlays have the changes that are not flushed to Badger yet.
		for _, o := range rd.state.Overlays() {
			for name := range o.StreamNames {
				add(name)
			}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	defer view.Close()
	// The names from memory are in no order, and can all come late. So Badger must give up to limit names of its own.
	first, enough := event.StreamName(prefix), len(names)+limit
	err = badgerdb.ScanFrom(view.Txn, stored.StreamNameKey(first), stored.StreamNameKey(max(first, after)), func(key, _ []byte) (bool, error) {
		add(event.StreamName(key[1:])) // the first byte is the kind of the key
		return len(names) < enough, ctx.Err()
	})
	slices.Sort(names)
	names = slices.Compact(names)
	return names[:min(len(names), limit)], err
}
