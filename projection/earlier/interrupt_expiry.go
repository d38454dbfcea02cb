package earlier

import (
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
)

// withTimeAgain returns the content of a record that was written at askedAt, for a retry that began at retriedAt. If the step has
// asked a question that has expired since, the question gets the same time again. Otherwise nobody could answer it, because the
// step does not run again.
func withTimeAgain(content []byte, askedAt, retriedAt event.Time) []byte {
	renew := func(name string, interrupt []byte) []byte {
		expiresAt := event.TermsOf(interrupt).ExpiresAt
		if name != "interrupt" || expiresAt <= askedAt || expiresAt > retriedAt {
			return interrupt
		}
		return rewritten(interrupt, func(name string, value []byte) []byte {
			if name != "expiresAt" {
				return value
			}
			return quote(time.UnixMilli(int64(retriedAt + expiresAt - askedAt)).UTC().Format("2006-01-02T15:04:05.000Z"))
		})
	}
	return rewritten(content, func(name string, value []byte) []byte {
		if name != "notes" {
			return value
		}
		out, notes := []byte("["), scan.Elements(value)
		for note, ok := notes.Next(); ok; note, ok = notes.Next() {
			if scan.IsObject(scan.Member(note, "interrupt")) {
				note = rewritten(note, renew)
			}
			out = append(appendComma(out), note...)
		}
		return append(out, ']')
	})
}
