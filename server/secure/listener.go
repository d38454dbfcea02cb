package secure

import (
	"container/list"
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"sync"
	"time"

	"github.com/runlog/runlog/internal/firstbyte"
	"github.com/runlog/runlog/internal/socket"
)

// Listen returns a listener for HTTPS on l. With plain, it also accepts plain HTTP.
//
// Accept returns a connection only after its handshake. So the server can treat HTTP/1.1 and HTTP/2 in different ways.
// handshakes limits the connections that are in their handshake, or ready and not accepted. If there are more, the
// connection with the oldest handshake is closed.
func (f *Folder) Listen(l net.Listener, plain bool, handshakes int) net.Listener {
	return newHandshakeListener(l, f.HTTPS(), plain, handshakes, handshakeTimeout, f.logger)
}

func newHandshakeListener(l net.Listener, conf *tls.Config, plain bool, handshakes int, timeout time.Duration, logger *slog.Logger) *handshakeListener {
	g := &handshakeListener{Listener: l, conf: conf, plain: plain, timeout: timeout, logger: logger, accepted: make(chan accepted), waiting: make(chan struct{}, handshakes)}
	g.open, g.close = context.WithCancel(context.Background())
	g.running.Go(g.run)
	return g
}

const (
	// handshakeTimeout is the same as that of gateway.NewServer for a request's header.
	handshakeTimeout = 5 * time.Second
	// logEvery limits how often the log says that handshakes were ended.
	logEvery = 10 * time.Second
)

// handshakeListener accepts connections and makes the TLS handshake with them. The first byte of a connection says whether
// it uses TLS.
type handshakeListener struct {
	net.Listener
	conf     *tls.Config
	plain    bool // accept connections without TLS, too
	timeout  time.Duration
	logger   *slog.Logger
	logged   time.Time // when the log last said that handshakes were ended; only run uses it
	accepted chan accepted
	waiting  chan struct{} // has an element for each connection that Accept has not returned yet

	mu          sync.Mutex
	handshaking list.List // of net.Conn: those in their handshake, the oldest first

	open    context.Context // ends with Close
	close   context.CancelFunc
	running sync.WaitGroup
}

type accepted struct {
	conn net.Conn
	err  error
}

func (g *handshakeListener) run() {
	for {
		c, err := g.Listener.Accept()
		if err != nil {
			g.deliver(accepted{err: err})
			if errors.Is(err, net.ErrClosed) {
				return
			}
			continue // the caller of Accept decides how long to wait
		}
		// Each connection needs a slot in g.waiting. If none is free, closing the oldest handshake frees one, and the select waits for it.
		if len(g.waiting) == cap(g.waiting) {
			g.closeOldest()
		}
		select {
		case g.waiting <- struct{}{}:
			g.mu.Lock()
			element := g.handshaking.PushBack(c)
			g.mu.Unlock()
			g.running.Go(func() { g.prepare(c, element) })
		case <-g.open.Done():
			c.Close()
		}
	}
}

// prepare does the handshake of a connection, and passes the connection to Accept. element is its entry in g.handshaking.
func (g *handshakeListener) prepare(c net.Conn, element *list.Element) {
	defer func() { <-g.waiting }()
	_ = c.SetDeadline(time.Now().Add(g.timeout))
	stop := context.AfterFunc(g.open, func() { c.Close() })
	ready, err := g.handshake(c)
	g.mu.Lock()
	g.handshaking.Remove(element)
	g.mu.Unlock()
	// stop returns false if the listener was closed meanwhile.
	if !stop() || err != nil {
		c.Close()
		return
	}
	_ = c.SetDeadline(time.Time{}) // the server sets its own
	if !g.deliver(accepted{conn: ready}) {
		c.Close()
	}
}

// closeOldest makes room for a new connection. A client needs some milliseconds for its handshake, so the oldest one is probably
// a client that sends nothing.
func (g *handshakeListener) closeOldest() {
	g.mu.Lock()
	oldest := g.handshaking.Front()
	if oldest != nil {
		oldest.Value.(net.Conn).Close()
	}
	g.mu.Unlock()
	if oldest != nil && time.Since(g.logged) > logEvery {
		g.logged = time.Now()
		g.logger.Warn("too many clients have not finished their TLS handshake: the oldest are disconnected", "handshakes", cap(g.waiting))
	}
}

// handshake returns the connection from which the server reads its requests, with or without TLS. Both kinds go through
// [socket.Wrap], which limits what the kernel keeps for a slow reader. It also adds writes that do not wait, so that one
// goroutine can write to many readers.
func (g *handshakeListener) handshake(c net.Conn) (net.Conn, error) {
	if g.plain {
		// Peek consumes the first byte of c. The connection that it returns delivers that byte again.
		peeked, isTLS, err := firstbyte.Peek(c)
		if err != nil {
			return nil, err
		}
		if !isTLS {
			return socket.Wrap(peeked), nil
		}
		c = peeked
	}
	t := tls.Server(socket.Wrap(c), g.conf)
	// A failed handshake is passed on too. The HTTP server gets the same error from the connection, and tells a client without TLS
	// that this port needs it.
	_ = t.HandshakeContext(g.open)
	return t, nil
}

// deliver passes a connection or an error to Accept. It returns false if the listener is closed.
func (g *handshakeListener) deliver(a accepted) bool {
	select {
	case g.accepted <- a:
		return true
	case <-g.open.Done():
		return false
	}
}

// Accept implements net.Listener.
func (g *handshakeListener) Accept() (net.Conn, error) {
	select {
	case a := <-g.accepted:
		return a.conn, a.err
	case <-g.open.Done():
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener.
func (g *handshakeListener) Close() error {
	g.close()
	err := g.Listener.Close()
	g.running.Wait()
	return err
}
