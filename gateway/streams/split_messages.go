package streams

import (
	"bytes"
	"fmt"
	"slices"
	"unicode/utf8"

	"github.com/tidwall/gjson"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
)

// splitMessages reads the body of a write to a stream of JSON messages. The body is one JSON value, or an array in
// which each element is a message. An element can be an array too. An empty array gives no messages. The messages are
// slices of body. Errors are *[event.SyntaxError], and *[event.TooLarge] for a message of more than [event.MaxEventBytes].
func splitMessages(body []byte) ([][]byte, error) {
	b := bytes.TrimSpace(body)
	switch {
	case !utf8.Valid(b):
		return nil, &event.SyntaxError{Reason: "the body is not valid UTF-8"}
	case scan.Depth(b) > event.MaxDepth:
		return nil, &event.SyntaxError{Reason: fmt.Sprintf("the body nests deeper than %d", event.MaxDepth)}
	case !gjson.ValidBytes(b):
		return nil, &event.SyntaxError{Reason: "the body is not valid JSON"}
	}
	messages := [][]byte{b}
	if b[0] == '[' {
		messages = messages[:0]
		list := scan.Elements(b)
		for m, ok := list.Next(); ok; m, ok = list.Next() {
			messages = append(messages, slices.Clip(m))
		}
	}
	for _, m := range messages {
		if len(m) > event.MaxEventBytes {
			return nil, &event.TooLarge{What: "bytes of one message", Limit: event.MaxEventBytes}
		}
	}
	return messages, nil
}
