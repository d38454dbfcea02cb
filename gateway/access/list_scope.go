package access

import "github.com/runlog/runlog/event"

// ListRuns is [Caller.List] for runs and their changes. A prefix covers a run by its own id, or by that of its thread.
func ListRuns(c *Caller) (longest string, shown func(event.RunID, event.ThreadID) bool, err error) {
	longest, covers, err := c.List("")
	return longest, func(run event.RunID, thread event.ThreadID) bool {
		return covers(string(run)) || covers(string(thread))
	}, err
}

// Filtered reads a page of a list and leaves out what the caller may not see. It reads on until the page is full. If
// shown is nil, the caller may see nothing.
func Filtered[T any](limit int, cursor string, shown func(*T) bool, read func(limit int, cursor string) ([]T, string, error)) (page []T, next string, err error) {
	if shown == nil {
		return nil, "", nil
	}
	for next = cursor; ; {
		var more []T
		if more, next, err = read(limit-len(page), next); err != nil {
			return nil, "", err
		}
		for i := range more {
			if shown(&more[i]) {
				page = append(page, more[i])
			}
		}
		if next == "" || len(page) == limit {
			return page, next, nil
		}
	}
}
