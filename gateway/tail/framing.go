package tail

import (
	"strconv"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/gateway/response"
	"github.com/runlog/runlog/internal/sse"
)

// framer writes a record in the form that the reader requested.
type framer struct {
	form   string // its name
	append func(dst []byte, r *event.Record) []byte
	end    string // the text after the event
}

// The forms of a stream of events. An envelope is a JSON object that wraps an event with its offset, epoch and time.
var (
	frameSSE      = framer{"sse", appendSSE, sse.End}
	frameNDJSON   = framer{"ndjson", appendNDJSON, "\n"}
	frameEnvelope = framer{"envelope", appendEnvelopeLine, "}\n"}

	frameSSEEnvelope = framer{"sse envelope", appendSSEEnvelope, "}" + sse.End}
)

// around returns the text before and after a record's event, for an event that is too large to copy. It encodes the record
// with an empty event, and splits the result where the event would be.
func (f framer) around(r event.Record) (head, end []byte) {
	r.Raw = nil
	frame := f.append(nil, &r)
	cut := len(frame) - len(f.end)
	return frame[:cut], frame[cut:]
}

// LargeName returns the key under which the readers of a large event share one copy of it: see [flow.Live.Share].
func LargeName(run event.RunID, at event.Offset) string { return at.String() + " " + string(run) }

// appendSSE appends the raw event as a server-sent event, with its offset as id.
func appendSSE(dst []byte, r *event.Record) []byte {
	return sse.AppendJSON(sse.AppendNumberID(dst, uint64(r.Offset)), r.Raw)
}

// appendSSEEnvelope appends the envelope as a server-sent event. sse.Flatten replaces the line breaks in the JSON with spaces.
func appendSSEEnvelope(dst []byte, r *event.Record) []byte {
	dst = sse.BeginJSON(sse.AppendNumberID(dst, uint64(r.Offset)))
	at := len(dst)
	dst = AppendEnvelope(dst, r)
	sse.Flatten(dst[at:])
	return append(dst, sse.End...)
}

// appendNDJSON appends the raw event as a line.
func appendNDJSON(dst []byte, r *event.Record) []byte {
	at := len(dst)
	dst = append(dst, r.Raw...)
	sse.Flatten(dst[at:])
	return append(dst, '\n')
}

// appendEnvelopeLine appends the envelope as a line.
func appendEnvelopeLine(dst []byte, r *event.Record) []byte {
	at := len(dst)
	dst = AppendEnvelope(dst, r)
	sse.Flatten(dst[at:])
	return append(dst, '\n')
}

// AppendEnvelope appends the event with its offset, epoch and time. The event keeps its original bytes.
func AppendEnvelope(dst []byte, r *event.Record) []byte {
	return append(append(beginEnvelope(dst, r), r.Raw...), '}')
}

// beginEnvelope appends the part of an envelope before its event.
func beginEnvelope(dst []byte, r *event.Record) []byte {
	dst = append(dst, `{"offset":`...)
	dst = response.AppendOffset(dst, r.Offset)
	dst = append(dst, `,"epoch":`...)
	dst = strconv.AppendUint(dst, uint64(r.Epoch), 10)
	dst = append(dst, `,"time":`...)
	dst = strconv.AppendInt(dst, int64(r.Time), 10)
	return append(dst, `,"event":`...)
}
