package client_test

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/internal/test/mocknode"
	"github.com/runlog/runlog/internal/test/pipes"
)

// bubble has servers and clients in virtual time. It is for tests in which a time limit must pass, and no other one may.
// Pipes replace the sockets, because virtual time does not pass while a goroutine waits for a socket.
type bubble struct {
	t       *testing.T
	servers map[string]*pipes.Listener // by address; a test adds one only while no request is running
}

// inBubble runs a test in virtual time, in parallel with others.
func inBubble(t *testing.T, test func(*testing.T, *bubble)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		test(t, &bubble{t, map[string]*pipes.Listener{}})
		time.Sleep(time.Minute) // a client ends its stream of appends by itself, and the bubble must not end before
	})
}

// serve starts a server with the test's handler and returns its URL.
func (b *bubble) serve(h http.HandlerFunc) string { return b.serveAll(mocknode.WithLevel(h)) }

// serveAll is like serve, but h also gets the requests for the level.
func (b *bubble) serveAll(h http.HandlerFunc) string {
	addr := fmt.Sprintf("n%d:80", len(b.servers))
	l := pipes.Listen(addr)
	b.servers[addr] = l
	s := &http.Server{Handler: typed(h)}
	go s.Serve(l)
	b.t.Cleanup(func() { s.Close() })
	return "http://" + addr
}

// deadServer returns the URL of a server that refuses connections.
func (b *bubble) deadServer() string { return "http://dead:80" }

// client returns a client with the default time limits.
func (b *bubble) client(servers ...string) *client.Client {
	b.t.Helper()
	transport := &http.Transport{DialContext: b.dial, MaxIdleConnsPerHost: 64}
	b.t.Cleanup(transport.CloseIdleConnections)
	return connect(b.t, client.Config{Servers: servers, HTTPClient: &http.Client{Transport: transport}})
}

func (b *bubble) dial(ctx context.Context, _, addr string) (net.Conn, error) {
	l := b.servers[addr]
	if l == nil {
		return nil, syscall.ECONNREFUSED
	}
	return l.Dial(ctx)
}
