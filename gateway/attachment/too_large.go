package attachment

import (
	"cmp"
	"fmt"

	"github.com/tidwall/gjson"

	"github.com/runlog/runlog/event"
)

// advice is the end of each error about an attachment.
const advice = "The attachments of one request can have 12 MB together. Store larger files elsewhere, and send their URLs"

// tooLarge is an [event.TooLarge] for a request with large attachments. It also names the cause, and what to do.
type tooLarge struct {
	*event.TooLarge
	cause string
}

func (e *tooLarge) Error() string { return e.TooLarge.Error() + ": " + e.cause + ". " + advice }

func (e *tooLarge) Unwrap() error { return e.TooLarge }

// Problem returns the problem's code and fields.
func (e *tooLarge) Problem() (code string, fields any) { return e.Code(), e.TooLarge }

// Blame adds the name and size of the largest attachment to the refusal of a run's input. If the input has no large attachment, it
// returns the refusal.
func Blame(refusal *event.TooLarge, input []byte) error {
	var largest gjson.Result
	size := 0
	for _, message := range gjson.GetBytes(input, "messages").Array() {
		for _, part := range message.Get("content").Array() {
			// The formats of content parts keep a file's bytes in different fields.
			if n := max(len(part.Get("source.value").Str), len(part.Get("data").Str), len(part.Get("url").Str)); n > size {
				largest, size = part, n
			}
		}
	}
	// An attachment with less than a hundredth of the limit is not the cause.
	if size < refusal.Limit/100 {
		return refusal
	}
	name := cmp.Or(largest.Get("metadata.filename").Str, largest.Get("filename").Str, largest.Get("source.mimeType").Str, largest.Get("mimeType").Str, largest.Get("type").Str)
	// size counts base64 characters, of which four encode three bytes.
	return &tooLarge{refusal, fmt.Sprintf("the attachment %.200q has %.1f MB", name, float64(size)*3/4/1e6)}
}

// Unread returns the refusal of a request that would create a run, but whose body is so large that the node does not even read
// it. bytes is the size of that body.
func Unread(bytes, limit int64) error {
	return &tooLarge{&event.TooLarge{What: "bytes in the body", Limit: int(limit)}, fmt.Sprintf("the request has %.1f MB", float64(bytes)/1e6)}
}
