package tables

import (
	"encoding/json"
	"errors"
	"strconv"
	"strings"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
	"github.com/runlog/runlog/internal/rawjson"
)

// This file defines the rows of the three tables, and fills them from the JSON of a run, its transcript and its tool history.
//
// The names and types of the columns must stay stable: a query reads old and new files together. A nil pointer is
// NULL. All numbers are signed, because not every engine has unsigned types.

type runRow struct {
	RunID       string  `parquet:"run_id"`
	ThreadID    string  `parquet:"thread_id"`
	ParentRunID *string `parquet:"parent_run_id"`
	Ordinal     int64   `parquet:"ordinal"`
	Status      string  `parquet:"status,dict"`
	StartedAt   int64   `parquet:"started_at,timestamp(millisecond)"`
	EndedAt     int64   `parquet:"ended_at,timestamp(millisecond)"`
	Events      int64   `parquet:"events"`
	Epoch       int64   `parquet:"epoch"`
	Error       *string `parquet:"error"`
	Outcome     *string `parquet:"outcome"`
	Usage       *string `parquet:"usage"`
	Result      *string `parquet:"result"`
	Metadata    *string `parquet:"metadata"`
}

type messageRow struct {
	RunID     string  `parquet:"run_id,dict"`
	ThreadID  string  `parquet:"thread_id,dict"`
	Position  int64   `parquet:"position"`
	MessageID *string `parquet:"message_id"`
	Role      *string `parquet:"role,dict"`
	Text      *string `parquet:"text"`
	JSON      string  `parquet:"json"`
}

type callRow struct {
	RunID      string  `parquet:"run_id,dict"`
	ThreadID   string  `parquet:"thread_id,dict"`
	Position   int64   `parquet:"position"`
	ToolCallID *string `parquet:"tool_call_id"`
	Name       *string `parquet:"name,dict"`
	Status     *string `parquet:"status,dict"`
	Arguments  *string `parquet:"arguments"`
	Result     *string `parquet:"result"`
	StartedAt  *int64  `parquet:"started_at,timestamp(millisecond)"`
	EndedAt    *int64  `parquet:"ended_at,timestamp(millisecond)"`
	ResultAt   *int64  `parquet:"result_at,timestamp(millisecond)"`
}

func rowOf(r *Run) (runRow, error) {
	if r.EndedAt == nil {
		return runRow{}, errors.New("the run has not ended")
	}
	row := runRow{
		RunID:     validUTF8(string(r.RunID)),
		ThreadID:  validUTF8(string(r.ThreadID)),
		Ordinal:   int64(r.Ordinal),
		Status:    string(r.Status),
		StartedAt: int64(r.StartedAt),
		EndedAt:   int64(*r.EndedAt),
		Events:    int64(r.Tail),
		Epoch:     int64(r.Epoch),
		Outcome:   jsonOf(r.Outcome),
		Usage:     jsonOf(r.Usage),
		Result:    jsonOf(r.Result),
		Metadata:  jsonOf(r.Metadata),
	}
	if r.ParentRunID != "" {
		row.ParentRunID = new(validUTF8(string(r.ParentRunID)))
	}
	if r.Error != nil {
		raw, err := rawjson.Marshal(r.Error)
		if err != nil {
			return runRow{}, err
		}
		row.Error = jsonOf(raw)
	}
	return row, nil
}

// messageRows returns the rows for the JSON of a transcript.
func messageRows(r *event.Run, transcript []byte) []messageRow {
	var rows []messageRow
	messages := scan.Elements(transcript)
	for m, ok := messages.Next(); ok; m, ok = messages.Next() {
		rows = append(rows, messageRow{
			RunID:     validUTF8(string(r.RunID)),
			ThreadID:  validUTF8(string(r.ThreadID)),
			Position:  int64(len(rows)),
			MessageID: textOf(field(m, "id")),
			Role:      textOf(field(m, "role")),
			Text:      contentText(field(m, "content")),
			JSON:      wholeCharacters(m),
		})
	}
	return rows
}

// contentText returns the text of a message's content, which is a string or an array of parts. Text parts are joined
// as they are.
func contentText(content []byte) *string {
	var texts []string
	parts := scan.Elements(content)
	for part, ok := parts.Next(); ok; part, ok = parts.Next() {
		if kind, text := textOf(field(part, "type")), textOf(field(part, "text")); kind != nil && *kind == "text" && text != nil {
			texts = append(texts, *text)
		}
	}
	if texts == nil {
		return textOf(content)
	}
	return new(strings.Join(texts, ""))
}

// callRows returns the rows for the JSON of a tool history.
func callRows(r *event.Run, history []byte) []callRow {
	var rows []callRow
	calls := scan.Elements(history)
	for c, ok := calls.Next(); ok; c, ok = calls.Next() {
		rows = append(rows, callRow{
			RunID:      validUTF8(string(r.RunID)),
			ThreadID:   validUTF8(string(r.ThreadID)),
			Position:   int64(len(rows)),
			ToolCallID: textOf(field(c, "toolCallId")),
			Name:       textOf(field(c, "name")),
			Status:     textOf(field(c, "status")),
			Arguments:  payloadOf(field(c, "arguments")),
			Result:     payloadOf(field(c, "result")),
			StartedAt:  timeOf(field(c, "startedAt")),
			EndedAt:    timeOf(field(c, "endedAt")),
			ResultAt:   timeOf(field(c, "resultAt")),
		})
	}
	return rows
}

// payloadOf returns the arguments or the result of a call: the text of a string, or else the JSON. The text is often
// JSON itself, and queries parse it. So in such a text, too, an escaped half of a surrogate pair, such as \ud83d alone, is
// replaced by \ufffd.
func payloadOf(value []byte) *string {
	text := textOf(value)
	if text == nil {
		return jsonOf(value)
	}
	if event.HalfSurrogate(*text) && json.Valid([]byte(*text)) {
		return new(wholeCharacters([]byte(*text)))
	}
	return text
}

func timeOf(value []byte) *int64 {
	ms, err := strconv.ParseInt(string(value), 10, 64)
	if err != nil {
		return nil
	}
	return &ms
}

// field returns the value of an object's last field with this name, or nil.
func field(object []byte, name string) (value []byte) {
	fields := scan.Fields(object)
	for n, v, ok := fields.Next(); ok; n, v, ok = fields.Next() {
		if string(scan.Text(n)) == name {
			value = v
		}
	}
	return value
}
