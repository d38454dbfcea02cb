package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync"
)

// postChats carries chats in runlog with one POST for each append. Each writer and each reader has its own connection. It
// does not use http.Client, which would take processor time from the servers.
type postChats struct {
	nodes   [3]string
	conns   []net.Conn
	running sync.WaitGroup
}

// httpConn is a connection for one HTTP/1.1 request at a time.
type httpConn struct {
	net.Conn
	answers *bufio.Reader
}

func (s *postChats) dial(ctx context.Context, node int) (*httpConn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", s.nodes[node])
	if err != nil {
		return nil, err
	}
	s.conns = append(s.conns, conn)
	return &httpConn{conn, bufio.NewReader(conn)}, nil
}

// do sends a request and returns the body of its response, which must have the status 200.
func (c *httpConn) do(method, path, header string, body []byte) (io.Reader, error) {
	if _, err := fmt.Fprintf(c, "%s %s HTTP/1.1\r\nHost: localhost\r\n%s\r\n\r\n%s", method, path, header, body); err != nil {
		return nil, err
	}
	r, err := http.ReadResponse(c.answers, nil)
	if err != nil {
		return nil, err
	}
	if r.StatusCode != http.StatusOK {
		problem, _ := io.ReadAll(r.Body)
		return nil, fmt.Errorf("%s %s: %s: %s", method, path, r.Status, problem)
	}
	return r.Body, nil
}

// post appends events.
func (c *httpConn) post(path string, events []byte) error {
	answer, err := c.do("POST", path, fmt.Sprintf("Content-Length: %d", len(events)), events)
	if err == nil {
		_, err = io.Copy(io.Discard, answer)
	}
	return err
}

func (s *postChats) open(ctx context.Context, i int, read func([]byte)) (func([]byte) error, error) {
	path := fmt.Sprintf("/v1/runs/chat-%d/events", i)
	writer, err := s.dial(ctx, writerNode(i))
	if err != nil {
		return nil, err
	}
	send := func(events []byte) error { return writer.post(path, events) }
	if err := send([]byte(`[{"type":"RUN_STARTED"},{"type":"TEXT_MESSAGE_START","messageId":"m"}]`)); err != nil {
		return nil, err
	}
	reader, err := s.dial(ctx, readerNode(i))
	if err != nil {
		return nil, err
	}
	tail, err := reader.do("GET", path, "Accept: text/event-stream", nil)
	if err != nil {
		return nil, err
	}
	s.running.Go(func() {
		for lines := bufio.NewScanner(tail); lines.Scan(); {
			read(lines.Bytes())
		}
	})
	return send, nil
}

func (s *postChats) close() {
	for _, c := range s.conns {
		c.Close()
	}
	s.running.Wait()
}

// streamChats is like postChats, but the writers of a node share one append stream.
type streamChats struct {
	postChats
	streams [3]*appendStream
}

func (s *streamChats) open(ctx context.Context, i int, read func([]byte)) (func([]byte) error, error) {
	if _, err := s.postChats.open(ctx, i, read); err != nil {
		return nil, err
	}
	node := writerNode(i)
	if s.streams[node] == nil {
		conn, err := s.dial(ctx, node)
		if err != nil {
			return nil, err
		}
		answers, err := conn.do("POST", "/v1/append", "Content-Type: application/x-ndjson\r\nTransfer-Encoding: chunked", chunk([]byte("\n")))
		if err != nil {
			return nil, err
		}
		stream := &appendStream{lines: make(chan []byte, 1<<14), ended: make(chan struct{})}
		s.running.Go(func() { stream.write(conn) })
		s.running.Go(func() { stream.read(answers) })
		s.streams[node] = stream
	}
	return s.streams[node].sender(i), nil
}

// appendStream is one request to POST /v1/append.
type appendStream struct {
	lines   chan []byte
	answers sync.Map      // for each chat a chan error
	ended   chan struct{} // closed when no more responses come
}

// sender returns the function that appends to a chat. The id of each line is the number of the chat.
func (a *appendStream) sender(chat int) func([]byte) error {
	answer := make(chan error, 1)
	a.answers.Store(chat, answer)
	return func(events []byte) error {
		a.lines <- fmt.Appendf(nil, `{"id":%d,"runId":"chat-%[1]d","events":%s}`+"\n", chat, events)
		select {
		case err := <-answer:
			return err
		case <-a.ended:
			return errors.New("the append stream has ended")
		}
	}
}

// write sends all waiting lines together, again and again. After an error it closes conn, which ends read.
func (a *appendStream) write(conn net.Conn) {
	defer conn.Close()
	for {
		select {
		case lines := <-a.lines:
			for range len(a.lines) {
				lines = append(lines, <-a.lines...)
			}
			if _, err := conn.Write(chunk(lines)); err != nil {
				return
			}
		case <-a.ended:
			return
		}
	}
}

// read gives each response to its chat.
func (a *appendStream) read(body io.Reader) {
	defer close(a.ended)
	for lines := json.NewDecoder(body); ; {
		var line struct {
			ID      *int
			Problem json.RawMessage
		}
		if lines.Decode(&line) != nil || line.ID == nil {
			return
		}
		var err error
		if line.Problem != nil {
			err = fmt.Errorf("append: %s", line.Problem)
		}
		if answer, ok := a.answers.Load(*line.ID); ok {
			answer.(chan error) <- err
		}
	}
}

// chunk returns b as a chunk of an HTTP/1.1 body.
func chunk(b []byte) []byte { return fmt.Appendf(nil, "%x\r\n%s\r\n", len(b), b) }
