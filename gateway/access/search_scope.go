package access

import (
	"context"
	"errors"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/reads"
)

// Allows returns [Caller.Run] for runs whose threads are known.
func Allows(c *Caller) reads.Allows {
	return func(verb event.Verb, id event.RunID, thread event.ThreadID) bool {
		return c == nil || c.all(func(p permission) bool { return p.run(verb, id) || p.inThread(verb, thread) })
	}
}

// Readable returns the runs that the caller may read, for a search. If the search is limited to a thread that the
// caller may read, these are all runs of that thread, as in a list.
func (c *Caller) Readable(ctx context.Context, thread event.ThreadID) (reads.Readable, error) {
	// The checks Thread and Run return nil if they allow the access.
	if thread != "" && c.Thread(event.MayRead, thread) == nil {
		return reads.Readable{Threads: []event.ThreadID{thread}}, nil
	}
	var may reads.Readable
	if prefixes, err := c.Prefixes(event.MayRead); err == nil { // otherwise only threads and runs are granted
		slices.Sort(prefixes)
		may.Prefixes = slices.Compact(prefixes)
	}
	if c == nil {
		// A nil caller is not restricted. Prefixes has then returned the empty prefix, which covers all runs.
		return may, nil
	}
	// Add the threads and runs that a grant names. The grants come from the ticket, its key and the key's creator, and all of
	// these must agree. So each object is checked again. A run that is forbidden, missing or deleted is left out.
	for _, g := range slices.Concat(c.permissions...) {
		switch {
		case g.Thread != "" && !slices.Contains(may.Threads, g.Thread) && c.Thread(event.MayRead, g.Thread) == nil:
			may.Threads = append(may.Threads, g.Thread)
		case g.Run != "" && !slices.Contains(may.Runs, g.Run):
			switch err := c.Run(ctx, event.MayRead, g.Run); {
			case err == nil:
				may.Runs = append(may.Runs, g.Run)
			case !Hidden(err) && !errors.Is(err, event.ErrRunDeleted):
				return reads.Readable{}, err
			}
		}
	}
	return may, nil
}
