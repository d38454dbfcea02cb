package streams

import (
	"context"
	"net/http"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/gateway/access"
	"github.com/runlog/runlog/gateway/flow"
	"github.com/runlog/runlog/gateway/replica"
	"github.com/runlog/runlog/gateway/response"
	"github.com/runlog/runlog/internal/rawjson"
)

// changesStream serves the changes of runs as a Durable Stream that only the cluster writes. Its messages are
// deleted after a day. A read from a deleted offset is rejected, and a read from the start begins at the
// oldest message that is kept.
type changesStream struct{ log replica.Changes }

// changesName is the name of the stream of changes.
const changesName event.StreamName = "_runs"

// maxChanges is the highest number of changes that one read returns.
const maxChanges = 1000

// trimmedStream is a stream that deletes its oldest messages.
type trimmedStream interface {
	first(ctx context.Context) (event.Offset, error)
}

func (s changesStream) first(ctx context.Context) (event.Offset, error) {
	first, _, err := s.log.Bounds(ctx)
	return first, err
}

// create, append and delete reject the request, because only the cluster writes this stream.
func (s changesStream) create(context.Context, *createRequest) (command.Stream, bool, uint64, error) {
	return command.Stream{}, false, 0, response.ErrNoMethod
}

func (s changesStream) append(context.Context, *appendRequest) (command.StreamResult, uint64, error) {
	return command.StreamResult{}, 0, response.ErrNoMethod
}

func (s changesStream) delete(context.Context, http.Header) (uint64, error) {
	return 0, response.ErrNoMethod
}

func (s changesStream) head(ctx context.Context) (command.Stream, error) {
	_, tail, err := s.log.Bounds(ctx)
	// A generation tells a stream from a deleted one with its name. This stream is never deleted, so its generation is constant.
	return command.Stream{Name: changesName, Generation: command.Generation(changesName), ContentType: command.JSONContentType, Tail: tail}, err
}

func (s changesStream) read(ctx context.Context, from event.Offset, maxMessages, maxBytes int) (command.StreamPage, error) {
	changes, err := s.log.Visible(ctx, from, min(maxMessages, maxChanges))
	if err != nil {
		return command.StreamPage{}, err
	}
	page := command.StreamPage{Tail: changes.Tail, Generation: command.Generation(changesName)}
	// A caller that may not read everything gets only some changes. So its next offset cannot be computed from the number of
	// messages, and the page names it. For other callers, Next stays 0, which means "after the last message".
	if !access.Of(ctx).Everything(event.MayRead) {
		page.Next = changes.Next
	}
	for i := range changes.Changes {
		raw, err := rawjson.Marshal(&changes.Changes[i])
		if err != nil {
			return page, err
		}
		page.Messages = append(page.Messages, event.Record{Offset: changes.Offsets[i], Time: changes.Changes[i].Time, Raw: raw})
		if maxBytes -= len(raw); maxBytes <= 0 {
			// The page ends early, so the next read must begin after this change.
			if page.Next > 0 {
				page.Next = changes.Offsets[i] + 1
			}
			break
		}
	}
	return page, nil
}

// touch need not record a read, because this stream does not expire.
func (s changesStream) touch(context.Context, *command.Stream) error { return nil }

func (s changesStream) watch() flow.Watch { return s.log.Watch() }
