package event

import (
	"fmt"
	"slices"
	"strconv"
	"unicode/utf8"

	"github.com/tidwall/gjson"

	"github.com/runlog/runlog/event/scan"
)

// A run that is written through Durable Streams can contain records instead of bare events. A record has the format of
// TanStack AI's durable delivery, {"v":1,"seq":n,"chunk":{…}}, and its chunk is one AG-UI event. The log keeps the
// records byte for byte. Code that needs the event takes this part of the record.
//
// In this file, "record" always means such an envelope, and not a [Record] of the log.

// MaxRecordSeq is the largest number of a record, because JavaScript cannot represent larger integers exactly.
const MaxRecordSeq = 1<<53 - 1

// WrapBytes is the maximum number of bytes that [Wrap] adds to an event.
const WrapBytes = 48

// Wrap appends a record with the event and the sequence number seq. Its form must stay stable, because replayed logs
// must give the same bytes.
func Wrap(dst []byte, seq uint64, event []byte) []byte {
	dst = strconv.AppendUint(append(dst, `{"v":1,"seq":`...), seq, 10)
	return append(append(append(dst, `,"chunk":`...), event...), '}')
}

// Unwrap returns a record's number and the part of raw that contains its event. If raw is not a record, ok is false.
// raw must be valid JSON.
func Unwrap(raw []byte) (seq uint64, event []byte, ok bool) {
	var version, number []byte
	fields := scan.Fields(raw)
	// seen counts the fields v, seq and chunk. A record has exactly three of them.
	for seen := 0; ; seen++ {
		name, value, more := fields.Next()
		if !more {
			if fields.Broken || seen != 3 || event == nil || event[0] != '{' || string(version) != "1" {
				return 0, nil, false
			}
			break
		}
		switch string(name) {
		case "v":
			version = value
		case "seq":
			number = value
		case "chunk":
			event = slices.Clip(value)
		default:
			seen-- // other fields do not count
		}
	}
	seq, err := strconv.ParseUint(string(number), 10, 53)
	return seq, event, err == nil
}

// rewrapped returns the record with another event in it.
func rewrapped(record, event []byte) []byte {
	s := validator{raw: record}
	chunk := findField(s.fields(byteRange{0, len(record)}, nil), "chunk")
	return slices.Concat(record[:chunk.from], event, record[chunk.to:])
}

// ParseMessages reads the JSON messages of an append to a run through Durable Streams. Either all of them are bare
// events, or all are records. seqs contains the numbers of the records, and is nil for bare events. The error is an
// *[InvalidEvent].
func ParseMessages(messages [][]byte) (events []Event, seqs []uint64, err error) {
	events = make([]Event, len(messages))
	for i, m := range messages {
		seq, chunk, isRecord := Unwrap(m)
		if i > 0 && isRecord != (seqs != nil) {
			return nil, nil, &InvalidEvent{i, "bare events and records do not mix"}
		}
		if !isRecord {
			chunk = m
		} else {
			seqs = append(seqs, seq)
		}
		switch {
		case isRecord && (!utf8.Valid(m) || !gjson.ValidBytes(m) || scan.Depth(m) > MaxDepth):
			return nil, nil, &InvalidEvent{i, "the record is not valid JSON, or nests too deep"}
		case len(m) > MaxEventBytes:
			return nil, nil, &InvalidEvent{i, fmt.Sprintf("the message has %d bytes; at most %d are allowed", len(m), MaxEventBytes)}
		}
		if events[i], err = ParseEvent(chunk); err != nil {
			return nil, nil, &InvalidEvent{i, err.Error()}
		}
		// The log stores the whole record. ParseEvent returns the same memory unless it has corrected the event. A corrected
		// event must be put into its record again.
		switch {
		case !isRecord:
		case &events[i].Raw[0] == &chunk[0]: // ParseEvent has corrected nothing
			events[i].Raw = m
		default:
			events[i].Raw = rewrapped(m, events[i].Raw)
		}
	}
	return events, seqs, nil
}
