package acphost

import (
	"context"
	"encoding/json"
	"maps"
	"net/http"
	"sync"
	"time"

	"github.com/runlog/runlog/cmd/runlog/internal/acphost/front"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/sse"
)

// This file serves the server-sent events of one client. A [follower] reads each of its sessions from the log, and
// [endpoint.stream] merges their messages into one response.

// heartbeat is the interval of comments in an idle stream. They keep proxies from closing it.
const heartbeat = 15 * time.Second

// delivery is a message for a client, and the client's position in the session after it.
type delivery struct {
	from    *follower
	at      event.ThreadCursor
	message json.RawMessage // nil: there is none
	sent    chan struct{}   // closed when everything up to here is sent; it can be nil
}

// stream sends a client the events of its sessions, from the position in the request.
func (h *endpoint) stream(w http.ResponseWriter, r *http.Request) {
	id := r.PathValue("connection")
	positions, err := parseCursors(r.Header.Get("Last-Event-ID"))
	if err != nil {
		h.log.Warn("a client's Last-Event-ID cannot be read; its stream starts again", "connection", id, "error", err)
		positions = cursors{}
	}
	maps.DeleteFunc(positions, func(session event.ThreadID, _ event.ThreadCursor) bool { return !h.sessions.ours(session) })
	h.connections.openStream(id, positions)
	defer h.connections.closeStream(id)
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	stop := context.AfterFunc(h.ctx, cancel)
	defer stop()

	front.StreamHeader(w.Header())
	w.WriteHeader(http.StatusOK)
	out := &eventWriter{w: w, flush: http.NewResponseController(w).Flush, at: positions}
	deliveries := make(chan delivery, 64)
	var following sync.WaitGroup
	defer following.Wait()
	defer cancel() // runs first, so that the followers end
	followers := map[event.ThreadID]*follower{}
	beat := time.NewTicker(heartbeat)
	defer beat.Stop()
	// Each pass starts the followers that are needed. Then it sends their messages until the client's sessions change.
	for out.err == nil {
		joined, changed := h.connections.sessions(id)
		for session, from := range joined {
			// A session needs a new follower if the client has just joined it, or has loaded it again. A load queues a replay: the
			// part of the session that the client must get again. Then the new follower replaces the old one, and continues at the
			// position that the client has reached.
			old, queuedReplay := followers[session], h.connections.takeReplay(id, session)
			if old != nil && queuedReplay == nil {
				continue
			}
			if old != nil {
				old.stop()
				from = out.at[session]
			}
			f := &follower{h: h.Host, connection: id, session: session, deliveries: deliveries}
			f.ctx, f.stop = context.WithCancel(ctx)
			followers[session], out.at[session] = f, from
			following.Go(func() { f.follow(from, queuedReplay) })
		}
		out.cursor()
		for waiting := true; waiting && out.err == nil; {
			select {
			case <-ctx.Done():
				return
			case <-changed:
				waiting = false
			case <-beat.C:
				out.comment()
			case d := <-deliveries:
				out.add(d)
				for range len(deliveries) { // messages that are ready are sent together
					out.add(<-deliveries)
				}
				out.send()
			}
		}
	}
}

// eventWriter writes server-sent events.
type eventWriter struct {
	w     http.ResponseWriter
	flush func() error
	at    cursors // the client's position in each session, which is the id of each event
	next  []byte  // not sent yet
	err   error
}

// add adds a message to the next write. It drops the message if its follower was stopped, because the follower that replaces it
// sends the message again.
func (e *eventWriter) add(d delivery) {
	if d.message != nil && d.from.ctx.Err() == nil {
		e.at[d.from.session] = d.at
		e.event("message", d.message)
	}
	if d.sent != nil {
		e.send()
		close(d.sent)
	}
}

// cursor sends the client its position, so that any host can continue the stream. Clients ignore it, because
// it is not a message.
func (e *eventWriter) cursor() {
	if len(e.at) > 0 {
		e.event("cursor", []byte("{}"))
		e.send()
	}
}

func (e *eventWriter) event(name string, data []byte) {
	e.next = sse.AppendJSON(sse.AppendName(sse.AppendID(e.next, []byte(e.at.String())), name), data)
}

func (e *eventWriter) comment() {
	e.next = append(e.next, sse.Comment...)
	e.send()
}

func (e *eventWriter) send() {
	if e.err == nil {
		_, e.err = e.w.Write(e.next)
	}
	e.next = e.next[:0]
	if e.err == nil {
		e.err = e.flush()
	}
}
