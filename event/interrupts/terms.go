package interrupts

import (
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
)

// An interrupt can set conditions for its decision: an expiry time, a permission, and the form of the payload. This file reads
// these conditions from RUN_FINISHED, and checks the decisions in the RUN_STARTED of the resuming run.
//
// "Bare or wrapped" means that an event can also be inside the JSON record of a stream: see [event.Wrap].

// Terms are the conditions of an interrupt: until when, by whom and how it can be resumed.
type Terms struct {
	ExpiresAt       event.Time // 0: never
	NeedsWrite      bool       // only a credential with the permission write can resume it; see [event.NeedsKey]
	ExpectsApproval bool       // the decision's payload needs the boolean field approved; see [event.ExpectsKey]
}

// Expired reports whether the time for a decision is over.
func (t Terms) Expired(now event.Time) bool { return t.ExpiresAt != 0 && now >= t.ExpiresAt }

// TermsOf reads the terms of one interrupt. Apply stores the result, so the rules must not change.
func TermsOf(interrupt []byte) Terms {
	metadata := scan.Field(interrupt, "metadata")
	has := func(key string) bool { // any value counts, so that a misspelled one does not lift the condition
		value := scan.Field(metadata, key)
		return value != nil && !scan.IsNull(value)
	}
	return Terms{ExpiresAt: parseISOTime(scan.TextField(interrupt, "expiresAt")), NeedsWrite: has(event.NeedsKey), ExpectsApproval: has(event.ExpectsKey)}
}

// InterruptsOf returns the JSON array with the interrupts of a RUN_FINISHED, bare or wrapped, or nil.
func InterruptsOf(raw []byte) []byte {
	return scan.Field(scan.Field(bareOf(raw), "outcome"), "interrupts")
}

// RaisedInterrupt returns the JSON of the last interrupt with an id in a RUN_FINISHED, bare or wrapped, or nil.
func RaisedInterrupt(raw []byte, id string) (interrupt []byte) {
	list := scan.Elements(InterruptsOf(raw))
	for v, ok := list.Next(); ok; v, ok = list.Next() {
		if scan.TextField(v, "id") == id {
			interrupt = v
		}
	}
	return interrupt
}

// TermsOfInterrupts returns the terms of the interrupts in a RUN_FINISHED, bare or wrapped, by their ids. If several interrupts have
// one id, NeedsWrite and ExpectsApproval are set if any of them sets them, and the last one gives the expiry time.
func TermsOfInterrupts(raw []byte) map[string]Terms {
	terms := make(map[string]Terms)
	list := scan.Elements(InterruptsOf(raw))
	for v, ok := list.Next(); ok; v, ok = list.Next() {
		id, t := scan.TextField(v, "id"), TermsOf(v)
		t.NeedsWrite = t.NeedsWrite || terms[id].NeedsWrite
		t.ExpectsApproval = t.ExpectsApproval || terms[id].ExpectsApproval
		terms[id] = t
	}
	return terms
}

// DecisionHasPayload reports whether a RUN_STARTED, bare or wrapped, has a payload in its decision on an interrupt.
func DecisionHasPayload(raw []byte, id string) bool { return payloadFor(raw, id) != nil }

// DecisionIsClear reports whether the decision on an interrupt clearly approves or denies: every JSON parser finds the same
// boolean field approved in its payload.
func DecisionIsClear(started *event.Event, id string) bool {
	payload := payloadFor(started.Raw, id)
	approved := string(scan.Field(payload, "approved"))
	return (approved == "true" || approved == "false") && isUnambiguousField(payload, "approved") && HasPlainDecisions(started)
}

// payloadFor returns the first payload for an interrupt that is not null, or nil.
func payloadFor(raw []byte, id string) []byte {
	list := scan.Elements(scan.Field(scan.Field(bareOf(raw), "input"), "resume"))
	for v, ok := list.Next(); ok; v, ok = list.Next() {
		if payload := scan.Field(v, "payload"); scan.TextField(v, "interruptId") == id && payload != nil && !scan.IsNull(payload) {
			return payload
		}
	}
	return nil
}

