package projection

import (
	"slices"
	"strconv"

	"github.com/runlog/runlog/event/reads"
	"github.com/runlog/runlog/projection/internal/chat"
)

// PageQuery selects whole turns of a history. A turn is a message of the user and all messages up to the next one. So a page
// never separates a call from its result.
type PageQuery struct {
	// Turns is the number of newest turns, at least 1.
	Turns int
	// Before asks for older turns. It is the Next of a page that the caller has, and the result ends where that page begins.
	Before string
	// From reads a page again. It is the Next of a page that the caller has, and the result begins where that page begins. Turns
	// then counts only if the history has lost the turn that From names.
	From string
}

// Page is a part of a history.
type Page struct {
	HistoryList
	// Omitted counts the older messages.
	Omitted int
	// Next is the cursor for them, or "". It names the turn before the page, so no edit within the page changes it.
	Next string
}

// Page returns a part of the list. The error is [reads.ErrBadCursor] if the list lacks the turn that q.Before names.
func (l HistoryList) Page(q PageQuery) (Page, error) {
	starts, cursors := l.turns()
	// The page has the turns from first up to, but not including, end. A cursor names the turn before a page, so it is one less than
	// the first turn of that page. Index returns -1 for a cursor that is empty or unknown, which gives 0 here.
	end := len(cursors)
	if q.Before != "" {
		if end = slices.Index(cursors, q.Before) + 1; end == 0 {
			return Page{}, reads.ErrBadCursor
		}
	}
	first := slices.Index(cursors[:end], q.From) + 1
	if first == 0 {
		first = end - q.Turns
	}
	// The oldest page also has the messages before the first user message, and no cursor.
	if first <= 0 {
		return Page{HistoryList: HistoryList{l.messages[:starts[end]]}}, nil
	}
	// Omitted is the index of the page's first message, and Next is the cursor of the turn before it.
	return Page{HistoryList{l.messages[starts[first]:starts[end]]}, starts[first], cursors[first-1]}, nil
}

// turns returns the start index and the cursor of each turn. starts has one more element, which is the end of the list. A cursor
// is a hash of the user's message, because retention changes indexes and ids.
func (l HistoryList) turns() (starts []int, cursors []string) {
	copies := map[uint64]uint64{} // how often each hash has occurred, so that equal messages get different cursors
	for i, m := range l.messages {
		if m.Role == chat.RoleUser {
			hash := l.Hash(i)
			starts, cursors = append(starts, i), append(cursors, strconv.FormatUint(hash+copies[hash], 36))
			copies[hash]++
		}
	}
	return append(starts, len(l.messages)), cursors
}

// AppendAll appends the messages as one JSON array.
func (l HistoryList) AppendAll(dst []byte) []byte { return chat.AppendMessages(dst, l.messages) }
