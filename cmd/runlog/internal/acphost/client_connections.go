package acphost

import (
	"maps"
	"sync"
	"time"

	"github.com/runlog/runlog/event"
)

// forgetAfter is how long a connection without a stream is remembered. A client that returns later sends its
// position with the request.
const forgetAfter = time.Hour

// connections record which sessions each client takes part in. A connection is an id that the client chooses, and its stream is
// the request with which it receives server-sent events. This state is only in memory. A new host learns it again from the next
// message of a client, or from the cursors with which the client opens its stream.
type connections struct {
	mu  sync.Mutex
	all map[string]*connection
}

// connection is the connection of one client.
type connection struct {
	joined  cursors                    // where the client's stream begins in each session
	replays map[event.ThreadID]*replay // the replays that wait for a stream to send them
	changed chan struct{}              // closed when the client joins another session
	streams int
	used    time.Time
}

// get returns a connection, and creates it if necessary. A creation also removes the connections that were not used for
// forgetAfter. The caller holds c.mu.
func (c *connections) get(id string) *connection {
	conn := c.all[id]
	if conn == nil {
		for other, o := range c.all {
			if o.streams == 0 && time.Since(o.used) > forgetAfter {
				delete(c.all, other)
			}
		}
		conn = &connection{joined: cursors{}, replays: map[event.ThreadID]*replay{}, changed: make(chan struct{})}
		if c.all == nil {
			c.all = map[string]*connection{}
		}
		c.all[id] = conn
	}
	conn.used = time.Now()
	return conn
}

// join adds a client to a session from a position, unless it takes part already.
func (c *connections) join(id string, session event.ThreadID, from event.ThreadCursor) {
	c.mu.Lock()
	defer c.mu.Unlock()
	conn := c.get(id)
	if _, joined := conn.joined[session]; joined {
		return
	}
	conn.joined[session] = from
	close(conn.changed)
	conn.changed = make(chan struct{})
}

// rejoin adds a client that loads or resumes a session, and queues r for its stream. r is the replay: what the client gets again,
// such as earlier messages. The live events follow from r.until. rejoin reports whether the client has a stream.
func (c *connections) rejoin(id string, session event.ThreadID, r *replay) (streaming bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	conn := c.get(id)
	if _, joined := conn.joined[session]; !joined {
		conn.joined[session] = r.until
	}
	conn.replays[session] = r
	close(conn.changed)
	conn.changed = make(chan struct{})
	return conn.streams > 0
}

// takeReplay returns the replay that a stream must send for a session, or nil.
func (c *connections) takeReplay(id string, session event.ThreadID) *replay {
	c.mu.Lock()
	defer c.mu.Unlock()
	conn := c.get(id)
	r := conn.replays[session]
	delete(conn.replays, session)
	return r
}

// openStream begins a stream. read has the positions that the client has reached. In other sessions, the stream
// begins where the client joined.
func (c *connections) openStream(id string, read cursors) {
	c.mu.Lock()
	defer c.mu.Unlock()
	conn := c.get(id)
	conn.streams++
	maps.Copy(conn.joined, read)
}

// closeStream ends a stream.
func (c *connections) closeStream(id string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if conn := c.all[id]; conn != nil {
		conn.streams--
		conn.used = time.Now()
	}
}

// sessions returns the sessions of a client, and a channel that is closed when they change.
func (c *connections) sessions(id string) (cursors, <-chan struct{}) {
	c.mu.Lock()
	defer c.mu.Unlock()
	conn := c.get(id)
	return maps.Clone(conn.joined), conn.changed
}

// forget removes a connection that the client has closed.
func (c *connections) forget(id string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if conn := c.all[id]; conn != nil && conn.streams == 0 {
		delete(c.all, id)
	}
}
