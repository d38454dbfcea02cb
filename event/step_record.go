package event

import "github.com/runlog/runlog/event/scan"

// StepRecordSource is the source of a RAW event that is a step record. A host stores the start and the result of each
// step in such events, so that the next host does not repeat the step. Only writers of the run may read their content.
const StepRecordSource = "runlog.record"

// WithdrawnKey is a field of the metadata of a TEXT_MESSAGE_END, REASONING_MESSAGE_END or TOOL_CALL_END. With the value
// true, the event withdraws its message or call: from this offset on, transcripts and tool histories do not have it.
const WithdrawnKey = "runlog.withdrawn"

// hiddenStepRecord is what readers get instead of a step record.
const hiddenStepRecord = `{"type":"RAW","source":"` + StepRecordSource + `","event":null}`

// IsStepRecord reports whether an event is a step record. raw must be valid JSON.
//
// Names and values can contain escapes. If "type" is repeated, the last one counts, as for all events. If "source" is
// repeated, one match is enough, because JSON parsers differ in which one they keep.
func IsStepRecord(raw []byte) bool {
	if !mayNameStepRecord(raw) {
		return false
	}
	var isRaw, fromSteps bool
	fields := scan.Fields(raw)
	for name, value, ok := fields.Next(); ok; name, value, ok = fields.Next() {
		switch string(scan.Text(name)) {
		case "type":
			isRaw = isText(value, "RAW")
		case "source":
			fromSteps = fromSteps || isText(value, StepRecordSource)
		}
	}
	return isRaw && fromSteps
}

// HideStepRecord returns a stored message of a run as readers get it: a step record without its content, and everything
// else unchanged. The message is a bare event, or one that [Wrap] has put into {"v":1,"seq":…,"chunk":…}. raw is not changed.
func HideStepRecord(raw []byte) []byte {
	if !mayNameStepRecord(raw) {
		return raw
	}
	if IsStepRecord(raw) {
		return []byte(hiddenStepRecord)
	}
	// In a wrapped message, the event is in the field chunk. That field can be repeated, so each one is checked.
	var visible []byte
	done := 0
	fields := scan.Fields(raw)
	for name, value, ok := fields.Next(); ok; name, value, ok = fields.Next() {
		if string(scan.Text(name)) == "chunk" && IsStepRecord(value) {
			at := scan.Offset(raw, value)
			visible = append(append(visible, raw[done:at]...), hiddenStepRecord...)
			done = at + len(value)
		}
	}
	if visible == nil {
		return raw
	}
	return append(visible, raw[done:]...)
}

// StepRecordField returns a field of a step record's content. It returns nil for other events.
func StepRecordField(raw []byte, name string) []byte {
	if content := scan.Field(raw, "event"); scan.IsObject(content) && IsStepRecord(raw) {
		return scan.Field(content, name)
	}
	return nil
}

// mayNameStepRecord is a quick test that almost all other events fail: the text has the end of [StepRecordSource], or an
// escape that can stand for one of its characters.
func mayNameStepRecord(raw []byte) bool {
	if scan.Index(raw, ".record") >= 0 {
		return true
	}
	for {
		i := scan.Index(raw, `\u00`)
		if i < 0 || i+4 >= len(raw) {
			return false
		}
		// The characters of ".record" have the codes 0x2e and 0x63 to 0x72.
		if c := raw[i+4]; c == '2' || c == '6' || c == '7' {
			return true
		}
		raw = raw[i+4:]
	}
}

// isText reports whether a JSON value is the string want.
func isText(value []byte, want string) bool {
	const longestEscape = len(`\u0000`)
	// A long value is not decoded. It cannot match if it is longer than two quotes and want with each character escaped.
	return scan.IsString(value) && len(value) <= 2+longestEscape*len(want) && string(scan.Text(value[1:len(value)-1])) == want
}
