package bucket

import (
	"bytes"
	"context"
	"io"
	"net"
	"net/http"
	"time"

	"github.com/minio/minio-go/v7"
)

const (
	// stallTime is how long a connection can be without progress before its request fails.
	stallTime = 20 * time.Second
	// completionStallTime is the same for the request that completes an upload in parts. Ceph sends nothing while it works.
	completionStallTime = 3 * time.Minute
	// idleConnections is how many connections stay open for later requests. The runs of a thread are read in parallel.
	idleConnections = 128
	// xmlBytes limits a response with settings of the bucket.
	xmlBytes = 5 << 20
)

// transport is the HTTP transport of minio-go. It has three jobs. It hedges small requests: if one gets no response, a copy is
// sent. It fails a request that makes no progress (a stall), with a longer limit for the request that completes a multipart
// upload. And it stores the raw body of a response if the caller has asked for it with [captureResponseBody].
type transport struct {
	usual, completion http.RoundTripper
	hedged            *hedger
}

func newTransport(secure bool) (*transport, error) {
	usual, err := newWatchedTransport(secure, stallTime)
	if err != nil {
		return nil, err
	}
	completion, err := newWatchedTransport(secure, completionStallTime)
	if err != nil {
		return nil, err
	}
	return &transport{usual: usual, completion: completion, hedged: &hedger{next: usual}}, nil
}

// RoundTrip implements [http.RoundTripper].
func (t *transport) RoundTrip(r *http.Request) (resp *http.Response, err error) {
	switch ofUpload := r.URL.Query().Has("uploadId"); {
	case ofUpload && r.Method == http.MethodPost:
		// This request completes a multipart upload.
		return t.completion.RoundTrip(r)
	case ofUpload, r.Method == http.MethodPost, r.ContentLength < 0, r.ContentLength > hedgedBytes:
		// These requests are not hedged. A late copy of an upload's part could change the part's ETag. A POST begins an upload, so
		// a copy would begin a second one. And the hedger keeps the body in memory, so it must have a known, small size.
		return t.usual.RoundTrip(r)
	}
	resp, err = t.hedged.RoundTrip(r)
	if body, ok := r.Context().Value(responseBodyKey{}).(*[]byte); ok && err == nil {
		defer resp.Body.Close()
		if *body, err = io.ReadAll(io.LimitReader(resp.Body, xmlBytes)); err != nil {
			return nil, err
		}
		resp.Body = io.NopCloser(bytes.NewReader(*body))
	}
	return resp, err
}

type responseBodyKey struct{}

// captureResponseBody returns a context in which each request stores the raw body of its response. The caller needs it because
// minio-go drops the XML elements that it does not know.
func captureResponseBody(ctx context.Context, body *[]byte) context.Context {
	return context.WithValue(ctx, responseBodyKey{}, body)
}

// newWatchedTransport returns a transport whose requests fail when they make no progress for the given time. A limit for
// the whole request would not suit both small and very large objects.
func newWatchedTransport(secure bool, stall time.Duration) (*http.Transport, error) {
	transport, err := minio.DefaultTransport(secure)
	if err != nil {
		return nil, err
	}
	transport.MaxIdleConnsPerHost = idleConnections
	// The deadline of watchedConn also runs while a connection is idle. So close an idle one well before that deadline.
	transport.IdleConnTimeout = min(stall, stallTime) * 3 / 4
	transport.ResponseHeaderTimeout = 0 // no limit: watchedConn limits the wait for the response
	dialer := net.Dialer{Timeout: min(stall, stallTime)}
	transport.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dialer.DialContext(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return watchedConn{conn, stall}, nil
	}
	return transport, nil
}

// watchedConn moves both deadlines with every read and write. So the wait for a response begins with the last write.
type watchedConn struct {
	net.Conn
	stall time.Duration
}

func (c watchedConn) Read(p []byte) (int, error) {
	_ = c.SetDeadline(time.Now().Add(c.stall)) // it fails only on a closed connection, and then Read fails too
	return c.Conn.Read(p)
}

func (c watchedConn) Write(p []byte) (int, error) {
	_ = c.SetDeadline(time.Now().Add(c.stall))
	return c.Conn.Write(p)
}
