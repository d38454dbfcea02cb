package continuation

import (
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/interrupts"
	"github.com/runlog/runlog/event/scan"
)

// A step can raise an interrupt with an expiry time, which is stored in the step's record:
//
//	{"step": …, "notes": [{"interrupt": {"expiresAt": …}}]}
//
// A retry replays that record instead of running the step again. If the time has passed meanwhile, the retry would raise an interrupt
// that nobody can resume. So this file renews the expiry.

// withRenewedExpiry returns the content of a step record for a retry. Each interrupt that has expired between writtenAt, the record's
// time, and retriedAt gets its original duration again, counted from retriedAt.
func withRenewedExpiry(content []byte, writtenAt, retriedAt event.Time) []byte {
	// rewritten calls a function for each field of an object, and gives the field the value that it returns. renew is that
	// function for a note: it changes only the field "interrupt".
	renew := func(name string, interrupt []byte) []byte {
		expiresAt := interrupts.TermsOf(interrupt).ExpiresAt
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
			if scan.IsObject(scan.Field(note, "interrupt")) {
				note = rewritten(note, renew)
			}
			out = append(appendComma(out), note...)
		}
		return append(out, ']')
	})
}
