package bucket

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// hedgeAfter is the time without a response after which a request is sent once more. Each hedgeRate bytes of its body
	// add a second. maxCopies counts the original request, too. The continuous backup may be at most 5 s behind the cluster, and
	// these values keep that promise even if two requests in a row hang.
	hedgeAfter = 1500 * time.Millisecond
	hedgeRate  = 8 << 20
	maxCopies  = 3
	// hedgedBytes is the largest body that is sent more than once. [transport.RoundTrip] keeps larger ones away from the hedger.
	hedgedBytes = 16 << 20
	// hedgeRest is how long no copies are sent after copies have not helped.
	hedgeRest = 10 * time.Second
)

// hedger sends a copy of a request that gets no response, and returns the first response. A single request to S3 can hang while
// all others are quick. The first request is not cancelled, so a server that is always slow loses no time.
type hedger struct {
	next      http.RoundTripper
	restUntil atomic.Pointer[time.Time]
}

// copyResult is the result of one copy of a request.
type copyResult struct {
	number int // of the copy, from 0
	resp   *http.Response
	err    error
}

// RoundTrip implements [http.RoundTripper].
func (h *hedger) RoundTrip(r *http.Request) (*http.Response, error) {
	if rest := h.restUntil.Load(); rest != nil && time.Now().Before(*rest) {
		return h.next.RoundTrip(r)
	}
	body, err := takeBody(r)
	if err != nil {
		return nil, err
	}
	var cancels []context.CancelFunc
	var running sync.WaitGroup
	results := make(chan copyResult, maxCopies)
	send := func() {
		ctx, cancel := context.WithCancel(r.Context())
		request, number := r.Clone(ctx), len(cancels)
		cancels = append(cancels, cancel)
		if len(body) > 0 {
			request.Body = io.NopCloser(bytes.NewReader(body))
		}
		running.Go(func() {
			resp, err := h.next.RoundTrip(request)
			results <- copyResult{number, resp, err}
		})
	}
	first := awaitFirst(results, send, hedgeAfter+time.Duration(len(body))*time.Second/hedgeRate)
	// Cancel the copies that have lost. The winner keeps its context until the caller closes the body, unless it has failed.
	for number, cancel := range cancels {
		if number != first.number || first.err != nil {
			cancel()
		}
	}
	running.Wait()
	close(results)
	for loser := range results {
		if loser.err == nil {
			loser.resp.Body.Close()
		}
	}
	// Copies were sent, but the original request has won all the same. So the server is slow for every request, and copies only
	// add to its work. Send none for a while.
	if len(cancels) > 1 && first.number == 0 && first.err == nil {
		h.restUntil.Store(new(time.Now().Add(hedgeRest)))
	}
	if first.err == nil {
		first.resp.Body = cancellingBody{first.resp.Body, cancels[first.number]}
	}
	return first.resp, first.err
}

// awaitFirst calls send now and after each pause, at most maxCopies times, until there is a result.
func awaitFirst(results <-chan copyResult, send func(), pause time.Duration) copyResult {
	ticker := time.NewTicker(pause)
	defer ticker.Stop()
	for range maxCopies {
		send()
		select {
		case first := <-results:
			return first
		case <-ticker.C:
		}
	}
	return <-results
}

// takeBody reads and closes the body of a request.
func takeBody(r *http.Request) ([]byte, error) {
	if r.Body == nil {
		return nil, nil
	}
	defer r.Body.Close()
	body := make([]byte, r.ContentLength)
	_, err := io.ReadFull(r.Body, body)
	return body, err
}

// cancellingBody ends the context of its request when it is closed.
type cancellingBody struct {
	io.ReadCloser
	cancel context.CancelFunc
}

func (b cancellingBody) Close() error {
	defer b.cancel()
	return b.ReadCloser.Close()
}
