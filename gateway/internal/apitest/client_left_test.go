package apitest

import (
	"bufio"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"time"

	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/gateway"
	"github.com/runlog/runlog/internal/test/await"
)

// leaderless is a log whose appends wait for a leader that never comes.
type leaderless struct {
	gateway.Log
	waits, ended chan struct{}
}

func (l *leaderless) Propose(ctx context.Context, _ command.Command) (command.Result, error) {
	l.waits <- struct{}{}
	<-ctx.Done()
	l.ended <- struct{}{}
	return command.Result{}, context.Cause(ctx)
}

// raw opens a connection, and returns a function that sends a request and reads the response's header and body.
func (h *harness) raw() (conn net.Conn, roundTrip func(request string) string) {
	h.t.Helper()
	conn, err := net.Dial("tcp", h.srv.Listener.Addr().String())
	if err != nil {
		h.t.Fatal(err)
	}
	cleanup(h.t, func() { conn.Close() })
	responses := bufio.NewReader(conn)
	return conn, func(request string) string {
		h.t.Helper()
		if err := conn.SetDeadline(time.Now().Add(await.Limit)); err != nil {
			h.t.Fatal(err)
		}
		if _, err := io.WriteString(conn, request); err != nil {
			h.t.Fatal(err)
		}
		resp, err := http.ReadResponse(responses, nil)
		if err != nil {
			h.t.Fatal(err)
		}
		body, err := io.ReadAll(resp.Body)
		if err != nil {
			h.t.Fatal(err)
		}
		return fmt.Sprintf("%d %s", resp.StatusCode, body)
	}
}

func appendRequest(body string) string {
	return fmt.Sprintf("POST /v1/runs/r/events HTTP/1.1\r\nHost: x\r\nContent-Length: %d\r\n\r\n%s", len(body), body)
}

// If the client of an append leaves while there is no leader, the append is taken back.
func TestClientLeavesBeforeItsAppend(t *testing.T) {
	t.Parallel()
	log := &leaderless{waits: make(chan struct{}), ended: make(chan struct{})}
	h := start(t, func(c *gateway.Config) { log.Log, c.Log = c.Log, log })
	conn, _ := h.raw()
	if _, err := io.WriteString(conn, appendRequest(custom(1))); err != nil {
		t.Fatal(err)
	}
	<-log.waits
	conn.Close()
	<-log.ended
}

// greeted accepts connections with TLS whose handshake has ended, as secure.Folder does.
type greeted struct {
	net.Listener
	conf *tls.Config
}

func (l greeted) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	t := tls.Server(c, l.conf)
	return t, t.Handshake()
}

// A client with TLS says goodbye before it leaves, so there are unread bytes on its connection.
func TestClientLeavesWithTLS(t *testing.T) {
	t.Parallel()
	log := &leaderless{waits: make(chan struct{}), ended: make(chan struct{})}
	h := start(t, func(c *gateway.Config) { log.Log, c.Log = c.Log, log })
	certified := httptest.NewTLSServer(nil)
	defer certified.Close()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	srv := gateway.NewServer(h.gw, nil)
	var serving sync.WaitGroup
	serving.Go(func() {
		_ = srv.Serve(gateway.Listener(greeted{l, &tls.Config{Certificates: certified.TLS.Certificates}}))
	})
	defer serving.Wait()
	defer srv.Close()
	conn, err := tls.Dial("tcp", l.Addr().String(), &tls.Config{InsecureSkipVerify: true})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := io.WriteString(conn, appendRequest(custom(1))); err != nil {
		t.Fatal(err)
	}
	<-log.waits
	conn.Close()
	<-log.ended
}

// A connection can carry appends, also several at once, and then a tail. The server notices when the client of this tail
// leaves.
func TestClientLeavesItsTail(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.run("r")
	conn, roundTrip := h.raw()
	for i := range 3 {
		if got, want := roundTrip(appendRequest(custom(1))), fmt.Sprintf(`200 {"firstOffset":%d,"tail":%d,"duplicate":false}`, i+1, i+2); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
	if got, want := roundTrip(appendRequest(custom(1))+appendRequest(custom(1))), `200 {"firstOffset":4,"tail":5,"duplicate":false}`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	if got, want := roundTrip("GET /v1/runs/r/events HTTP/1.1\r\nHost: x\r\nAccept: text/event-stream\r\n\r\n"), `200 {"firstOffset":5,"tail":6,"duplicate":false}`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	h.awaitWatchers("r", 1)
	conn.Close()
	h.awaitWatchers("r", 0)
}
