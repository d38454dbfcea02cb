package client

import "sync"

// watches are the open requests that wait for news at a server. They cannot tell a silent server from one without news.
// So they give up when another call has failed at their server, and has got its answer from another one.
type watches struct {
	mu   sync.Mutex
	open map[*watch]bool
}

type watch struct {
	server uint32
	abort  func()
}

// add notes a request. The caller must call the result when the request has ended.
func (ws *watches) add(server uint32, abort func()) (remove func()) {
	w := &watch{server, abort}
	ws.mu.Lock()
	defer ws.mu.Unlock()
	if ws.open == nil {
		ws.open = map[*watch]bool{}
	}
	ws.open[w] = true
	return func() {
		ws.mu.Lock()
		defer ws.mu.Unlock()
		delete(ws.open, w)
	}
}

// leave aborts the requests at a server.
func (ws *watches) leave(server uint32) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	for w := range ws.open {
		if w.server == server {
			w.abort()
		}
	}
}
