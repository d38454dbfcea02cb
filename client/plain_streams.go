package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"net/http"
	"net/url"
	"strconv"

	"github.com/runlog/runlog/event"
)

// plainStreams has the calls for plain streams: streams of the Durable Streams protocol that are not runs. To write or
// follow one, use a client of that protocol.
type plainStreams struct{ *servers }

// ListedStream is a plain stream in a list.
type ListedStream struct {
	Name        event.StreamName `json:"name"`
	ContentType string           `json:"contentType"`
	// Gone says that the stream is deleted, but forks still read its messages.
	Gone bool `json:"gone,omitempty"`
}

func streamPath(name event.StreamName) string { return "/v1/stream/" + url.PathEscape(string(name)) }

// Streams lists the plain streams whose names begin with prefix, sorted by name. If the client's credential is limited to certain
// prefixes, the list has only the streams below these.
func (c *plainStreams) Streams(ctx context.Context, prefix string) iter.Seq2[ListedStream, error] {
	return func(yield func(ListedStream, error) bool) {
		v := url.Values{"limit": {strconv.Itoa(event.MaxRunLimit)}}
		setText(v, "prefix", prefix)
		for {
			var page struct {
				Streams    []ListedStream
				NextCursor string
			}
			if err := c.get(ctx, "/v1/streams", v, &page); err != nil {
				yield(ListedStream{}, fmt.Errorf("list streams: %w", err))
				return
			}
			for _, s := range page.Streams {
				if !yield(s, nil) {
					return
				}
			}
			if page.NextCursor == "" {
				return
			}
			v.Set("cursor", page.NextCursor)
		}
	}
}

// StreamMessages returns all messages of a plain stream with JSON.
func (c *plainStreams) StreamMessages(ctx context.Context, name event.StreamName) (messages []json.RawMessage, err error) {
	// In that protocol, the offset -1 is the beginning of a stream.
	for offset := "-1"; ; {
		var page []json.RawMessage
		a, err := c.do(ctx, &call{method: http.MethodGet, path: streamPath(name), query: url.Values{"offset": {offset}}, repeatable: true})
		if err == nil {
			err = decode(a, &page)
		}
		if err != nil {
			return nil, fmt.Errorf("read stream %s: %w", name, err)
		}
		messages, offset = append(messages, page...), a.header.Get("Stream-Next-Offset")
		if len(page) == 0 || a.header.Get("Stream-Up-To-Date") != "" {
			return messages, nil
		}
	}
}

// DeleteStream deletes a plain stream. It is no error if the stream is unknown or already deleted.
func (c *plainStreams) DeleteStream(ctx context.Context, name event.StreamName) error {
	_, err := c.do(ctx, &call{method: http.MethodDelete, path: streamPath(name), repeatable: true})
	if err != nil && !errors.Is(err, event.ErrStreamNotFound) && !errors.Is(err, event.ErrStreamGone) {
		return fmt.Errorf("delete stream %s: %w", name, err)
	}
	return nil
}
