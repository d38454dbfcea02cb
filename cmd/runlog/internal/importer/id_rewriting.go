package importer

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"unicode"

	"github.com/runlog/runlog/client/eventfile"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
	"github.com/runlog/runlog/internal/rawjson"
)

// An imported run can get another id than the recorded one: with a prefix, or because that id is invalid or taken. This file
// chooses valid ids, and writes them into the events without changing any other byte. It also renames fields of a run's decisions
// on interrupts, if the cluster does not accept these decisions.

// MaxPrefixBytes is the limit for the prefix of ids.
const MaxPrefixBytes = 128

// suffixBytes is the room for the suffix that a run id gets if it is taken.
const suffixBytes = len("-12345678-123")

// usableID puts the prefix before a recorded id. If the result is not a valid id or leaves no room for a suffix, it
// returns a similar one that is valid.
func usableID(prefix, recorded string) string {
	const room = event.MaxIDBytes - suffixBytes
	id := prefix + recorded
	if len(id) <= room && event.CheckID("id", id) == nil {
		return id
	}
	sum := sha256.Sum256([]byte(id))
	id = strings.Map(func(r rune) rune {
		if unicode.IsControl(r) {
			return '_'
		}
		return r
	}, id)
	// A hash of the original id keeps two ids apart that differ only in what was replaced or cut off.
	return fmt.Sprintf("%s-%x", strings.ToValidUTF8(id[:min(len(id), room-len("-12345678"))], ""), sum[:4])
}

// field returns the JSON value of an object's field, or nil.
func field(object []byte, want string) (value []byte) {
	fields := scan.Fields(object)
	for name, v, ok := fields.Next(); ok; name, v, ok = fields.Next() {
		if string(scan.Text(name)) == want {
			value = v
		}
	}
	return value
}

// recordedID returns an id of an event. Some producers use the names of Python, such as run_id, or write numbers.
func recordedID(e eventfile.Entry, name, pythonName string) string {
	return cmp.Or(idText(field(e.Raw, name)), idText(field(e.Raw, pythonName)))
}

func idText(value []byte) string {
	if scan.IsString(value) {
		return string(scan.Text(value[1 : len(value)-1]))
	}
	var n json.Number
	_ = json.Unmarshal(value, &n) // other values are no id
	return n.String()
}

// ids are the ids of a run in the cluster.
type ids struct {
	run, parent event.RunID
	thread      event.ThreadID
}

// writeInto returns an event, or the input in it, with these ids instead of the recorded ones. All other bytes stay.
func (newIDs ids) writeInto(object []byte) []byte {
	var out []byte
	from := 0
	fields := scan.Fields(object)
	for name, v, ok := fields.Next(); ok; name, v, ok = fields.Next() {
		var id string
		value := v
		switch string(scan.Text(name)) {
		case "runId", "run_id":
			id = string(newIDs.run)
		case "threadId", "thread_id":
			id = string(newIDs.thread)
		case "parentRunId", "parent_run_id":
			id = string(newIDs.parent)
		case "input":
			value = newIDs.writeInto(v)
		}
		if old := idText(v); id != "" && old != "" && old != id {
			value, _ = rawjson.Marshal(id) // a string can always be encoded
		}
		// v is a slice of object. Copy the bytes up to it, and then the old or the new value.
		at := scan.Offset(object, v)
		out, from = append(append(out, object[from:at]...), value...), at+len(v)
	}
	return append(out, object[from:]...)
}

// eventsAs returns the events of a recording for a run with these ids.
func (r *recording) eventsAs(newIDs ids) []event.Event {
	events := make([]event.Event, len(r.events))
	for i, e := range r.events {
		events[i] = e.Event
		if e.Header.Type == event.TypeRunStarted || isEnd(e) {
			events[i].Raw = newIDs.writeInto(e.Raw)
		}
	}
	return events
}

// withoutDecisions returns an event in which input.resume has the name input.recordedResume. The cluster then does not
// take it for decisions on interrupts.
func withoutDecisions(raw []byte) []byte {
	fields := scan.Fields(field(raw, "input"))
	for name, _, ok := fields.Next(); ok; name, _, ok = fields.Next() {
		if string(scan.Text(name)) == "resume" {
			at := scan.Offset(raw, name)
			return slices.Concat(raw[:at], []byte("recordedResume"), raw[at+len(name):])
		}
	}
	return raw
}

// withoutInterruptedRuns returns an event whose decisions no longer name the interrupted run, because the import can have given
// that run another id. A decision names it in the field [event.AskedByKey]. The field is renamed, so that the cluster ignores it.
func withoutInterruptedRuns(raw []byte) []byte {
	resume := field(field(raw, "input"), "resume")
	if resume == nil {
		return raw
	}
	at := scan.Offset(raw, resume)
	renamed := bytes.ReplaceAll(resume, []byte(`"`+event.AskedByKey+`"`), []byte(`"runlog.recordedAskedBy"`))
	return slices.Concat(raw[:at], renamed, raw[at+len(resume):])
}
