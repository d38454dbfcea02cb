package appends

import (
	"errors"
	"strconv"

	"github.com/tidwall/gjson"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/gateway/replica"
	"github.com/runlog/runlog/gateway/request"
	"github.com/runlog/runlog/gateway/response"
)

// line is one append in the NDJSON body of POST /v1/append. Each line gets one line in the response.
type line struct {
	command.Append
	idField []byte // identifies the line in its response: `"id":"a"`, or `"line":3` for a line without an id
	size    int    // the length of the line as it was sent
	free    func() // releases the buffer into which a long line was read; nil for other lines

	// The node stops reading a request while too many bytes of its lines wait for their results (maxWaitingBytes). One long line
	// could reach that limit alone. So it counts only with a fraction of its size, if it gets room in the node's budget
	// API.readAhead. freeAhead is then set, and gives that room back.
	freeAhead   func()
	needsReview bool // it resumes an interrupt or lists tool calls, so it must be compared with its thread
}

// lineFields are the fields of a line. Any other field is an error, because an ignored condition such as a misspelled
// expectedOffset would let a wrong append through.
var lineFields = []string{
	idAt: "id", runIDAt: "runId", eventsAt: "events", runEpochAt: "runEpoch", expectedOffsetAt: "expectedOffset",
	producerIDAt: "producerId", producerEpochAt: "producerEpoch", producerSeqAt: "producerSeq",
}

// maxNameBytes is the length limit for the JSON of a line's id.
const maxNameBytes = 256

// parse reads a line. number is its position in the body. The fields of a line have the job of the headers of a single append. If
// there is an error, the line has at least its idField.
func (api *API) parse(raw rawLine, number int) (*line, error) {
	if l := api.parseQuickly(raw, number); l != nil {
		return l, nil
	}
	return api.parseGenerally(raw.bytes, number)
}

// parseGenerally is parse for a line of any form.
func (api *API) parseGenerally(text []byte, number int) (*line, error) {
	l, events, err := parseFields(text, number)
	if err != nil {
		return l, err
	}
	return l, api.parseEvents(&l.Batch, events)
}

// parseFields returns a line without its events, and a copy of their JSON.
func parseFields(text []byte, number int) (*line, []byte, error) {
	l := &line{idField: numberField(number), size: len(text)}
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
			l.idField = append([]byte(`"id":`), id.Raw...)
		}
	}
	o.Only(lineFields)
	l.Run = event.RunID(o.Required("runId"))
	l.Epoch = (*event.Epoch)(o.Natural("runEpoch"))
	l.Expect = (*event.Offset)(o.Natural("expectedOffset"))
	l.Producer = producerOf(o)
	events := o.Raw("events", func(v gjson.Result) bool { return v.IsArray() }, "an array of events")
	return l, events, o.Err
}

// numberField is the idField of a line without an id.
func numberField(number int) []byte { return strconv.AppendInt([]byte(`"line":`), int64(number), 10) }

// producerOf reads the three fields about the producer. A line has all of them or none.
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

// appendProblem appends the response to a line that was not written.
func (l *line) appendProblem(dst []byte, p *response.Problem) []byte {
	dst = append(append(dst, '{'), l.idField...)
	dst = p.AppendJSON(append(dst, `,"problem":`...))
	return append(dst, "}\n"...)
}

// appendResult appends the response to a line that was written.
func (l *line) appendResult(dst []byte, r *command.Result, expiresInMs int64) []byte {
	dst = append(append(dst, '{'), l.idField...)
	dst = appendResultFields(append(dst, ','), &r.Appended, expiresInMs)
	dst = replica.AppendToken(append(dst, `,"token":"`...), r.Index)
	return append(dst, "\"}\n"...)
}
