package streams

import (
	"errors"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/gateway/access"
	"github.com/runlog/runlog/gateway/internal/createhint"
	"github.com/runlog/runlog/gateway/replica"
	"github.com/runlog/runlog/gateway/request"
	"github.com/runlog/runlog/gateway/response"
)

// API serves the Durable Streams protocol. Its handlers are the same for every kind of stream: a plain stream, a run, or
// the change feed. This file has the routes, the checks that all requests share, and PUT, POST, DELETE and HEAD. read.go
// has GET.
type API struct {
	streams *streams
	replica *replica.State
	reads   *reads
	control request.Handler // serves the paths below __ds, which are for subscriptions and name no stream

	knowsEra atomic.Bool // setCondition has let this node catch up, so it knows the last restore's time, which ETags contain
}

// Routes registers the handlers of this package. Every stream has two paths: the path of the protocol's own
// servers, and the path that TanStack AI's adapter uses.
func (api *API) Routes(route request.Router) {
	route(http.MethodGet, "/v1/streams", access.Some(event.MayRead), api.streams.plain.list)
	for _, prefix := range prefixes {
		path := prefix + "*name"
		serve := func(method string, h func(*gin.Context, stream) error) {
			route(method, path, access.InHandler, api.onStream(h))
		}
		serve(http.MethodPut, api.create)
		serve(http.MethodPost, api.append)
		serve(http.MethodGet, api.get)
		serve(http.MethodDelete, api.delete)
		route(http.MethodOptions, path, access.Nothing, optionsStream)
	}
}

// maxBody limits the body of one write: the largest message and a batch. The "published producer", which is the writer in the
// protocol's own client library, fills a batch of 1 MiB and then adds one more message.
const maxBody = event.MaxEventBytes + 2<<20

// onStream returns the handler of an operation on the stream in the path. It finds the stream, and checks the caller, the
// parameters and the conditional headers.
func (api *API) onStream(h func(*gin.Context, stream) error) request.Handler {
	return func(c *gin.Context) error {
		BrowserHeaders(c.Writer.Header())
		name, err := nameOf(c)
		if err == nil && isControl(name) {
			if err := request.RefuseCondition(c.Request); err != nil {
				return err
			}
			return api.control(c)
		}
		// A caller without a valid credential gets that error first, also if the name is wrong.
		if _, refused := access.Authenticate(c); refused != nil {
			return refused
		}
		if err != nil {
			return err
		}
		s, err := api.streams.find(name)
		if err != nil {
			return err
		}
		if err := allow(c, s); err != nil {
			return err
		}
		if err := refuseFeedFilters(c); err != nil {
			return err
		}
		if err := api.setCondition(c, s); err != nil {
			return err
		}
		if run, ok := s.(runStream); ok {
			return run.onRun(c, h)
		}
		return h(c, s)
	}
}

// BrowserHeaders allow pages of other origins to use streams, and prevent browsers from reading a stream as
// another content type. Every response has them.
func BrowserHeaders(h http.Header) {
	response.AllowPages(h, "")
	response.AllowRequests(h)
	h["X-Content-Type-Options"] = noSniff
	h["Cross-Origin-Resource-Policy"] = crossOrigin
}

var (
	noSniff     = []string{"nosniff"}
	crossOrigin = []string{"cross-origin"}
	allMethods  = []string{"GET, POST, PUT, DELETE, HEAD, OPTIONS"}
)

func optionsStream(c *gin.Context) error {
	h := c.Writer.Header()
	BrowserHeaders(h)
	h["Allow"] = allMethods
	h.Set("Access-Control-Max-Age", "86400")
	c.Writer.WriteHeader(http.StatusNoContent)
	return nil
}

// IsPath reports whether a request is for a stream.
func IsPath(path string) bool {
	for _, p := range prefixes {
		if strings.HasPrefix(path, p) {
			return true
		}
	}
	return false
}

// create is PUT.
func (api *API) create(c *gin.Context, s stream) error {
	h := header{c.Request.Header}
	r := &createRequest{contentType: h.mediaType(), closed: h.closes(), header: h.Header}
	var err error
	if r.ttlSeconds, r.expiresAt, err = h.lifetime(); err != nil {
		return err
	}
	if r.fork, err = forkHeaders(h); err != nil {
		return err
	}
	// The caller must be allowed to read the source of a fork.
	if err := access.Of(c.Request.Context()).Fork(c.Request.Context(), r.fork.command()); err != nil {
		return err
	}
	b, err := request.ReadBodyUpTo(c, maxBody)
	if err != nil {
		return err
	}
	// b is a reused buffer, and b.In has the request's bytes.
	r.body = b.In
	v, created, index, err := s.create(c.Request.Context(), r)
	if err != nil {
		return explainCreateError(err) // b may still be read, so it is not freed
	}
	b.Free()
	replica.SetToken(c, index) // with this token, the client can read its write on any node
	setStreamHeaders(c, &v)
	if !created {
		c.Writer.WriteHeader(http.StatusOK)
		return nil
	}
	c.Writer.Header().Set("Location", location(c.Request))
	c.Writer.WriteHeader(http.StatusCreated)
	return nil
}

