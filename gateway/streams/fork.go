package streams

import (
	"context"
	"errors"
	"net/url"
	"strings"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/gateway/flow"
	"github.com/runlog/runlog/gateway/request"
	"github.com/runlog/runlog/gateway/response"
)

// In the Durable Streams protocol, a fork is a new stream that begins with the messages of another stream or of a run. This file
// reads the headers of a fork, and finds the position at which it leaves its source.
//
// That position is an offset plus a sub-offset. In a JSON stream, the sub-offset counts further messages. In any other
// stream it counts bytes, so the fork can begin in the middle of a message.

// forkHeaders reads the source and the position of a fork. It returns nil if the PUT does not create a fork.
func forkHeaders(h header) (*forkPoint, error) {
	path, forks, err := h.text("Stream-Forked-From")
	if err != nil {
		return nil, err
	}
	at, hasAt, err := h.text("Stream-Fork-Offset")
	if err != nil {
		return nil, err
	}
	sub, hasSub, err := h.text("Stream-Fork-Sub-Offset")
	if err != nil {
		return nil, err
	}
	if !forks {
		if hasSub {
			return nil, response.Invalid("header", "Stream-Fork-Sub-Offset", "needs Stream-Forked-From")
		}
		return nil, nil
	}
	f := new(forkPoint)
	if f.source, err = nameIn(path); err != nil {
		return nil, err
	}
	if hasAt {
		o, ok := parseOffset(at)
		if !ok {
			return nil, response.Invalid("header", "Stream-Fork-Offset", "is not an offset that a stream returned")
		}
		f.at = &o
	}
	if hasSub {
		n, ok := request.ParseNumber(sub)
		if !ok || len(sub) > 1 && sub[0] == '0' {
			return nil, response.Invalid("header", "Stream-Fork-Sub-Offset", request.NumberReason)
		}
		if n > 0 && f.at == nil {
			return nil, response.Invalid("header", "Stream-Fork-Sub-Offset", "needs Stream-Fork-Offset")
		}
		f.sub = n
	}
	return f, nil
}

// nameIn returns the name of the stream in a path or URL.
func nameIn(path string) (event.StreamName, error) {
	u, err := url.Parse(path)
	if err == nil {
		for _, prefix := range prefixes {
			if rest, ok := strings.CutPrefix(u.Path, prefix); ok {
				return event.StreamName(rest), checkName("header", "Stream-Forked-From", rest)
			}
		}
	}
	return "", response.Invalid("header", "Stream-Forked-From", "is not the path of a stream")
}

// command returns the fork as a command describes it. Its At is the requested offset, to which the sub-offset is not added yet.
func (f *forkPoint) command() *command.Fork {
	if f == nil {
		return nil
	}
	fork := &command.Fork{Source: f.source, At: f.at, Requested: f.at, Sub: f.sub}
	if id, ok := strings.CutPrefix(string(f.source), runPrefix); ok {
		fork.Source, fork.OfRun = event.StreamName(id), true
	}
	return fork
}

// beyondAll is an offset that no stream reaches. Apply rejects a fork at this offset.
const beyondAll = event.MaxOffset

// branch finds the position in the source where a fork begins. It returns the fork with that position, and the source's content
// type. If the fork begins inside a message of bytes, prefix is the part of that message that belongs to the fork.
//
// It rejects nothing. If it cannot find the position, Apply rejects the fork, unless the fork already exists.
func (s *plainStreams) branch(ctx context.Context, f *forkPoint) (fork *command.Fork, contentType string, prefix []byte, err error) {
	if fork = f.command(); fork.OfRun {
		contentType = command.JSONContentType
	} else {
		if err := s.replica.Freshen(ctx); err != nil {
			return nil, "", nil, err
		}
		source, err := s.state.Stream(ctx, f.source)
		switch {
		case errors.Is(err, event.ErrStreamNotFound), errors.Is(err, event.ErrStreamGone):
			// The source does not exist. A generation tells apart the streams that have had the same name, and none has "-". If
			// somebody creates the source before the command is applied, Apply finds the mismatch, and plainStream.create
			// computes the fork again.
			fork.Generation = "-"
			return fork, "", nil, nil
		case err != nil:
			return nil, "", nil, err
		}
		fork.Generation, contentType = source.Generation, source.ContentType
	}
	switch {
	case f.sub == 0:
	case contentType == command.JSONContentType:
		at := min(*f.at+event.Offset(f.sub), beyondAll)
		fork.At = &at
	default:
		prefix, err = s.divide(ctx, fork)
	}
	return fork, contentType, prefix, err
}

// divide finds the message that contains the byte at fork.Sub after fork.Requested. It sets fork.At to that message and
// returns the part of the message before the byte.
func (s *plainStreams) divide(ctx context.Context, fork *command.Fork) ([]byte, error) {
	at, left := *fork.Requested, fork.Sub
	fork.At = &at // the changes of at below also change the command
	for left > 0 {
		page, err := s.state.Messages(ctx, fork.Source, at, flow.ChunkRecords, flow.ChunkBytes)
		switch {
		// The position is after the end of the source.
		case errors.Is(err, event.ErrOffsetOutOfRange), err == nil && len(page.Messages) == 0:
			at = beyondAll
			return nil, nil
		case errors.Is(err, event.ErrStreamNotFound), errors.Is(err, event.ErrStreamGone):
			return nil, nil // Apply rejects it or asks for another attempt
		case err != nil:
			return nil, err
		// The source was deleted and created again meanwhile. Apply notices that, too.
		case page.Generation != fork.Generation:
			return nil, nil
		}
		for i := range page.Messages {
			raw := page.Messages[i].Raw
			if left < uint64(len(raw)) {
				return raw[:left:left], nil
			}
			left -= uint64(len(raw))
			at++
			if left == 0 {
				break
			}
		}
	}
	return nil, nil
}
