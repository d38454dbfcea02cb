package peer

import (
	"context"
	"fmt"
	"net"
	"net/rpc"
	"sync"
	"time"
)

// service is the prefix of the methods' names. It must stay stable.
const service = "Node"

// Server responds to the calls of other nodes.
type Server struct {
	receiver Receiver
	listener net.Listener
	running  sync.WaitGroup

	mu     sync.Mutex
	conns  map[net.Conn]struct{}
	closed bool
}

// Receiver returns the value that responds to the calls on one connection. Its exported methods must have the form that
// net/rpc needs. ctx ends when the other node has closed the connection.
type Receiver func(ctx context.Context) any

// Serve is [ServeEach] with the same value for all connections.
func Serve(l net.Listener, receiver any) (*Server, error) {
	return ServeEach(l, func(context.Context) any { return receiver })
}

// ServeEach responds to calls on l. Close it at the end.
func ServeEach(l net.Listener, receiver Receiver) (*Server, error) {
	s := &Server{receiver: receiver, listener: l, conns: make(map[net.Conn]struct{})}
	// This server is thrown away. It only checks the receiver's methods now, because each connection gets its own server.
	if err := rpc.NewServer().RegisterName(service, receiver(context.Background())); err != nil {
		return nil, fmt.Errorf("internal rpc: %w", err)
	}
	s.running.Go(s.accept)
	return s, nil
}

func (s *Server) accept() {
	for {
		c, err := s.listener.Accept()
		if err != nil {
			return // the listener is closed. It handles all other errors itself
		}
		s.mu.Lock()
		if s.closed {
			s.mu.Unlock()
			c.Close()
			return
		}
		s.conns[c] = struct{}{}
		s.mu.Unlock()
		s.running.Go(func() {
			s.serve(c)
			c.Close()
			s.mu.Lock()
			delete(s.conns, c)
			s.mu.Unlock()
		})
	}
}

// serve responds to the calls on one connection.
func (s *Server) serve(c net.Conn) {
	ctx, end := context.WithCancel(context.Background())
	defer end()
	server := rpc.NewServer()
	_ = server.RegisterName(service, s.receiver(ctx)) // ServeEach has checked it
	server.ServeConn(watchedConn{c, end})
}

// watchedConn calls ended when its input ends. net/rpc does not tell the running methods that their caller is gone.
type watchedConn struct {
	net.Conn
	ended func()
}

// Read implements net.Conn.
func (c watchedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if err != nil {
		c.ended()
	}
	return n, err
}

// readGrace is how long a closing server continues to read. Requests that arrive in this time get an error response.
const readGrace = 100 * time.Millisecond

// drainTimeout limits how long a closing server waits until its last responses are sent.
const drainTimeout = time.Second

// Close accepts no more calls, and closes the connections after the open calls have their responses. Without its response, the
// other node could not tell whether its commands were appended to the log.
func (s *Server) Close() {
	s.listener.Close()
	s.mu.Lock()
	s.closed = true
	for c := range s.conns {
		_ = c.SetReadDeadline(time.Now().Add(readGrace)) // net/rpc then responds to what it has read, and closes
	}
	s.mu.Unlock()
	finished := make(chan struct{})
	go func() {
		s.running.Wait()
		close(finished)
	}()
	select {
	case <-finished:
		return
	case <-time.After(drainTimeout):
	}
	s.mu.Lock()
	for c := range s.conns {
		c.Close()
	}
	s.mu.Unlock()
	<-finished
}