// explainCreateError tells apart two causes of a refusal: the new stream's name belongs to a deleted stream, or the
// fork's source is deleted.
func explainCreateError(err error) error {
	var source *event.ForkSource
	switch {
	case errors.Is(err, event.ErrStreamGone):
		return response.ErrNameTaken
	case errors.As(err, &source) && source.Gone:
		return response.ErrForkSourceGone
	}
	return explainBodyError(err)
}

// explainBodyError turns a syntax error into a problem that names the body as the invalid input. It returns other errors unchanged.
func explainBodyError(err error) error {
	if syntax, ok := errors.AsType[*event.SyntaxError](err); ok {
		reason, _ := strings.CutPrefix(syntax.Reason, "the body ")
		return response.Invalid("body", "", reason)
	}
	return err
}

// setStreamHeaders sets the headers that describe a stream and its tail.
func setStreamHeaders(c *gin.Context, s *command.Stream) {
	h := c.Writer.Header()
	h["Content-Type"] = []string{s.ContentType}
	h["Stream-Next-Offset"] = []string{formatOffset(s.Tail)}
	if s.Closed {
		h["Stream-Closed"] = isTrue
	}
}

var isTrue = []string{"true"}

// append is POST.
func (api *API) append(c *gin.Context, s stream) error {
	h := header{c.Request.Header}
	r := &appendRequest{close: h.closes(), header: h.Header}
	var err error
	if r.seq, err = h.seq(); err != nil {
		return err
	}
	if r.producer, err = request.Producer(h.Header); err != nil {
		return err
	}
	b, err := request.ReadBodyUpTo(c, maxBody)
	if err != nil {
		return err
	}
	if r.body = b.In; len(r.body) > 0 {
		if r.contentType = h.mediaType(); r.contentType == "" {
			return response.Invalid("header", "Content-Type", "is missing; it must be the stream's")
		}
	} else if !r.close {
		return response.Invalid("body", "", "is empty; an append holds at least one message")
	}
	res, index, err := s.append(c.Request.Context(), r)
	if err != nil {
		refusalHeaders(c.Writer.Header(), r, err)
		return createhint.HowToCreate(explainBodyError(err), "send PUT to the same path") // b may still be read, so it is not freed
	}
	b.Free()
	replica.SetToken(c, index)
	out := c.Writer.Header()
	out["Stream-Next-Offset"] = []string{formatOffset(res.Stream.Tail)}
	if res.Stream.Closed {
		out["Stream-Closed"] = isTrue
	}
	if r.producer.Numbered() {
		out["Producer-Epoch"] = []string{strconv.FormatUint(res.ProducerEpoch, 10)}
		out["Producer-Seq"] = []string{strconv.FormatUint(res.ProducerSeq, 10)}
	}
	// In the protocol, 200 tells a producer that its messages were written. A duplicate, a mere close and an append without
	// producer headers get 204.
	if r.producer.Numbered() && !res.Duplicate && len(r.body) > 0 {
		c.Writer.WriteHeader(http.StatusOK)
		return nil
	}
	c.Writer.WriteHeader(http.StatusNoContent)
	return nil
}

// refusalHeaders adds the headers of the protocol to a rejected append.
func refusalHeaders(h http.Header, r *appendRequest, err error) {
	number := func(name string, n uint64) { h[name] = []string{strconv.FormatUint(n, 10)} }
	var closed *event.StreamClosed
	var gap *event.ProducerGap
	var fenced *event.ProducerFenced
	switch {
	case errors.As(err, &closed):
		h["Stream-Closed"] = isTrue
		h["Stream-Next-Offset"] = []string{formatOffset(closed.Tail)}
		if r.producer.Numbered() {
			// Without these headers, the published producer thinks that the conflict is temporary and retries
			// for ever. If the expected number is the one that it sent, it gives up.
			number("Producer-Expected-Seq", r.producer.Seq)
			number("Producer-Received-Seq", r.producer.Seq)
		}
	case errors.As(err, &gap):
		number("Producer-Expected-Seq", gap.ExpectedSeq)
		number("Producer-Received-Seq", gap.ReceivedSeq)
	case errors.As(err, &fenced):
		number("Producer-Epoch", fenced.CurrentProducerEpoch)
	}
}

// delete is DELETE.
func (api *API) delete(c *gin.Context, s stream) error {
	index, err := s.delete(c.Request.Context(), c.Request.Header)
	if err != nil {
		return err
	}
	replica.SetToken(c, index)
	c.Writer.WriteHeader(http.StatusNoContent)
	return nil
}

// head is HEAD. It has no route of its own: get calls it.
func (api *API) head(c *gin.Context, s stream) error {
	ctx := c.Request.Context()
	if err := api.replica.Freshen(ctx); err != nil {
		return err
	}
	v, err := s.head(ctx)
	if err != nil {
		return err
	}
	setStreamHeaders(c, &v)
	h := c.Writer.Header()
	h["Cache-Control"] = noStore
	h["Etag"] = []string{api.reads.etags.of(&v, 0, v.Tail, v.Closed)}
	if v.TTLSeconds != nil {
		h["Stream-Ttl"] = []string{strconv.FormatInt(*v.TTLSeconds, 10)}
	}
	if v.ExpiresAt != nil {
		h["Stream-Expires-At"] = []string{time.UnixMilli(int64(*v.ExpiresAt)).UTC().Format("2006-01-02T15:04:05.000Z07:00")}
	}
	c.Writer.WriteHeader(http.StatusOK)
	return nil
}

var noStore = []string{"no-store"}
