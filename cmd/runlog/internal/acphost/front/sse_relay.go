package front

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"net/http"
)

// The worker is the process that runs the host, and this process stands between it and the clients. This file relays the
// worker's server-sent events to a client, so that the stream continues when the worker dies and another one starts.

// StreamHeader prepares a response with server-sent events that is not chunked and ends when the connection
// closes. If the sending process dies, the client sees a normal end of the stream and reconnects. It does not
// see an error.
func StreamHeader(h http.Header) {
	h.Set("Content-Type", "text/event-stream; charset=utf-8")
	h.Set("Cache-Control", "no-store")
	h.Set("X-Accel-Buffering", "no")
	h.Set("Transfer-Encoding", "identity")
	h.Set("Connection", "close")
}

// stream passes on only complete events. When a worker ends, the next one continues after the last of them.
func (l *Relay) stream(w http.ResponseWriter, r *http.Request) {
	StreamHeader(w.Header())
	w.WriteHeader(http.StatusOK)
	to := &client{w: w, flush: http.NewResponseController(w).Flush, lastEventID: r.Header.Get("Last-Event-ID")}
	// Each pass reads the stream of one worker. While no worker runs, the request is repeated after a short pause.
	for to.err = to.flush(); to.err == nil && r.Context().Err() == nil; pause(r.Context()) {
		resp, err := l.send(r, nil, to.lastEventID)
		if err != nil {
			continue
		}
		if resp.StatusCode == http.StatusOK {
			to.copy(resp.Body)
		}
		resp.Body.Close()
	}
}

// client is the reader of the stream.
type client struct {
	w           io.Writer
	flush       func() error
	lastEventID string // the id of the last event that was passed on
	err         error
}

// copy passes on events until there are no more or the client is gone. It drops an incomplete event.
func (c *client) copy(from io.Reader) {
	in := bufio.NewReaderSize(from, 64<<10)
	var event bytes.Buffer
	id, lineStart := c.lastEventID, 0 // where the current line begins in event
	for c.err == nil {
		part, err := in.ReadSlice('\n')
		event.Write(part)
		if errors.Is(err, bufio.ErrBufferFull) {
			continue
		}
		if err != nil {
			return
		}
		line := event.Bytes()[lineStart:]
		lineStart = event.Len()
		if value, ok := bytes.CutPrefix(line, []byte("id: ")); ok {
			id = string(bytes.TrimRight(value, "\n"))
		}
		if len(line) > 1 { // only an empty line ends an event
			continue
		}
		if _, c.err = c.w.Write(event.Bytes()); c.err != nil {
			return
		}
		// The event is passed on. The client gets it at once, unless more input is waiting.
		c.lastEventID, lineStart = id, 0
		if event.Reset(); in.Buffered() == 0 {
			c.err = c.flush()
		}
	}
}
