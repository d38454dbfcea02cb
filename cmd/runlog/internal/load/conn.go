package load

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"time"
)

// Conn is one keep-alive connection. It is not safe for concurrent use.
type Conn struct {
	addr string
	c    net.Conn
	r    *bufio.Reader
}

// ioTimeout limits one request, so that a server that hangs causes an error.
const ioTimeout = 15 * time.Second

// Dial connects to host:port.
func Dial(addr string) (*Conn, error) {
	c := &Conn{addr: addr}
	return c, c.connect()
}

func (c *Conn) connect() error {
	conn, err := dial(context.Background(), c.addr)
	if err != nil {
		return err
	}
	c.c = conn
	if c.r == nil {
		c.r = bufio.NewReaderSize(conn, 4096)
	} else {
		c.r.Reset(conn)
	}
	return nil
}

// secure is how this process reaches a secure cluster. It is set before the first connection.
var secure struct {
	tls           *tls.Config // nil: no TLS
	authorization string      // the value of that header
	header        string      // of every request
}

// Secure makes all requests carry a credential, and all connections use TLS unless conf is nil.
func Secure(conf *tls.Config, credential string) {
	secure.tls = conf
	secure.authorization = "Bearer " + credential
	secure.header = "Authorization: " + secure.authorization + "\r\n"
}

func dial(ctx context.Context, addr string) (net.Conn, error) {
	plain := &net.Dialer{Timeout: 5 * time.Second}
	if secure.tls == nil {
		return plain.DialContext(ctx, "tcp", addr)
	}
	return (&tls.Dialer{NetDialer: plain, Config: secure.tls}).DialContext(ctx, "tcp", addr)
}

// Close closes the connection.
func (c *Conn) Close() {
	if c.c != nil {
		c.c.Close()
		c.c = nil
	}
}

// StatusError is a response other than 2xx.
type StatusError struct {
	Status int
	Body   string
}

// Error returns the status and the beginning of the body.
func (e *StatusError) Error() string { return fmt.Sprintf("status %d: %s", e.Status, e.Body) }

// Do sends a preformatted request and reads the response. It ignores the body, except in a [*StatusError]. After
// any other error the next call opens a new connection.
func (c *Conn) Do(request []byte) error {
	if c.c == nil {
		if err := c.connect(); err != nil {
			return err
		}
	}
	if err := c.c.SetDeadline(time.Now().Add(ioTimeout)); err != nil {
		return err
	}
	_, err := c.c.Write(request)
	if err == nil {
		err = c.readResponse()
	}
	if err != nil && !errors.As(err, new(*StatusError)) {
		c.Close()
	}
	return err
}

func (c *Conn) readResponse() error {
	line, err := c.r.ReadSlice('\n')
	if err != nil {
		return err
	}
	// In "HTTP/1.1 200 OK", the status is in the bytes 9 to 11.
	if len(line) < 12 {
		return fmt.Errorf("status line %q", line)
	}
	status, err := strconv.Atoi(string(line[9:12]))
	if err != nil {
		return fmt.Errorf("status line %q", line)
	}
	length, err := c.header()
	if err != nil {
		return err
	}
	switch {
	case status == 204:
		return nil // never has a body, whatever the header says
	case length < 0:
		c.Close()
		return errors.New("the response has no Content-Length")
	case status/100 == 2:
		_, err = c.r.Discard(length)
		return err
	}
	body := make([]byte, min(length, 512))
	if _, err := io.ReadFull(c.r, body); err != nil {
		return err
	}
	if _, err := c.r.Discard(length - len(body)); err != nil {
		return err
	}
	return &StatusError{status, string(body)}
}

var contentLength = []byte("content-length:")

// header reads the header and returns the length of the body, or -1 if it is not given. Among the responses to
// writes, only a 204 has no length.
func (c *Conn) header() (length int, err error) {
	length = -1
	for {
		line, err := c.r.ReadSlice('\n')
		if err != nil {
			return 0, err
		}
		if len(line) <= 2 { // only CRLF: the end of the header
			break
		}
		if len(line) > len(contentLength) && bytes.EqualFold(line[:len(contentLength)], contentLength) {
			if length, err = strconv.Atoi(string(bytes.TrimSpace(line[len(contentLength):]))); err != nil {
				return 0, err
			}
		}
	}
	return length, nil
}

// Request formats a request. header contains whole lines that end with CRLF.
func Request(method, host, path, header string, body []byte) []byte {
	return append(fmt.Appendf(nil, "%s %s HTTP/1.1\r\nHost: %s\r\n%s%sContent-Length: %d\r\n\r\n", method, path, host, secure.header, header, len(body)), body...)
}

// Get reads a path of the server at host:port, with the same TLS and credential as the measured requests.
func Get(ctx context.Context, addr, path string) ([]byte, error) {
	conn, err := dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	if err := conn.SetDeadline(time.Now().Add(ioTimeout)); err != nil {
		return nil, err
	}
	if _, err := conn.Write(Request(http.MethodGet, addr, path, "", nil)); err != nil {
		return nil, err
	}
	resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode != http.StatusOK {
		return nil, &StatusError{resp.StatusCode, string(body[:min(len(body), 512)])}
	}
	return body, err
}
