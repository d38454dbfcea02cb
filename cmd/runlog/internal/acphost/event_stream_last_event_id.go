package acphost

import (
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/runlog/runlog/event"
)

// cursors record how far a client has read each of its sessions. They are the id of each event in the client's
// stream. So any host can continue the stream.
type cursors map[event.ThreadID]event.ThreadCursor

var errCursors = errors.New("not a list of <session>@<run>.<offset>")

// parseCursors reads what [cursors.String] has written. The empty string means that the client has read
// nothing.
func parseCursors(text string) (cursors, error) {
	all := cursors{}
	if text == "" {
		return all, nil
	}
	for part := range strings.SplitSeq(text, ",") {
		session, position, ok := strings.Cut(part, "@")
		at, err := event.ParseThreadCursor(position)
		if !ok || err != nil || event.CheckID("", session) != nil {
			return nil, errCursors
		}
		if _, twice := all[event.ThreadID(session)]; twice {
			return nil, errCursors
		}
		all[event.ThreadID(session)] = at
	}
	return all, nil
}

// String returns <session>@<run>.<offset> for each session, separated by commas and sorted by session id.
func (c cursors) String() string {
	var b strings.Builder
	for _, session := range slices.Sorted(maps.Keys(c)) {
		if b.Len() > 0 {
			b.WriteByte(',')
		}
		b.WriteString(string(session) + "@" + c[session].String())
	}
	return b.String()
}
