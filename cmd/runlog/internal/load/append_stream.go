package load

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"runtime"
	"strconv"
	"sync"
	"time"
)

// Stream is one POST /v1/append that many writers share.
type Stream struct {
	conn net.Conn

	mu      sync.Mutex
	out     []byte       // lines to send
	writers []chan error // by the writer's number: gets the result of its append
	ended   error
	wake    chan struct{}
	running sync.WaitGroup
}

// OpenStream opens a stream at host:port.
func OpenStream(addr string) (*Stream, error) {
	conn, err := dial(context.Background(), addr)
	if err != nil {
		return nil, err
	}
	// secure.header is the Authorization line for a secure cluster, or empty.
	if _, err := fmt.Fprintf(conn, "POST /v1/append HTTP/1.1\r\nHost: %s\r\n%sContent-Type: application/x-ndjson\r\nTransfer-Encoding: chunked\r\n\r\n", addr, secure.header); err != nil {
		conn.Close()
		return nil, err
	}
	headerTimeout := time.AfterFunc(ioTimeout, func() { conn.Close() })
	defer headerTimeout.Stop()
	resp, err := http.ReadResponse(bufio.NewReaderSize(conn, 64<<10), nil)
	if err == nil && resp.StatusCode != http.StatusOK {
		reason, _ := io.ReadAll(io.LimitReader(resp.Body, 512)) // the status is enough if this fails
		err = &StatusError{resp.StatusCode, string(reason)}
	}
	if err != nil {
		conn.Close()
		return nil, err
	}
	s := &Stream{conn: conn, wake: make(chan struct{}, 1)}
	s.running.Go(s.send)
	s.running.Go(func() { s.receive(bufio.NewReaderSize(resp.Body, 64<<10)) })
	return s, nil
}

// Close closes the connection. Appends in progress fail.
func (s *Stream) Close() {
	s.conn.Close()
	s.end(net.ErrClosed)
	s.running.Wait()
}

// Writer returns a function that sends a line and waits for its response. fields are the JSON fields of the line,
// except its id, which is the number of the writer.
func (s *Stream) Writer() func(fields []byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	id := fmt.Sprintf(`{"id":%d,`, len(s.writers))
	done := make(chan error, 1)
	s.writers = append(s.writers, done)
	return func(fields []byte) error {
		s.mu.Lock()
		if s.ended != nil {
			defer s.mu.Unlock()
			return s.ended
		}
		s.out = append(append(append(s.out, id...), fields...), "}\n"...)
		s.mu.Unlock()
		s.signal()
		return <-done
	}
}

func (s *Stream) signal() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// send sends all waiting lines as one chunk.
func (s *Stream) send() {
	var chunk, spare []byte
	for range s.wake {
		runtime.Gosched() // as in the Go client, writers that can run add their lines first
		s.mu.Lock()
		lines, ended := s.out, s.ended
		s.out = spare[:0]
		s.mu.Unlock()
		if ended != nil {
			return
		}
		if len(lines) > 0 {
			chunk = fmt.Appendf(chunk[:0], "%x\r\n", len(lines))
			chunk = append(append(chunk, lines...), "\r\n"...)
			if _, err := s.conn.Write(chunk); err != nil {
				s.end(err)
				return
			}
		}
		spare = lines
	}
}

// receive gives each response to its writer.
func (s *Stream) receive(responses *bufio.Reader) {
	for {
		line, err := responses.ReadSlice('\n')
		if err != nil {
			s.end(err)
			return
		}
		if len(line) == 1 {
			continue // a heartbeat
		}
		// A success is {"id":7,"firstOffset":…}. Any other line fails its writer's append, or the stream if it has no id.
		id, rest, _ := bytes.Cut(bytes.TrimPrefix(line, []byte(`{"id":`)), []byte(","))
		n, err := strconv.Atoi(string(id))
		if err != nil {
			s.end(errors.New(string(line)))
			return
		}
		if !bytes.HasPrefix(rest, []byte(`"firstOffset"`)) {
			err = errors.New(string(line))
		}
		s.mu.Lock()
		done := s.writers[n]
		s.mu.Unlock()
		done <- err
	}
}

// end fails all appends, those in progress and later ones.
func (s *Stream) end(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ended != nil {
		return
	}
	s.ended = err
	for _, done := range s.writers {
		select {
		case done <- err: // also to writers that do not wait; their next call returns ended
		default:
		}
	}
	s.signal()
}
