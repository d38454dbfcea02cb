package translation

import (
	"encoding/json"
	"fmt"
	"strings"

	"github.com/runlog/runlog/event"
)

// This file shortens events and prompts that are too large for the log, or that a proxy rejects.
//
// An event that was translated from an update of the agent can contain that original update in its field rawEvent. If nothing of
// an event can be kept, a placeholder replaces it: an event of the type RAW that says what is missing.

const (
	// MaxEvent is the largest event that the host writes. It stays below the log's limit, because the log adds a few bytes.
	MaxEvent = event.MaxEventBytes - 64<<10
	// SmallEvent is the most that is left of an event that a proxy has rejected.
	SmallEvent = event.MaxBatchBytes - 4096
	// keptText is how many bytes of a text are kept if its event would be too large.
	keptText = 256 << 10
	// maxPrompt is the largest part of a prompt in RUN_STARTED, in addition to its text.
	maxPrompt = MaxEvent/2 - 64<<10
)

// Fit returns an event of at most limit bytes. An event that is too large first loses its field rawEvent, and then the ends of
// its long texts. Its metadata.cut then has the original size.
func Fit(e event.Event, limit int) event.Event {
	if len(e.Raw) <= limit {
		return e
	}
	fields := fieldsOf(e.Raw)
	delete(fields, "rawEvent")
	metadata := fieldsOf(fields["metadata"])
	if metadata == nil {
		metadata = map[string]json.RawMessage{}
	}
	if metadata["cut"] == nil {
		metadata["cut"] = encode(len(e.Raw))
	}
	fields["metadata"] = encode(metadata)
	if raw := encode(fields); len(raw) <= limit {
		return event.Event{Raw: raw}
	}
	// Keep less and less of each text, until the event fits. Stop well above the longest id, so that ids are never shortened.
	for kept := keptText; kept > event.MaxIDBytes*4; kept /= 2 {
		if raw := shorten(encode(fields), kept); len(raw) <= limit {
			return event.Event{Raw: raw}
		}
	}
	// Nothing has helped. The placeholder, which the function rawEvent builds, has only the original size.
	return event.Event{Raw: rawEvent(object("cut", len(e.Raw)))}
}

// omittedText stands for a text that cannot be stored.
const omittedText = "… (cut: a proxy has rejected this text)"

// Reduce returns the next form of an event that was rejected for its size or by a firewall. The event is cut to half its
// size, or loses its text, or becomes a placeholder. The end of a run becomes an error. ok is false if nothing can
// replace the event.
func Reduce(e event.Event) (_ event.Event, ok bool) {
	const reason = "a proxy has rejected it"
	fields := fieldsOf(e.Raw)
	kind := text(fields["type"])
	// Three events cannot be reduced: the placeholder and the error that Reduce itself makes, and the mark acp.handed. That mark
	// tells a later host that the agent may have got the run's input.
	if text(fields["source"]) == "runlog" || text(fields["code"]) == event.CodeTooLarge || text(fields["name"]) == handedName {
		return e, false
	}
	cut := Fit(e, min(len(e.Raw)/2, SmallEvent))
	// Fit has returned either a shortened event, which has metadata, or a placeholder, which has none. The placeholder is not
	// used, because the forms below keep more of the event.
	if fieldsOf(cut.Raw)["metadata"] != nil {
		return cut, true
	}
	if kind == "RUN_FINISHED" || kind == "RUN_ERROR" {
		return event.Event{Raw: object("type", "RUN_ERROR", "message", "the agent's last event cannot be stored: "+reason, "code", event.CodeTooLarge)}, true
	}
	for _, name := range []string{"delta", "content", "toolCallName"} {
		if was := text(fields[name]); was != "" && was != omittedText {
			delete(fields, "rawEvent")
			fields[name] = encode(omittedText)
			return event.Event{Raw: encode(fields)}, true
		}
	}
	// This placeholder has the source "runlog", by which the check above recognises it.
	return omitted(kind, reason), true
}

// shorten shortens each string in raw to a number of bytes, and each list to the same number of elements.
func shorten(raw json.RawMessage, limit int) json.RawMessage {
	if len(raw) <= limit {
		return raw
	}
	switch raw[0] {
	case '"':
		s := text(raw)
		return encode(strings.ToValidUTF8(s[:min(limit, len(s))], "") + fmt.Sprintf("… (cut: %d bytes)", len(s)))
	case '{':
		fields := fieldsOf(raw)
		for name, value := range fields {
			fields[name] = shorten(value, limit)
		}
		return encode(fields)
	case '[':
		var list []json.RawMessage
		_ = json.Unmarshal(raw, &list) // raw is a list here
		list = list[:min(limit, len(list))]
		for i, value := range list {
			list[i] = shorten(value, limit)
		}
		return encode(list)
	}
	return raw
}

// promptForLog returns a prompt as the log stores it. If the prompt is too large, long texts are shortened, and
// pictures and files are only named. The agent still gets the complete prompt, unless the host dies first.
func promptForLog(prompt json.RawMessage, limit int) json.RawMessage {
	if len(prompt) <= limit {
		return prompt
	}
	var blocks []json.RawMessage
	if json.Unmarshal(prompt, &blocks) != nil || len(blocks) > 1000 {
		return encode([]json.RawMessage{TextBlock(fmt.Sprintf("(a prompt of %d bytes, too large for the log)", len(prompt)))})
	}
	// Each block gets an equal share of the limit, less some room for its JSON.
	share := limit/len(blocks) - 100
	for i, b := range blocks {
		if len(b) <= share {
			continue
		}
		if fields := fieldsOf(b); text(fields["type"]) == "text" {
			blocks[i] = shorten(b, share/2) // escapes can make it longer
		} else {
			blocks[i] = TextBlock(fmt.Sprintf("(%s, %d bytes, too large for the log)", text(fields["type"]), len(b)))
		}
	}
	return encode(blocks)
}
