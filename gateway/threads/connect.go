package threads

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"strconv"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/reads"
	"github.com/runlog/runlog/gateway/attachment"
	"github.com/runlog/runlog/gateway/flow"
	"github.com/runlog/runlog/gateway/replica"
	"github.com/runlog/runlog/gateway/request"
	"github.com/runlog/runlog/gateway/response"
	"github.com/runlog/runlog/gateway/runs"
	"github.com/runlog/runlog/internal/sse"
)

// maxConnectBytes limits the body of a connect request. AG-UI clients send all their messages, but only the
// ids are kept.
const maxConnectBytes = 32 << 20

// maxKnownIDs is the highest number of messages that a connecting client can have.
const maxKnownIDs = 100_000

// connectThread is POST /v1/threads/{threadId}/connect, for AG-UI clients, which can only POST. If a run is
// open, it sends the same server-sent events as ?join=snapshot of that run. If no run is open, it sends the
// snapshot and the end of the last run. It reads only ids from the RunAgentInput.
func (api *API) connectThread(c *gin.Context) error {
	id, err := threadID(c)
	if err != nil {
		return err
	}
	query := request.NewQuery(c.Request)
	// With ?attachmentMark=, the events get placeholders instead of attachments, and the client fetches these separately.
	freshness, mark := replica.FreshnessOf(query), attachment.MarkOf(query)
	if query.Err != nil {
		return query.Err
	}
	in, err := readConnect(c)
	if err != nil {
		return err
	}
	// The run's id is used only if the thread is empty: the client then gets the start and the end of a run with this id.
	if in.run == "" {
		in.run = runs.NewID(event.Tenant(id), "")
	}
	if in.thread != "" && in.thread != id {
		return response.Invalid("body", "threadId", "is not the thread of the path")
	}
	ctx := c.Request.Context()
	// Wait until this node's state is as fresh as the request demands, and has the writes that went through this node.
	if err := api.State.Settle(ctx, "", freshness); err != nil {
		return err
	}
	view, err := api.Threads.Thread(ctx, id, reads.ThreadQuery{Limit: 1})
	if err != nil {
		return err
	}
	if len(view.Runs) == 0 { // a node that is behind must not report that the thread is empty
		if err := api.State.Freshen(ctx); err != nil {
			return err
		}
		if view, err = api.Threads.Thread(ctx, id, reads.ThreadQuery{Limit: 1}); err != nil {
			return err
		}
	}
	if view.ActiveRun != nil {
		return api.Tails.Connect(c, view.ActiveRun.RunID, in.known, mark)
	}
	// true chooses server-sent events, and "connect" is the name of this feed in log messages.
	return api.Live.Serve(c, true, api.Threads.WatchThread(id), "connect", func(ctx context.Context, f *flow.Feed) error {
		f.Filter = mark.Filter()
		return api.connectEnded(ctx, f, id, in)
	})
}

// connectEnded sends a client the state of a thread that has no open run.
func (api *API) connectEnded(ctx context.Context, f *flow.Feed, id event.ThreadID, in *connectInput) error {
	var frames []byte
	// Folds.BuildResponse counts the frames in the node's memory budget for responses, until free is called.
	free, err := api.Folds.BuildResponse(ctx, func(ctx context.Context) ([]byte, error) {
		events, err := api.history().connectEventsOfIdle(ctx, id, in)
		for _, raw := range events {
			frames = sse.AppendJSON(frames, raw)
		}
		return frames, err
	})
	if err != nil {
		return err
	}
	defer free()
	if err := f.Open(); err != nil {
		return err
	}
	return f.Send(frames)
}

// pendingInterrupts returns the JSON of the interrupts that still wait for a decision. The end of the last run shows them to a
// client that connects.
func pendingInterrupts(interrupts []event.Interrupt) []json.RawMessage {
	var pending []json.RawMessage
	for _, i := range interrupts {
		if i.Status == event.InterruptPending {
			pending = append(pending, i.Interrupt)
		}
	}
	return pending
}

// connectInput is the part of a RunAgentInput that runlog reads.
type connectInput struct {
	thread event.ThreadID
	run    event.RunID
	known  []string // ids of the client's messages, in the client's order
}

// byteOrderMark is at the start of files from some editors.
const byteOrderMark = "\ufeff"

// readConnect reads a RunAgentInput while it arrives, with only one message in memory.
func readConnect(c *gin.Context) (*connectInput, error) {
	if err := request.CheckEncoding(c.Request.Header); err != nil {
		return nil, err
	}
	in := &connectInput{}
	body := bufio.NewReader(http.MaxBytesReader(flow.Unwrap(c.Writer), c.Request.Body, maxConnectBytes))
	if start, _ := body.Peek(len(byteOrderMark)); string(start) == byteOrderMark {
		_, _ = body.Discard(len(byteOrderMark)) // Peek has put it into the buffer
	}
	dec := json.NewDecoder(body)
	err := in.read(dec)
	var tooLong *http.MaxBytesError
	switch {
	case err == nil, response.IsInvalid(err), errors.As(err, &tooLong):
		return in, err
	case errors.Is(err, io.EOF) && dec.InputOffset() == 0:
		return in, nil // an empty body is allowed
	case errors.As(err, new(*json.SyntaxError)), errors.As(err, new(*json.UnmarshalTypeError)), errors.Is(err, errNotObject):
		return nil, response.Invalid("body", "", "is not a RunAgentInput")
	}
	return nil, request.BodyError(err)
}

var errNotObject = errors.New("not an object")

func (in *connectInput) read(dec *json.Decoder) error {
	t, err := dec.Token()
	if err == nil && t == nil && !dec.More() {
		return nil // null is an empty body, as in request.ParseBody
	}
	if err != nil || t != json.Delim('{') {
		return errors.Join(err, errNotObject)
	}
	for dec.More() {
		name, err := dec.Token()
		if err != nil {
			return err
		}
		switch name {
		case "threadId":
			err = decodeID(dec, "threadId", (*string)(&in.thread))
		case "runId":
			err = decodeID(dec, "runId", (*string)(&in.run))
		case "messages":
			err = in.readMessages(dec)
		default:
			for _, known := range []string{"threadId", "runId", "messages"} {
				if request.Misspelled(name.(string), known) {
					return response.Invalid("body", name.(string), "is not known; the field is called "+known)
				}
			}
			var skipped json.RawMessage
			err = dec.Decode(&skipped)
		}
		if err != nil {
			return err
		}
	}
	_, err = dec.Token()
	return err
}

func decodeID(dec *json.Decoder, name string, to *string) error {
	var s *string
	if err := dec.Decode(&s); err != nil || s == nil || *s == "" {
		return err
	}
	*to = *s
	return request.CheckID("body", name, *s)
}

func (in *connectInput) readMessages(dec *json.Decoder) error {
	t, err := dec.Token()
	if err != nil || t == nil {
		return err
	}
	if t != json.Delim('[') {
		return response.Invalid("body", "messages", "must be an array")
	}
	for dec.More() {
		var m struct{ ID string }
		if err := dec.Decode(&m); err != nil {
			return err
		}
		if len(in.known) == maxKnownIDs {
			return response.Invalid("body", "messages", "has over "+strconv.Itoa(maxKnownIDs)+" elements")
		}
		in.known = append(in.known, m.ID)
	}
	_, err = dec.Token()
	return err
}
