package access

import "github.com/runlog/runlog/event"

// A credential can be limited to ids with certain prefixes. This file limits lists to what such a caller may see.

// ListRuns returns what the caller may see in lists of runs and of their changes. A run is visible if a granted prefix covers its
// own id, or that of its thread. commonPrefix is the longest text with which all granted prefixes begin: "acme:" for "acme:a" and
// "acme:b". If the caller may read nothing, the result is an error.
func ListRuns(c *Caller) (commonPrefix string, visible func(event.RunID, event.ThreadID) bool, err error) {
	commonPrefix, covers, err := c.List("")
	return commonPrefix, func(run event.RunID, thread event.ThreadID) bool {
		return covers(string(run)) || covers(string(thread))
	}, err
}

// Filtered reads a page of a list and leaves out what the caller may not see. It reads on until the page is full. If
// visible is nil, the caller may see nothing.
func Filtered[T any](limit int, cursor string, visible func(*T) bool, read func(limit int, cursor string) ([]T, string, error)) (page []T, next string, err error) {
	if visible == nil {
		return nil, "", nil
	}
	for next = cursor; ; {
		var more []T
		if more, next, err = read(limit-len(page), next); err != nil {
			return nil, "", err
		}
		for i := range more {
			if visible(&more[i]) {
				page = append(page, more[i])
			}
		}
		if next == "" || len(page) == limit {
			return page, next, nil
		}
	}
}
