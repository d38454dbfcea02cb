package request

import (
	"github.com/tidwall/gjson"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/interrupts"
	"github.com/runlog/runlog/event/scan"
)

// Times in the API are milliseconds since 1970. By mistake, programs send a delay, seconds since 1970, or a date such as
// 20990131. As times, all of these are long past: a wait would be over at once, and a filter would select everything or
// nothing. These bounds recognise such mistakes:
//
//   - A time in a JSON body is rejected if it is between longAgo and earliestTime (json_object.go).
//   - A time in a filter is rejected if it is at least leastDuration, and below mostSeconds (filter.go).
//   - The error says "looks like seconds" if the number is at least leastSeconds, and below mostSeconds.
const (
	longAgo       = 1    // programs send 0 and 1 on purpose, to mean "long ago"
	leastDuration = 6e4  // one minute. In a filter, each smaller number can mean "from the beginning"
	leastSeconds  = 1e9  // as seconds, a time in 2001
	mostSeconds   = 1e10 // as seconds, a time in 2286
	earliestTime  = 5e11 // as milliseconds, a time in 1985. It is larger than a date with hours and minutes, such as 209901311400
)

// misreadReason says why a number is not taken as a time.
func misreadReason(n int64) string {
	if n >= leastSeconds && n < mostSeconds {
		return "looks like seconds; it must be in milliseconds since 1970"
	}
	return "looks like a duration or a date; it must be a time in milliseconds since 1970"
}

// checkExpiries rejects an interrupt that should expire, but never would, because its expiresAt is misspelled or is no valid time.
// index is that of the RUN_FINISHED in its request.
func checkExpiries(finished []byte, index int) error {
	interrupts := scan.Elements(interrupts.InterruptsOf(finished))
	for q, ok := interrupts.Next(); ok; q, ok = interrupts.Next() {
		if reason := expiryFault(gjson.ParseBytes(q)); reason != "" {
			return &event.InvalidEvent{Index: index, Reason: reason}
		}
	}
	return nil
}

// expiryFault says what is wrong with the expiry of an interrupt, or returns "".
func expiryFault(interrupt gjson.Result) (reason string) {
	const field = "expiresAt"
	has := interrupt.Get(field).Exists()
	interrupt.ForEach(func(name, value gjson.Result) bool {
		switch {
		case value.Type == gjson.Null, value.Raw == `""`:
		case name.Str == field && !interrupts.IsMoment(value.Str):
			reason = "the expiresAt of an interrupt must be a time in ISO 8601, such as 2030-01-31T14:00:00Z"
		// expiresAt is missing, but another field has almost that name: with other case or separators, a typo, or another ending.
		case !has && (Misspelled(name.Str, field) || resembles(name.Str, value, field)):
			reason = "an interrupt has no field " + name.Str + "; the field is called " + field
		}
		return reason == ""
	})
	return reason
}
