package transport

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/runlog/runlog/internal/firstbyte"
)

// Security protects the connections between the nodes. With the zero value they are plain.
type Security struct {
	// Certificates are this node's certificate and the CAs of the others. If nil, connections are plain.
	Certificates Certificates
	// Transition means that not all nodes use TLS yet. The node also accepts plain connections, and uses them with nodes
	// that do not know TLS.
	Transition bool
}

// Certificates configures mutual TLS between the nodes. The certificates can change while a node runs, so each new connection
// asks for a configuration.
type Certificates interface {
	// NodeServer returns the configuration for a connection that another node opened, and NodeClient for one that this
	// node opens. Both must reject every certificate that does not name a node of the cluster.
	NodeServer() *tls.Config
	NodeClient() *tls.Config
	// Covers returns an error if the certificate of an open connection is not valid any more.
	Covers(tls.ConnectionState) error
	// NodeOf returns the id of the node that the certificate of a connection names.
	NodeOf(tls.ConnectionState) string
}

const (
	// maxPendingHandshakes limits the accepted connections that have not shown a certificate yet.
	maxPendingHandshakes = 1000
	// certificateCheckEvery is the time between two checks of the certificates of open connections.
	certificateCheckEvery = 20 * time.Second
)

// tlsLayer opens and accepts connections with TLS, and closes them when their certificate is not valid any more.
type tlsLayer struct {
	Security
	waiting atomic.Int32 // accepted connections whose handshake is not finished

	mu   sync.Mutex
	open map[*tlsConn]struct{}
}

// tlsConn is a connection to a node that has shown its certificate.
type tlsConn struct {
	*tls.Conn
	layer *tlsLayer // the layer that tracks this connection
}

// newTLSLayer returns nil if connections are plain.
func newTLSLayer(s Security) *tlsLayer {
	if s.Certificates == nil {
		return nil
	}
	return &tlsLayer{Security: s, open: make(map[*tlsConn]struct{})}
}

// NodeOf returns the id of the node that the certificate of a connection names. It is empty if the connection is plain.
func NodeOf(c net.Conn) string {
	// A connection that this node has opened comes in a wrapper.
	if d, ok := c.(dialed); ok {
		c = d.Conn
	}
	if s, ok := c.(*tlsConn); ok {
		return s.layer.Certificates.NodeOf(s.ConnectionState())
	}
	return ""
}

// Close implements net.Conn.
func (c *tlsConn) Close() error {
	c.layer.mu.Lock()
	delete(c.layer.open, c)
	c.layer.mu.Unlock()
	return c.Conn.Close()
}

// begin makes the TLS handshake. After an error, the caller closes the connection.
func (s *tlsLayer) begin(ctx context.Context, c *tls.Conn) (net.Conn, error) {
	if err := c.HandshakeContext(ctx); err != nil {
		return nil, err
	}
	conn := &tlsConn{c, s}
	s.mu.Lock()
	s.open[conn] = struct{}{}
	s.mu.Unlock()
	return conn, nil
}

var errTooManyHandshakes = errors.New("too many connections have not shown a certificate yet")

// accept makes the handshake on a connection that another node opened. Nothing else reads from the connection before. The
// connection has a deadline. In a transition, it can stay plain.
func (s *tlsLayer) accept(c net.Conn) (net.Conn, error) {
	defer s.waiting.Add(-1)
	if s.waiting.Add(1) > maxPendingHandshakes {
		return nil, errTooManyHandshakes
	}
	if s.Transition {
		// The first byte shows whether the other node speaks TLS. again is the connection with that byte still unread.
		again, isTLS, err := firstbyte.Peek(c)
		if err != nil || !isTLS {
			return again, err
		}
		c = again
	}
	return s.begin(context.Background(), tls.Server(c, s.Certificates.NodeServer()))
}

// dial opens a connection with connect and makes the handshake. In a transition, it uses a plain connection if the other
// node closes the first one, as a node without TLS does.
func (s *tlsLayer) dial(ctx context.Context, connect func() (net.Conn, error)) (net.Conn, error) {
	c, err := connect()
	if err != nil {
		return nil, err
	}
	conn, err := s.begin(ctx, tls.Client(c, s.Certificates.NodeClient()))
	if err == nil {
		return conn, nil
	}
	c.Close()
	if s.Transition && (errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE)) {
		return connect()
	}
	return nil, err
}

// run closes connections whose certificate is not valid any more, until stop is closed.
func (s *tlsLayer) run(stop <-chan struct{}) {
	tick := time.NewTicker(certificateCheckEvery)
	defer tick.Stop()
	for {
		select {
		case <-stop:
			return
		case <-tick.C:
			s.closeInvalid()
		}
	}
}

func (s *tlsLayer) closeInvalid() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.open {
		if s.Certificates.Covers(c.ConnectionState()) != nil {
			_ = c.NetConn().Close() // this wakes its owner, who then closes the connection
		}
	}
}
