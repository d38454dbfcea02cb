package load

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/runlog/runlog/internal/sleep"
)

// Followers are connections that read the same live stream of server-sent events. They count the events and ignore
// their content.
type Followers struct {
	events atomic.Int64
	lost   atomic.Int64 // connections that the server has ended
	conns  []io.ReadCloser
	wait   sync.WaitGroup
}

// followDials is the number of connections that [Follow] opens at the same time. A listener's queue is limited.
const followDials = 64

// Follow opens n connections to host:port and requests path on each of them.
func Follow(ctx context.Context, addr, path string, n int) (*Followers, error) {
	// secure has the credential and the TLS settings of this process (conn.go).
	request := fmt.Appendf(nil, "GET %s HTTP/1.1\r\nHost: %s\r\nAccept: text/event-stream\r\n%s\r\n", path, addr, secure.header)
	return follow(n, func() (io.ReadCloser, error) {
		conn, err := dial(ctx, addr)
		if err != nil {
			return nil, err
		}
		_, err = conn.Write(request)
		return conn, err
	})
}

// FollowHTTP2 is like [Follow], with HTTP/2. Each reader has its own connection, as a browser does.
func FollowHTTP2(ctx context.Context, addr, path string, n int) (*Followers, error) {
	if secure.tls == nil {
		return nil, errors.New("HTTP/2 needs a cluster with TLS, and its access file")
	}
	transport := &http.Transport{TLSClientConfig: secure.tls.Clone(), Protocols: new(http.Protocols), DisableCompression: true}
	transport.Protocols.SetHTTP2(true)
	return follow(n, func() (io.ReadCloser, error) {
		request, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+addr+path, nil)
		if err != nil {
			return nil, err
		}
		request.Header = http.Header{"Accept": {"text/event-stream"}, "Authorization": {secure.authorization}}
		conn, err := transport.NewClientConn(ctx, "https", addr)
		if err != nil {
			return nil, err
		}
		response, err := conn.RoundTrip(request)
		if err != nil {
			return nil, errors.Join(err, conn.Close())
		}
		return struct {
			io.Reader
			io.Closer
		}{response.Body, conn}, nil
	})
}

// follow opens n streams and reads them. If open returns a stream with an error, follow closes it.
func follow(n int, open func() (io.ReadCloser, error)) (*Followers, error) {
	f := &Followers{conns: make([]io.ReadCloser, n)}
	errs := make([]error, followDials)
	var dials sync.WaitGroup
	for first := range followDials {
		dials.Go(func() {
			for i := first; i < n && errs[first] == nil; i += followDials {
				f.conns[i], errs[first] = open()
			}
		})
	}
	dials.Wait()
	if err := errors.Join(errs...); err != nil {
		f.Close()
		return nil, err
	}
	for _, conn := range f.conns {
		f.wait.Go(func() { f.read(conn) })
	}
	return f, nil
}

// dataLine begins the line of each event that has content. [Follow] does not decode HTTP's chunked encoding, so the sizes of the
// chunks are in the text, too. They are hexadecimal numbers, and cannot look like this.
var dataLine = []byte("\ndata")

func (f *Followers) read(conn io.Reader) {
	defer f.lost.Add(1)
	buf, carried := make([]byte, 2048), 0
	for {
		n, err := conn.Read(buf[carried:])
		if err != nil {
			return
		}
		n += carried
		if found := bytes.Count(buf[:n], dataLine); found > 0 {
			f.events.Add(int64(found))
		}
		carried = copy(buf, buf[max(0, n-len(dataLine)+1):n]) // the text can be divided between two reads
	}
}

// Events returns the number of events that all connections together have received.
func (f *Followers) Events() int64 { return f.events.Load() }

// Lost returns the number of connections that the server has ended.
func (f *Followers) Lost() int64 { return f.lost.Load() }

// Await returns when the connections have received that many events in total.
func (f *Followers) Await(ctx context.Context, events int64) error {
	for f.Events() < events {
		if f.Lost() > 0 {
			return fmt.Errorf("the server has ended %d of %d connections", f.Lost(), len(f.conns))
		}
		if sleep.For(ctx, 5*time.Millisecond) != nil {
			return fmt.Errorf("%d of %d events have arrived: %w", f.Events(), events, context.Cause(ctx))
		}
	}
	return nil
}

// Close closes the connections.
func (f *Followers) Close() {
	for _, conn := range f.conns {
		if conn != nil {
			conn.Close()
		}
	}
	f.wait.Wait()
}
