package tail

import (
	"bytes"
	"strconv"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
	"github.com/runlog/runlog/gateway/response"
)

// appendRow appends the first step record as a row, [offset,epoch,time,content], and returns the records that are left. A row
// has half the bytes of the usual object with named fields. That matters, because reading the records is a large part of a replay.
//
// A step can have two records: its begin and its outcome. If the parameter joined is true, a begin and the outcome directly
// after it share one row. That is the row of the outcome, with a fifth element: the milliseconds between the two.
// For example, {"begin":"a#1"} and {"step":"a#1","value":7} become [5,1,1700000000040,{"step":"a#1","value":7},40].
func appendRow(b []byte, records []event.Record, joined bool) ([]byte, []event.Record) {
	first, content := &records[0], fieldOf(records[0].Raw, "event")
	if joined && len(records) > 1 && records[1].Epoch == first.Epoch {
		if name := plainBegin(content); name != nil {
			if next := fieldOf(records[1].Raw, "event"); bytes.Equal(name, fieldOf(next, "step")) {
				records, content = records[1:], next
			}
		}
	}
	r := &records[0]
	b = response.AppendOffset(append(b, '['), r.Offset)
	b = strconv.AppendUint(append(b, ','), uint64(r.Epoch), 10)
	b = strconv.AppendInt(append(b, ','), int64(r.Time), 10)
	b = append(append(b, ','), content...)
	if r != first { // the row has a begin and its outcome
		b = strconv.AppendInt(append(b, ','), int64(r.Time-first.Time), 10)
	}
	return append(b, ']'), records[1:]
}

// plainBegin returns the step's name as JSON if content is a begin record that can be left out once the step has its outcome.
// Otherwise it returns nil. Beside "begin", such a record has at most "until" and "clock", which only say when a wait ends.
func plainBegin(content []byte) (name []byte) {
	if content[0] != '{' {
		return nil
	}
	fields := scan.Fields(content)
	for field, value, ok := fields.Next(); ok; field, value, ok = fields.Next() {
		switch field := string(scan.Text(field)); {
		case field == "begin" && value[0] == '"':
			name = value
		case field != "until" && field != "clock":
			return nil
		}
	}
	return name
}

var null = []byte("null")

// fieldOf returns the last field of a JSON value with this name, or null.
func fieldOf(object []byte, name string) []byte {
	found := null
	if !bytes.HasPrefix(bytes.TrimSpace(object), []byte("{")) {
		return found
	}
	fields := scan.Fields(object)
	for field, value, ok := fields.Next(); ok; field, value, ok = fields.Next() {
		if string(scan.Text(field)) == name {
			found = value
		}
	}
	return found
}