// HasPlainDecisions reports whether every JSON parser finds the same decisions in an event, and whether the cluster checks
// all of them. Parsers differ in which of two equal names they keep, and some ignore the case of names.
func HasPlainDecisions(e *event.Event) bool {
	raw := bareOf(e.Raw)
	input := scan.Field(raw, "input")
	resume := scan.Field(input, "resume")
	if !isUnambiguousField(raw, "input") || !isUnambiguousField(input, "resume") {
		return false
	}
	if resume == nil || scan.IsNull(resume) {
		return true
	}
	if !scan.IsArray(resume) || e.Header.Type != event.TypeRunStarted {
		return false // the cluster would not check these decisions
	}
	list, count := scan.Elements(resume), 0
	for decision, ok := list.Next(); ok; decision, ok = list.Next() {
		count++
		if count > event.MaxInterrupts || !isPlainDecision(decision) {
			return false
		}
	}
	return true
}

// isPlainDecision reports whether an entry of "resume" has a valid id and status, and no ambiguous field.
func isPlainDecision(decision []byte) bool {
	id, status := scan.TextField(decision, "interruptId"), event.InterruptStatus(scan.TextField(decision, "status"))
	hasValidID := id != "" && len(id) <= event.MaxHeaderID
	hasValidStatus := status == event.InterruptResolved || status == event.InterruptCancelled
	return hasValidID && hasValidStatus &&
		isUnambiguousField(decision, "interruptId") && isUnambiguousField(decision, "status") && isUnambiguousField(decision, "payload")
}

// isUnambiguousField reports whether an object has a field at most once, and no other spelling of its name.
func isUnambiguousField(object []byte, want string) bool {
	seen, fields := false, scan.Fields(object)
	for raw, _, ok := fields.Next(); ok; raw, _, ok = fields.Next() {
		if name := string(scan.Text(raw)); strings.EqualFold(name, want) {
			if seen || name != want {
				return false
			}
			seen = true
		}
	}
	return true
}

// bareOf returns the event inside a record (see [event.Wrap]), or raw itself if it is no record.
func bareOf(raw []byte) []byte {
	if _, bare, ok := event.Unwrap(raw); ok {
		return bare
	}
	return raw
}

// isoTime matches the forms of ISO 8601 that programs write. What time.Parse accepts differs between versions of Go.
//
// Its groups are: 1 year, 2 month, 3 day, 4 hour, 5 minute, 6 second, 7 fraction, and for the zone 8 sign, 9 hours, 10 minutes.
var isoTime = regexp.MustCompile(`^(\d{4})-?(\d\d)-?(\d\d)(?:[Tt ](\d\d):?(\d\d)(?::?(\d\d)(?:[.,](\d{1,3})\d*)?)? ?(?:[Zz]|UTC|([+-])(\d\d)(?::?(\d\d))?)?)?$`)

// IsMoment reports whether a text is a valid time, which [TermsOf] reads correctly. A day that does not exist is not valid.
func IsMoment(text string) bool {
	m := isoTime.FindStringSubmatch(text)
	if m == nil {
		return false
	}
	_, err := time.Parse(time.DateOnly, m[1]+"-"+m[2]+"-"+m[3])
	// Each part has two digits or is empty, so the texts compare like numbers. ISO 8601 allows hour 24 and a leap second.
	return err == nil && m[4] <= "24" && m[5] <= "59" && m[6] <= "60" && m[9] <= "23" && m[10] <= "59"
}

// parseISOTime returns 0 for a text that is no time. A time without a zone is in UTC.
func parseISOTime(text string) event.Time {
	m := isoTime.FindStringSubmatch(text)
	if m == nil {
		return 0
	}
	// Pad the fraction to milliseconds: ".5" is 500.
	m[7] = (m[7] + "000")[:3]
	part := func(i int) int { n, _ := strconv.Atoi(m[i]); return n } // an absent part is 0
	zoneMinutes := part(9)*60 + part(10)
	if m[8] == "-" {
		zoneMinutes = -zoneMinutes
	}
	at := time.Date(part(1), time.Month(part(2)), part(3), part(4), part(5)-zoneMinutes, part(6), 0, time.UTC)
	// 0 means "no time", so a time up to the start of 1970 becomes 1, which has expired too.
	return event.Time(max(1, at.UnixMilli()+int64(part(7))))
}
