package rules

import (
	"strconv"
	"unicode/utf8"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
)

// The JSON that Apply writes into logs is part of the replicated state. So all nodes must write the same bytes,
// whatever Go version they were built with. The output of encoding/json has changed in the past, so this file has its
// own encoder. It writes the same bytes as encoding/json did when the first logs were written.

// appendChange appends a message of the change feed. For the fields see [event.Change].
func appendChange(dst []byte, c *event.Change) []byte {
	dst = appendJSONString(append(dst, `{"change":`...), string(c.Change))
	dst = appendJSONString(append(dst, `,"runId":`...), string(c.RunID))
	dst = appendJSONString(append(dst, `,"threadId":`...), string(c.ThreadID))
	if c.Status != "" {
		dst = appendJSONString(append(dst, `,"status":`...), string(c.Status))
	}
	dst = strconv.AppendUint(append(dst, `,"epoch":`...), uint64(c.Epoch), 10)
	if c.Holder != "" {
		dst = appendJSONString(append(dst, `,"holder":`...), string(c.Holder))
	}
	dst = strconv.AppendUint(append(dst, `,"tail":`...), uint64(c.Tail), 10)
	dst = strconv.AppendInt(append(dst, `,"time":`...), int64(c.Time), 10)
	return append(dst, '}')
}

// wakeEvent tells the workers of a subscription that a stream has new messages. A subscription of the type pull-wake appends it to
// another stream, its wake stream, which the workers read.
type wakeEvent struct {
	subscription command.SubscriptionID
	stream       event.StreamName
	generation   uint64 // counts the wakes of the subscription
	time         event.Time
}

func (w *wakeEvent) appendJSON(dst []byte) []byte {
	dst = appendJSONString(append(dst, `{"type":"wake","subscription_id":`...), string(w.subscription))
	dst = appendJSONString(append(dst, `,"stream":`...), string(w.stream))
	dst = strconv.AppendUint(append(dst, `,"generation":`...), w.generation, 10)
	dst = strconv.AppendInt(append(dst, `,"ts":`...), int64(w.time), 10)
	return append(dst, '}')
}

// appendJSONString appends s as a JSON string. It also escapes <, >, &, U+2028 and U+2029. Bytes that are not UTF-8
// become U+FFFD.
func appendJSONString(dst []byte, s string) []byte {
	const hex = "0123456789abcdef"
	dst = append(dst, '"')
	for i := 0; i < len(s); {
		c, size := utf8.DecodeRuneInString(s[i:])
		switch {
		case c == utf8.RuneError && size == 1:
			dst = append(dst, `\ufffd`...)
		case c == '"' || c == '\\':
			dst = append(dst, '\\', byte(c))
		case c == '\b':
			dst = append(dst, `\b`...)
		case c == '\f':
			dst = append(dst, `\f`...)
		case c == '\n':
			dst = append(dst, `\n`...)
		case c == '\r':
			dst = append(dst, `\r`...)
		case c == '\t':
			dst = append(dst, `\t`...)
		case c < 0x20 || c == '<' || c == '>' || c == '&' || c == '\u2028' || c == '\u2029':
			dst = append(dst, '\\', 'u', hex[c>>12], hex[c>>8&15], hex[c>>4&15], hex[c&15])
		default:
			dst = append(dst, s[i:i+size]...)
		}
		i += size
	}
	return append(dst, '"')
}
