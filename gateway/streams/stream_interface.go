package streams

import (
	"context"
	"net/http"
	"strings"
	"unicode/utf8"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/gateway/flow"
	"github.com/runlog/runlog/gateway/replica"
	"github.com/runlog/runlog/gateway/request"
	"github.com/runlog/runlog/gateway/response"
)

// stream is one stream of the Durable Streams protocol. Handlers and responses are the same for all kinds of
// streams. Each kind implements the requests in its own way.
//
// An error is usually a refusal, which comes from the log or from this node's state. A request that this kind of stream does not
// support gets an error that says that the request is not valid.
//
// The writes return index, the log index at which they were applied. With it, a client can read its write on any node.
type stream interface {
	// create creates the stream, or returns an existing one with the same properties. created is true only if
	// this request created it.
	create(ctx context.Context, r *createRequest) (s command.Stream, created bool, index uint64, err error)
	// append appends messages, closes the stream, or does both in one step.
	append(ctx context.Context, r *appendRequest) (res command.StreamResult, index uint64, err error)
	// delete deletes it.
	delete(ctx context.Context, h http.Header) (index uint64, err error)

	// head and read use this node's own state. The handlers have made sure that it is fresh. read returns at
	// least one message, unless from is the tail.
	head(ctx context.Context) (command.Stream, error)
	read(ctx context.Context, from event.Offset, maxMessages, maxBytes int) (command.StreamPage, error)
	// touch records that s was read, because a read extends the life of a stream with a TTL.
	touch(ctx context.Context, s *command.Stream) error
	watch() flow.Watch
}

// createRequest holds the data of a PUT.
type createRequest struct {
	contentType string // the media type without parameters; empty: the header is missing
	ttlSeconds  *int64
	expiresAt   *event.Time
	closed      bool
	fork        *forkPoint // nil: this is no fork
	body        []byte
	header      http.Header
}

// forkPoint is the position at which a fork begins.
type forkPoint struct {
	source event.StreamName
	at     *event.Offset // nil: the source's tail
	sub    uint64        // how much the fork takes after at: messages of a JSON stream, or else bytes
}

// appendRequest holds the data of a POST.
type appendRequest struct {
	contentType string // the media type without parameters; empty with an empty body
	body        []byte // empty: only close the stream
	close       bool
	seq         string // Stream-Seq; empty: the header is missing
	producer    *event.Producer
	header      http.Header
}

// messages splits the body into messages.
func (r *appendRequest) messages() ([][]byte, error) {
	m, err := splitBody(r.contentType, r.body)
	if err == nil && len(r.body) > 0 && len(m) == 0 {
		err = response.Invalid("body", "", "is an empty array; an append holds at least one message")
	}
	return m, err
}

// splitBody splits a body into messages: the elements of a JSON array, or the bytes as they are.
func splitBody(contentType string, body []byte) ([][]byte, error) {
	if len(body) == 0 {
		return nil, nil
	}
	if contentType == command.JSONContentType {
		text, err := request.JSONText(body)
		if err != nil {
			return nil, err
		}
		return splitMessages(text)
	}
	var m [][]byte
	for len(body) > maxPieceBytes {
		end := runeStart(body, maxPieceBytes)
		m = append(m, body[:end:end])
		body = body[end:]
	}
	return append(m, body), nil
}

// maxPieceBytes is the largest message of a stream that is not JSON. A larger body becomes several messages.
const maxPieceBytes = 1 << 20

// runeStart returns the last position up to i at which a UTF-8 character begins. If the bytes are not text, it
// returns i. Readers decode each message separately, so a character must not be split.
func runeStart(b []byte, i int) int {
	for at := i; at > i-utf8.UTFMax; at-- {
		if utf8.RuneStart(b[at]) {
			return at
		}
	}
	return i
}

// runPrefix begins the names of the streams that are runs.
const runPrefix = "runs/"

// streams finds streams of all kinds by name.
type streams struct {
	plain   *plainStreams
	runs    *runStreams      // nil: runs are not served as streams
	changes *replica.Changes // nil: changes are not served as a stream
}

// find returns the stream of that name.
func (l *streams) find(name event.StreamName) (stream, error) {
	if id, ok := strings.CutPrefix(string(name), runPrefix); ok && l.runs != nil {
		// generation is filled in later by head. It tells this run from others that had its id.
		return runStream{runStreams: l.runs, id: event.RunID(id), generation: new(command.Generation)}, nil
	}
	if name == changesName && l.changes != nil {
		return changesStream{*l.changes}, nil
	}
	if name == changesName || strings.HasPrefix(string(name), runPrefix) {
		return nil, response.ErrNoRoute
	}
	return plainStream{l.plain, name}, nil
}
