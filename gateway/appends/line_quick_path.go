package appends

import (
	"bytes"
	"slices"

	"github.com/tidwall/gjson"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
	"github.com/runlog/runlog/gateway/request"
)

// This file reads the usual line in one pass, without a map, and checks and copies its events only once. It reports no errors:
// it leaves each wrong or unusual line to [API.parseGenerally]. A fuzz test compares the two.

// The positions of the fields in lineFields.
const (
	idAt = iota
	runIDAt
	eventsAt
	runEpochAt
	expectedOffsetAt
	producerIDAt
	producerEpochAt
	producerSeqAt
	fieldCount
)

// parseQuickly returns the line, or nil if it must take the general path.
func (api *API) parseQuickly(raw rawLine, number int) *line {
	values, ok := splitFields(raw.bytes)
	if !ok || values[idAt] != nil && !isPlainID(values[idAt]) || !scan.IsArray(values[eventsAt]) {
		return nil
	}
	var r valueReader
	l := &line{size: len(raw.bytes)}
	if v := values[idAt]; v != nil {
		l.idField = slices.Concat([]byte(`"id":`), v)
	} else {
		l.idField = numberField(number)
	}
	l.Run = event.RunID(r.id(values[runIDAt]))
	if v := values[runEpochAt]; v != nil {
		l.Epoch = new(event.Epoch(r.natural(v)))
	}
	if v := values[expectedOffsetAt]; v != nil {
		l.Expect = new(event.Offset(r.natural(v)))
	}
	if id, epoch, seq := values[producerIDAt], values[producerEpochAt], values[producerSeqAt]; id != nil || epoch != nil || seq != nil {
		l.Producer = &event.Producer{ID: event.ProducerID(r.id(id)), Epoch: r.natural(epoch), Seq: r.natural(seq)}
	}
	events := values[eventsAt]
	if raw.free == nil { // the bytes are in the reader's buffer, which the next read overwrites
		events = bytes.Clone(events)
	}
	if r.failed || api.parseEvents(&l.Batch, events) != nil {
		return nil
	}
	return l
}

// splitFields returns the unchecked values of an object, in the order of lineFields. It returns false if a name is unknown, escaped or
// repeated, or if anything between the values is no JSON.
func splitFields(text []byte) (values [fieldCount][]byte, ok bool) {
	i := scan.SkipSpace(text, 0)
	// skip moves i behind the byte c and the white space after it.
	skip := func(c byte) bool {
		if i >= len(text) || text[i] != c {
			return false
		}
		i = scan.SkipSpace(text, i+1)
		return true
	}
	for more := skip('{'); more; more = skip(',') {
		if i >= len(text) || text[i] != '"' {
			return values, false
		}
		name, _, closed := bytes.Cut(text[i+1:], []byte(`"`))
		field := slices.IndexFunc(lineFields, func(known string) bool { return known == string(name) })
		if !closed || field < 0 || values[field] != nil {
			return values, false
		}
		if i = scan.SkipSpace(text, i+len(name)+2); !skip(':') {
			return values, false
		}
		end := scan.ValueEnd(text, i)
		if end <= i {
			return values, false
		}
		values[field], i = text[i:end], scan.SkipSpace(text, end)
	}
	return values, skip('}') && i == len(text)
}

// isPlainID reports whether the id of a line is a whole number or a string, which its response can repeat.
func isPlainID(value []byte) bool {
	var r valueReader
	if scan.IsString(value) {
		r.id(value)
	} else {
		r.natural(value)
	}
	return !r.failed && len(value) <= maxNameBytes
}

// valueReader converts values, and remembers whether one of them was wrong or missing.
type valueReader struct{ failed bool }

func (r *valueReader) natural(value []byte) uint64 {
	n, ok := request.ParseNumber(string(value))
	r.failed = r.failed || !ok || len(value) > 1 && value[0] == '0' // JSON allows no leading zero
	return n
}

func (r *valueReader) id(value []byte) string {
	if !scan.IsString(value) || !gjson.ValidBytes(value) {
		r.failed = true
		return ""
	}
	v := gjson.Parse(string(value))
	r.failed = r.failed || event.HalfSurrogate(v.Raw) || event.CheckID("id", v.Str) != nil
	return v.Str
}
