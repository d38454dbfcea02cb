package export

import (
	"bytes"
	"encoding/json"
	"strconv"

	"github.com/runlog/runlog/event/scan"
)

// To save space, the record of a model's reply need not repeat the texts that its step has also emitted as events. It has a
// reference instead of each such text, and this file resolves these. For example, {"runlog.textAt":[0,"delta"]} stands for the field
// "delta" of the first of the events.

// The limits of [Reply.WithTexts]. Without them, a small record could repeat a large text very often.
const (
	maxReferences  = 1024
	maxSharedBytes = 64 << 20
	maxPathLength  = 16
)

// WithTexts returns the reply with the texts of its events instead of the references to them. It reports whether the events
// have all of these texts.
func (a Reply) WithTexts(events []json.RawMessage) (Reply, bool) {
	if a.Emitted == 0 {
		return a, true
	}
	eventList, rest := array(events...), a.value
	var fragments [][]byte
	for references, size := 0, 0; references <= maxReferences && size <= maxSharedBytes; references++ {
		start := bytes.Index(rest, []byte(`{"runlog.textAt":`)) // inside a string, the quotes would be escaped
		if start < 0 {
			return a.withPieces(bytes.Join(append(fragments, rest), nil)), true
		}
		end := scan.ValueEnd(rest, start)
		shared := valueAt(eventList, field(rest[start:end], "runlog.textAt"))
		if !scan.IsString(shared) {
			break
		}
		fragments = append(fragments, rest[:start], shared)
		rest = rest[end:]
		size += len(shared)
	}
	return a, false
}

// valueAt follows a JSON array of field names and indexes. It returns nil if there is no such value.
func valueAt(value, path []byte) []byte {
	keys := scan.Elements(path)
	for range maxPathLength {
		key, more := keys.Next()
		if !more {
			return value
		}
		if index, err := strconv.Atoi(string(key)); err == nil {
			value = element(value, index)
		} else {
			value = field(value, text(key))
		}
	}
	return nil
}

func element(list []byte, index int) []byte {
	elements := scan.Elements(list)
	for v, ok := elements.Next(); ok; v, ok = elements.Next() {
		if index == 0 {
			return v
		}
		index--
	}
	return nil
}
