package earlier

import (
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
)

// withRenewedExpiry returns the content of a step record for a retry that began at retriedAt. The step can have raised an interrupt
// that has expired since writtenAt. That interrupt gets the same time again, counted from the retry. Otherwise nobody could resume
// it, because the step does not run again.
func withRenewedExpiry(content []byte, writtenAt, retriedAt event.Time) []byte {
	renew := func(name string, interrupt []byte) []byte {
		expiresAt := event.TermsOf(interrupt).ExpiresAt
		if name != "interrupt" || expiresAt <= writtenAt || expiresAt > retriedAt {
			return interrupt
		}
		return rewritten(interrupt, func(name string, value []byte) []byte {
			if name != "expiresAt" {
				return value
			}
			return quote(time.UnixMilli(int64(retriedAt + expiresAt - writtenAt)).UTC().Format("2006-01-02T15:04:05.000Z"))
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
