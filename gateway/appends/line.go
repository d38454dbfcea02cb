package appends

import (
	"bytes"
	"errors"
	"slices"
	"strconv"

	"github.com/tidwall/gjson"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
	"github.com/runlog/runlog/gateway/replica"
	"github.com/runlog/runlog/gateway/request"
	"github.com/runlog/runlog/gateway/response"
)

// line is one append of a stream.
type line struct {
	event.Append
	name []byte // of the line in its answer: its id, or its number if it has none
	size int
	free func() // returns the memory of a large line to its budget; can be nil

	freeAhead   func() // returns its bytes to API.readAhead; nil: it got none
	needsReview bool   // it has answers or snapshots that must be compared with their thread
}

// lineMembers are the members of a line. Any other member is an error, because an ignored condition such as a misspelled
// expectedOffset would let a wrong append through.
var lineMembers = []string{"id", "runId", "events", "runEpoch", "expectedOffset", "producerId", "producerEpoch", "producerSeq"}

// maxNameBytes is the length limit for the JSON of a line's id.
const maxNameBytes = 256

// parse reads the line with this number. Like the headers of a single append, the members say which append this is. If
// there is an error, the line has at least its name.
func (api *API) parse(t text, number int) (*line, error) {
	if rest, events := cutEvents(t.bytes); events != nil {
		if t.free == nil {
			events = bytes.Clone(events)
		}
		if l, _, err := parseMembers(rest, number); err == nil && api.fill(&l.Batch, events) == nil {
			l.size = len(t.bytes)
			return l, nil
		}
		// A wrong line is read again as a whole, so that its error does not depend on its length.
	}
	l, events, err := parseMembers(t.bytes, number)
	if err != nil {
		return l, err
	}
	return l, api.fill(&l.Batch, events)
}

// longLineBytes is the length from which it pays to check and copy the events of a line only once.
const longLineBytes = 2 << 10

// cutEvents returns a long line with an empty array in the place of its events, and these. It returns nil for other lines.
func cutEvents(text []byte) (rest, events []byte) {
	if len(text) < longLineBytes {
		return nil, nil
	}
	if events = scan.Member(text, "events"); !scan.IsArray(events) {
		return nil, nil
	}
	at := scan.Offset(text, events)
	return slices.Concat(text[:at], []byte("[]"), text[at+len(events):]), events
}

// parseMembers returns a line without its events, and a copy of their JSON.
func parseMembers(text []byte, number int) (*line, []byte, error) {
	l := &line{name: strconv.AppendInt([]byte(`"line":`), int64(number), 10), size: len(text)}
	o, err := request.ParseObject(text)
	if errors.Is(err, request.ErrNoObject) || errors.Is(err, request.ErrNoJSON) {
		err = response.Invalid("body", "", "must have one complete JSON object on each line, and this line is none")
	}
	if err != nil {
		return l, nil, err
	}
	if id, sent := o.Get("id"); sent {
		if id.Type != gjson.String && id.Type != gjson.Number || len(id.Raw) > maxNameBytes {
			o.Fail("id", "must be a string or a number, at most "+strconv.Itoa(maxNameBytes)+" bytes long")
		} else {
			l.name = append([]byte(`"id":`), id.Raw...)
		}
	}
	o.Only(lineMembers)
	l.Run = event.RunID(o.Required("runId"))
	l.Epoch = (*event.Epoch)(o.Natural("runEpoch"))
	l.Expect = (*event.Offset)(o.Natural("expectedOffset"))
	l.Producer = producerOf(o)
	events := o.Raw("events", func(v gjson.Result) bool { return v.IsArray() }, "an array of events")
	return l, events, o.Err
}

// producerOf reads the three members about the producer. A line has all of them or none.
func producerOf(o *request.Object) *event.Producer {
	id, epoch, seq := o.ID("producerId"), o.Natural("producerEpoch"), o.Natural("producerSeq")
	if id == "" && epoch == nil && seq == nil {
		return nil
	}
	for _, m := range [...]struct {
		name string
		here bool
	}{{"producerId", id != ""}, {"producerEpoch", epoch != nil}, {"producerSeq", seq != nil}} {
		if !m.here {
			o.Fail(m.name, "is missing; producerId, producerEpoch and producerSeq come together")
			return nil
		}
	}
	return &event.Producer{ID: event.ProducerID(id), Epoch: *epoch, Seq: *seq}
}

// appendProblem appends the answer to a line that was not written.
func (l *line) appendProblem(dst []byte, p *response.Problem) []byte {
	dst = append(append(dst, '{'), l.name...)
	dst = p.AppendJSON(append(dst, `,"problem":`...))
	return append(dst, "}\n"...)
}

// appendAnswer appends the answer to a line that was written.
func (l *line) appendAnswer(dst []byte, r *event.Result, expiresInMs int64) []byte {
	dst = append(append(dst, '{'), l.name...)
	dst = appendAppended(append(dst, ','), &r.Appended, expiresInMs)
	dst = replica.AppendToken(append(dst, `,"token":"`...), r.Index)
	return append(dst, "\"}\n"...)
}
