package request

import (
	"net/http"
	"slices"
	"strings"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/gateway/internal/names"
	"github.com/runlog/runlog/gateway/response"
)

// Header returns the only value of a header. The name must be in canonical form.
func Header(h http.Header, name string) (value string, present bool, err error) {
	switch v := h[name]; len(v) {
	case 0:
		return "", false, nil
	case 1:
		return v[0], true, nil
	}
	return "", false, response.Invalid("header", name, "was sent more than once")
}

// NumberHeader returns a header's number, or nil when it was not sent.
func NumberHeader(h http.Header, name string) (*uint64, error) {
	s, present, err := Header(h, name)
	if err != nil || !present {
		return nil, err
	}
	n, ok := ParseNumber(s)
	if !ok {
		return nil, response.Invalid("header", name, NumberReason)
	}
	return &n, nil
}

// IdempotencyKey returns the header Idempotency-Key, or "" if it was not sent.
func IdempotencyKey(h http.Header) (string, error) {
	key, sent, err := Header(h, "Idempotency-Key")
	if err != nil || !sent {
		return "", err
	}
	return key, CheckID("header", "Idempotency-Key", key)
}

// Producer reads what makes an append safe to repeat: the producer headers, or else its Idempotency-Key. It returns nil if the
// request has neither.
func Producer(h http.Header) (*event.Producer, error) {
	if numbered, err := producerHeaders(h); numbered != nil || err != nil {
		return numbered, err
	}
	key, err := IdempotencyKey(h)
	if key == "" || err != nil {
		return nil, err
	}
	return &event.Producer{Key: command.HashKey("append", key)}, nil
}

// producerHeaders reads the three producer headers of Durable Streams. A request has all three or none.
func producerHeaders(h http.Header) (*event.Producer, error) {
	id, hasID, err := Header(h, "Producer-Id")
	if err != nil {
		return nil, err
	}
	epoch, err := NumberHeader(h, "Producer-Epoch")
	if err != nil {
		return nil, err
	}
	seq, err := NumberHeader(h, "Producer-Seq")
	if err != nil {
		return nil, err
	}
	if !hasID && epoch == nil && seq == nil {
		return nil, nil
	}
	for _, f := range [...]struct {
		name string
		here bool
	}{{"Producer-Id", hasID}, {"Producer-Epoch", epoch != nil}, {"Producer-Seq", seq != nil}} {
		if !f.here {
			return nil, response.Invalid("header", f.name, "is missing; Producer-Id, Producer-Epoch and Producer-Seq come together")
		}
	}
	if err := CheckID("header", "Producer-Id", id); err != nil {
		return nil, err
	}
	return &event.Producer{ID: event.ProducerID(id), Epoch: *epoch, Seq: *seq}, nil
}

// CompressedETag comes before the closing quote in the ETag of a compressed response. The name of the encoding
// follows it.
const CompressedETag = "-c"

// encodedETags are the possible ends of the ETags for one response, compressed or not.
var encodedETags = []string{`"`, CompressedETag + `-gzip"`, CompressedETag + `-zstd"`}

// HeldETag reports whether the client has a response with this ETag, compressed or not. It returns the ETag of
// the client's copy, because a cache needs exactly that one.
func HeldETag(h http.Header, etag string) (held string, ok bool) {
	for _, line := range h["If-None-Match"] {
		for part := range strings.SplitSeq(line, ",") {
			part = strings.TrimSpace(part)
			if part == "*" {
				return etag, true
			}
			part = strings.TrimPrefix(part, "W/") // proxies add it
			end, same := strings.CutPrefix(part, strings.TrimSuffix(etag, `"`))
			if same && slices.Contains(encodedETags, end) {
				return part, true
			}
		}
	}
	return "", false
}

// LastEventID returns the id of the last event that an EventSource has received. For error messages, it also returns where the
// request has the id: in is "header" or "query", and name is that of the header or parameter. An EventSource sends an empty id
// before the first event. That counts as no id.
func (q *Query) LastEventID(h http.Header) (id, in, name string) {
	id, _, err := Header(h, "Last-Event-Id")
	if err != nil && q.Err == nil {
		q.Err = err
	}
	if id != "" {
		return id, "header", "Last-Event-ID"
	}
	for _, name := range names.LastEventIDs {
		if id := q.Text(name); id != "" {
			return id, "query", name
		}
	}
	return "", "", ""
}

// Resume sets from to the offset after the last event that an EventSource has received. It reports whether
// there is such an event.
func (q *Query) Resume(h http.Header, from *event.Offset) bool {
	id, in, name := q.LastEventID(h)
	if id == "" {
		return false
	}
	n, ok := ParseNumber(id)
	if !ok && q.Err == nil {
		q.Err = response.Invalid(in, name, NumberReason)
	}
	*from = event.Offset(n) + 1
	return ok
}
