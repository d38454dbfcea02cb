package access

import (
	"sync"
	"time"
)

// runningRequests is a linked list of the running requests that have a credential. A [session] is one such request. Each must end
// when its credential expires or is revoked. One timer checks all of them, because most requests finish before it fires.
type runningRequests struct {
	mu    sync.Mutex
	first *session
	armed bool // the timer runs
}

func (r *runningRequests) add(s *session) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if s.next = r.first; s.next != nil {
		s.next.previous = s
	}
	r.first = s
	if !r.armed {
		r.armed = true
		time.AfterFunc(recheckEvery, r.check)
	}
}

func (r *runningRequests) remove(s *session) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if s.next != nil {
		s.next.previous = s.previous
	}
	if s.previous != nil {
		s.previous.next = s.next
	} else {
		r.first = s.next
	}
	s.next, s.previous = nil, nil
}

// check ends the requests whose credentials are no longer valid.
func (r *runningRequests) check() {
	r.mu.Lock()
	var open []*session
	for s := r.first; s != nil; s = s.next {
		open = append(open, s)
	}
	if r.armed = len(open) > 0; r.armed {
		time.AfterFunc(recheckEvery, r.check)
	}
	r.mu.Unlock()
	for _, s := range open {
		s.recheck()
	}
}
