package main

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
)

// tailReads reads a run of runlog as server-sent events.
type tailReads struct {
	postChats
	conn *httpConn // for appends and replays
}

const readPath = "/v1/runs/read/events"

// newTailReads creates the run.
func newTailReads(ctx context.Context, nodes [3]string) (s *tailReads, err error) {
	s = &tailReads{nodes: nodes}
	if s.conn, err = s.dial(ctx, 0); err != nil {
		return nil, err
	}
	if err := s.write(ctx, [][]byte{[]byte(`{"type":"RUN_STARTED"}`)}); err != nil {
		s.close()
		return nil, err
	}
	return s, nil
}

func (s *tailReads) write(_ context.Context, events [][]byte) error {
	return s.conn.post(readPath, bytes.Join(events, []byte("\n")))
}

// afterStart asks for the events after RUN_STARTED.
const afterStart = "Accept: text/event-stream\r\nLast-Event-ID: 0"

func (s *tailReads) replay(_ context.Context, events int) error {
	body, err := s.conn.do("GET", readPath+"?live=false", afterStart, nil)
	if err != nil {
		return err
	}
	n := 0
	if err := eachEvent(body, func() { n++ }); err != nil {
		return err
	}
	if n != events {
		return fmt.Errorf("the replay has %d of %d events", n, events)
	}
	return nil
}

func (s *tailReads) follow(ctx context.Context, node int, got func()) error {
	conn, err := s.dial(ctx, node)
	if err != nil {
		return err
	}
	body, err := conn.do("GET", readPath, afterStart, nil)
	if err != nil {
		return err
	}
	s.running.Go(func() { _ = eachEvent(body, got) }) // it ends with its connection
	return nil
}

// eachEvent calls got for each server-sent event.
func eachEvent(body io.Reader, got func()) error {
	lines := bufio.NewScanner(body)
	lines.Buffer(make([]byte, 4*resultBytes), 1<<20)
	for lines.Scan() {
		if bytes.HasPrefix(lines.Bytes(), []byte("data:")) {
			got()
		}
	}
	return lines.Err()
}
