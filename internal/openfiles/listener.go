package openfiles

import (
	"errors"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

const (
	// retryEvery paces the attempts to find a slot for a new connection.
	retryEvery = 20 * time.Millisecond
	// logEvery is the minimum time between two equal log messages.
	logEvery = 10 * time.Second
)

// Guard returns a listener for s that gives it at most share.Clients connections at a time. It sets s.ConnState.
//
// When all of them are taken, a new client gets the slot of the connection that has been idle for the longest time. While
// none is idle, new clients wait, and the log says why. The same happens when the process has no descriptor left.
func Guard(l net.Listener, s *http.Server, share Share, logger *slog.Logger) net.Listener {
	g := &guard{Listener: l, share: share, slots: make(chan struct{}, share.Clients), logged: map[string]time.Time{}, closed: make(chan struct{}), logger: logger}
	s.ConnState = g.trackConnState
	return g
}

type guard struct {
	net.Listener
	share  Share
	slots  chan struct{} // holds an element for each connection
	conns  sync.Map      // net.Conn to *atomic.Int64: since when it is idle, in Unix nanoseconds; 0: it is not
	logger *slog.Logger
	logged map[string]time.Time // when the log last said what; only Accept uses it

	once   sync.Once
	closed chan struct{}
}

// trackConnState is the server's ConnState hook. It records since when a connection is idle, and frees the slot of a closed one.
func (g *guard) trackConnState(c net.Conn, state http.ConnState) {
	switch state {
	case http.StateIdle, http.StateActive:
		since := int64(0)
		if state == http.StateIdle {
			since = time.Now().UnixNano()
		}
		if idle, ok := g.conns.Load(c); ok {
			idle.(*atomic.Int64).Store(since)
		}
	case http.StateClosed, http.StateHijacked:
		if _, ok := g.conns.LoadAndDelete(c); ok {
			<-g.slots
		}
	}
}

// Accept implements net.Listener.
func (g *guard) Accept() (net.Conn, error) {
	for {
		c, err := g.Listener.Accept()
		switch {
		case errors.Is(err, syscall.EMFILE), errors.Is(err, syscall.ENFILE):
			g.warn("no file descriptor is left: new clients wait. Raise the limit of open files", "error", err)
			g.closeIdle()
			if err := g.pause(); err != nil {
				return nil, err
			}
		case err != nil:
			return nil, err
		default:
			return c, g.acquireSlot(c)
		}
	}
}

// acquireSlot waits for a free slot for a connection. On an error it closes the connection.
func (g *guard) acquireSlot(c net.Conn) error {
	for {
		select {
		case g.slots <- struct{}{}:
			g.conns.Store(c, new(atomic.Int64))
			return nil
		default:
		}
		if !g.closeIdle() {
			g.warn("clients hold all connections that they may have: new clients wait. Raise the limit of open files")
		}
		if err := g.pause(); err != nil {
			return errors.Join(err, c.Close())
		}
	}
}

// pause waits a moment for connections to end.
func (g *guard) pause() error {
	select {
	case <-time.After(retryEvery):
		return nil
	case <-g.closed:
		return net.ErrClosed
	}
}

// closeIdle closes the connection that has been idle for the longest time, if one is idle.
func (g *guard) closeIdle() bool {
	var longest net.Conn
	var since int64
	g.conns.Range(func(c, idle any) bool {
		if at := idle.(*atomic.Int64).Load(); at != 0 && (longest == nil || at < since) {
			longest, since = c.(net.Conn), at
		}
		return true
	})
	if longest == nil {
		return false
	}
	_ = longest.Close() // the server then reports the connection as closed, and trackConnState frees its slot
	return true
}

func (g *guard) warn(what string, attrs ...any) {
	if at, ok := g.logged[what]; ok && time.Since(at) < logEvery {
		return
	}
	g.logged[what] = time.Now()
	g.logger.Warn(what, append(attrs, "limit", g.share.Limit, "connections", len(g.slots), "forClients", g.share.Clients)...)
}

// Close implements net.Listener.
func (g *guard) Close() error {
	g.once.Do(func() { close(g.closed) })
	return g.Listener.Close()
}
