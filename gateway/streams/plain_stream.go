package streams

import (
	"context"
	"crypto/rand"
	"errors"
	"net/http"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/gateway/flow"
	"github.com/runlog/runlog/gateway/replica"
)

// A plain stream is a stream of the Durable Streams protocol that belongs to no run. This file implements the interface [stream]
// for it: writes become commands in the log, and reads use this node's state.

// Plain is a node's own state of plain streams. fsm.Machine implements it. It can be behind the committed log.
// Errors are event.ErrStreamNotFound and event.ErrStreamGone. Returned byte slices never change.
type Plain interface {
	Stream(ctx context.Context, name event.StreamName) (command.Stream, error)
	// Streams returns at most limit streams, sorted by name. Their names begin with prefix, come after the name after, and are
	// accepted by visible.
	Streams(ctx context.Context, prefix string, after event.StreamName, limit int, visible func(name string) bool) ([]command.Stream, error)
	// Messages reads messages from the offset from. It returns at most maxMessages, and stops after the
	// message that reaches maxBytes. At the tail the page is empty. After the tail the error is an
	// *event.OffsetOutOfRange.
	Messages(ctx context.Context, name event.StreamName, from event.Offset, maxMessages, maxBytes int) (command.StreamPage, error)
	// WatchStream subscribes to changes of a stream. The stream need not exist yet.
	WatchStream(name event.StreamName) flow.Watch
	// ClusterID returns the id of the cluster, which the ETags of streams contain.
	ClusterID() string
}

// plainStream is a stream that is neither a run nor the stream of changes.
type plainStream struct {
	*plainStreams
	name event.StreamName
}

// plainStreams gives access to all plain streams.
type plainStreams struct {
	state   Plain
	log     replica.Log
	replica *replica.State
}

// maxForkAttempts is how often a fork is computed again because its source was replaced meanwhile.
const maxForkAttempts = 5

// create returns the stream, whether this request has created it, and the index of the command in the Raft log. The methods
// append and delete return such an index, too.
func (s plainStream) create(ctx context.Context, r *createRequest) (command.Stream, bool, uint64, error) {
	c := &command.CreateStream{
		Name: s.name, ContentType: r.contentType, TTLSeconds: r.ttlSeconds, ExpiresAt: r.expiresAt, Closed: r.closed,
	}
	// A new key for each request: if the log repeats the command, it gets the first result again.
	_, _ = rand.Read(c.Key[:]) // never fails
	var res command.Result
	var err error
	// fill computes the position of a fork from this node's state. If the source is deleted and created again before the
	// command is applied, Apply refuses it with ErrStaleVerdict, and the position is computed again.
	for range maxForkAttempts {
		if err := s.fill(ctx, c, r); err != nil {
			return command.Stream{}, false, 0, err
		}
		res, err = s.log.Submit(ctx, c)
		if !errors.Is(err, event.ErrStaleVerdict) {
			break
		}
	}
	if err != nil {
		return command.Stream{}, false, res.Index, err
	}
	return res.Stream.Stream, res.Created, res.Index, nil
}

// fill sets the fork and the messages of a new stream. A fork that begins inside a message of its source gets the first part
// of that message, here called prefix, as its own first message.
func (s plainStream) fill(ctx context.Context, c *command.CreateStream, r *createRequest) (err error) {
	contentType, prefix := r.contentType, []byte(nil)
	if r.fork != nil {
		var sourceType string
		if c.Fork, sourceType, prefix, err = s.branch(ctx, r.fork); err != nil {
			return err
		}
		if contentType == "" {
			contentType = sourceType
		}
	}
	if c.Messages, err = splitBody(contentType, r.body); err != nil {
		return err
	}
	if len(prefix) > 0 {
		if len(prefix)+len(r.body) > maxBody {
			return &event.TooLarge{What: "bytes in the body and of the message that the fork divides", Limit: maxBody}
		}
		c.Messages = append([][]byte{prefix}, c.Messages...)
	}
	return nil
}

func (s plainStream) append(ctx context.Context, r *appendRequest) (command.StreamResult, uint64, error) {
	messages, err := r.messages()
	if err != nil {
		return command.StreamResult{}, 0, err
	}
	res, err := s.log.Submit(ctx, &command.AppendStream{
		Name: s.name, ContentType: r.contentType, Messages: messages, Close: r.close, Seq: r.seq, Producer: r.producer,
	})
	if err != nil {
		return command.StreamResult{}, res.Index, err
	}
	return *res.Stream, res.Index, nil
}

func (s plainStream) delete(ctx context.Context, _ http.Header) (uint64, error) {
	res, err := s.log.Submit(ctx, command.DeleteStream{Name: s.name})
	return res.Index, err
}

func (s plainStream) head(ctx context.Context) (command.Stream, error) {
	return s.state.Stream(ctx, s.name)
}

func (s plainStream) read(ctx context.Context, from event.Offset, maxMessages, maxBytes int) (command.StreamPage, error) {
	return s.state.Messages(ctx, s.name, from, maxMessages, maxBytes)
}

// touch extends the life of a stream with a TTL, because it was read. Reads must stay cheap. So it writes to the log only
// if the stream has been idle for an eighth of its TTL, or for a second if that is shorter.
func (s plainStream) touch(ctx context.Context, v *command.Stream) error {
	if v.TTLSeconds == nil || v.IdleMs < min(*v.TTLSeconds*1000/8, 1000) {
		return nil
	}
	return s.replica.Within(ctx, func(ctx context.Context) error {
		_, err := s.log.Submit(ctx, command.TouchStream{Name: s.name, Generation: v.Generation})
		return err
	})
}

func (s plainStream) watch() flow.Watch { return s.state.WatchStream(s.name) }
