package client

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/rawjson"
)

// This file has the types of one attempt: the [call], and its [response] or [failure]. It also decides from a failure
// whether a retry is possible.

// call is one request that any server may serve.
type call struct {
	method string
	path   string // escaped, from the root
	query  url.Values
	header http.Header
	body   []byte
	// batch has the conditions of an append. They become headers only if it is not sent through an append stream.
	batch *event.Batch
	// repeatable is true if sending the request twice has the same effect as sending it once.
	repeatable bool
	// finalCode is the code of a problem that ends the call, although its status allows a retry. It can be empty.
	finalCode string
	// firstAttempt makes the first attempt through an append stream, instead of a request of its own. It returns neither a
	// response nor a failure if it sent nothing. It is nil for all calls but appends.
	firstAttempt func(ctx context.Context, timeout time.Duration) (*response, *failure)
	// timeout limits one attempt of a repeatable call. 0 means Config.AttemptTimeout.
	timeout time.Duration
	// waitUntil is how long the server may wait before it responds. The time limits count from then on. It is zero for
	// most calls.
	waitUntil time.Time
	// isLongPoll is true for a waiting call without an effect. Such a call cannot tell a hanging server from one without
	// news. So it moves to the next server as soon as another call has had to leave this one.
	isLongPoll bool
	// sendsClock adds the time of each attempt, so that the node can convert a time in the body to its own clock.
	sendsClock bool
	// encode replaces body if each attempt has another one. It can be nil.
	encode func() ([]byte, error)
}

// waitingCall returns a repeatable POST that the server may hold for some time. body gets what is left of that time, so a
// retry does not wait longer than the first attempt.
func waitingCall(path string, wait time.Duration, body func(waitMs int64) any) *call {
	r := &call{method: http.MethodPost, path: path, repeatable: true, waitUntil: time.Now().Add(wait)}
	r.encode = func() ([]byte, error) {
		// The time is rounded up to whole milliseconds.
		return rawjson.Marshal(body((r.remainingWait() + time.Millisecond - 1).Milliseconds()))
	}
	return r
}

// remainingWait returns how long the server may still wait before it responds.
func (r *call) remainingWait() time.Duration {
	if r.waitUntil.IsZero() {
		return 0
	}
	return max(time.Until(r.waitUntil), 0)
}

// response is a successful response.
type response struct {
	status int
	header http.Header
	body   []byte
	token  string // of a write
	// appended is the result of an append through an append stream. Such a response has neither header nor body.
	appended *Appended
	// repeated is true if an earlier attempt of the same call may have been carried out.
	repeated bool
}

// failure describes one failed attempt and says whether a retry is possible.
type failure struct {
	err        error
	final      bool          // every server would respond in the same way
	ambiguous  bool          // the request may have been carried out
	resent     bool          // net/http had already sent the request on a connection that closed without a response
	retryAfter time.Duration // from the server's Retry-After
}

// classifyResponse classifies a response that is not the expected one.
func classifyResponse(resp *http.Response) *failure {
	f := classify(resp.StatusCode, readProblem(resp))
	if !f.final && !f.ambiguous {
		f.retryAfter = retryAfter(resp.Header)
	}
	return f
}

// classify decides from the status, and from err, whether the call may be retried.
func classify(status int, err error) *failure {
	f := &failure{err: err}
	if _, ok := errors.AsType[event.Refusal](f.err); ok {
		f.final = true
		return f
	}
	p, isProblem := errors.AsType[*Problem](err)
	switch {
	case !isProblem:
		// The body of the error response was cut off, so nobody knows what has happened to the request.
		f.ambiguous = true
		return f
	case p.Code == "":
		// Each problem of runlog has a code, so this response is from a proxy.
		return proxyFailure(p)
	}
	switch status {
	case http.StatusServiceUnavailable, http.StatusTooManyRequests:
		// Nothing was written, and another attempt may succeed.
	case http.StatusInternalServerError, http.StatusBadGateway, http.StatusGatewayTimeout:
		// The request may have been carried out, unless the node has only failed to read a run from the archive.
		f.ambiguous = !errors.Is(err, event.ErrArchiveDamaged)
	default:
		f.final = true
	}
	return f
}

// retryAfter reads a Retry-After header in seconds, the form that runlog sends. It returns 0 for other forms, and above one hour.
func retryAfter(h http.Header) time.Duration {
	s, err := strconv.ParseFloat(h.Get("Retry-After"), 64)
	if err != nil || s < 0 || s > 3600 {
		return 0
	}
	return time.Duration(s * float64(time.Second))
}
