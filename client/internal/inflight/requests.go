package inflight

import "sync"

// Requests is a set of open requests. The zero value is ready to use. It is safe for concurrent use.
type Requests struct {
	mu   sync.Mutex
	open map[*request]bool
}

type request struct {
	server uint32 // its index among the client's servers
	abort  func()
}

// Add registers a request at a server. The caller must call the result when the request has ended.
func (rs *Requests) Add(server uint32, abort func()) (remove func()) {
	r := &request{server, abort}
	rs.mu.Lock()
	defer rs.mu.Unlock()
	if rs.open == nil {
		rs.open = map[*request]bool{}
	}
	rs.open[r] = true
	return func() {
		rs.mu.Lock()
		defer rs.mu.Unlock()
		delete(rs.open, r)
	}
}

// AbortAt aborts the requests at a server.
func (rs *Requests) AbortAt(server uint32) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	for r := range rs.open {
		if r.server == server {
			r.abort()
		}
	}
}
