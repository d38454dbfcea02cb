package tail

import (
	"bytes"
	"strconv"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
	"github.com/runlog/runlog/gateway/response"
)

// appendRow appends the first step record as [offset,epoch,time,content], and returns the records that are left. That has half the
// bytes of an envelope, and reading the records is a large part of a replay.
//
// With joined, the row of an outcome also stands for the begin directly before it. It then ends with the ms between them.
func appendRow(b []byte, records []event.Record, joined bool) ([]byte, []event.Record) {
	first, content := &records[0], memberOf(records[0].Raw, "event")
	if joined && len(records) > 1 && records[1].Epoch == first.Epoch {
		if name := plainBegin(content); name != nil {
			if next := memberOf(records[1].Raw, "event"); bytes.Equal(name, memberOf(next, "step")) {
				records, content = records[1:], next
			}
		}
	}
	r := &records[0]
	b = response.AppendOffset(append(b, '['), r.Offset)
	b = strconv.AppendUint(append(b, ','), uint64(r.Epoch), 10)
	b = strconv.AppendInt(append(b, ','), int64(r.Time), 10)
	if b = append(append(b, ','), content...); r != first {
		b = strconv.AppendInt(append(b, ','), int64(r.Time-first.Time), 10)
	}
	return append(b, ']'), records[1:]
}

// plainBegin returns the name in a begin as JSON, if the record says nothing else that matters after the step's outcome.
func plainBegin(content []byte) (name []byte) {
	if content[0] != '{' {
		return nil
	}
	members := scan.Members(content)
	for member, value, ok := members.Next(); ok; member, value, ok = members.Next() {
		switch member := string(scan.Text(member)); {
		case member == "begin" && value[0] == '"':
			name = value
		case member != "until" && member != "clock":
			return nil
		}
	}
	return name
}

var null = []byte("null")

// memberOf returns the last member of a JSON value with this name, or null.
func memberOf(object []byte, name string) []byte {
	found := null
	if !bytes.HasPrefix(bytes.TrimSpace(object), []byte("{")) {
		return found
	}
	members := scan.Members(object)
	for member, value, ok := members.Next(); ok; member, value, ok = members.Next() {
		if string(scan.Text(member)) == name {
			found = value
		}
	}
	return found
}
