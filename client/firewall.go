package client

import (
	"cmp"
	"fmt"
	"net/http"
	"sync"
	"time"

	"github.com/runlog/runlog/event"
)

// blockedAfter is for how long a write gets pages with 4xx, while runlog answers other requests, until it counts as rejected.
// A firewall then objects to its content.
const blockedAfter = time.Minute

// series is a row of moments without a pause of half of blockedAfter.
type series struct {
	mu          sync.Mutex
	since, last time.Time
}

// extend adds the present moment.
func (s *series) extend() {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	if now.Sub(s.last) >= blockedAfter/2 {
		s.since = now
	}
	s.last = now
}

// isLong reports whether the series has lasted for blockedAfter, and still goes on.
func (s *series) isLong() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return time.Since(s.last) < blockedAfter/2 && time.Since(s.since) >= blockedAfter
}

// blockades has the pages that the writes of a handle have got in a row, by the body of the request.
type blockades struct {
	mu    sync.Mutex
	pages map[string]*series
}

// judge notes how a call with this body has ended. It returns err, or a refusal if a firewall blocks the body.
func (bs *blockades) judge(s *servers, err error, body func() []byte) error {
	bs.mu.Lock()
	defer bs.mu.Unlock()
	p := foreign(err)
	if p == nil || p.Status/100 != 4 || p.Status == http.StatusRequestTimeout || p.Status == http.StatusTooManyRequests {
		if len(bs.pages) > 0 {
			delete(bs.pages, string(body()))
		}
		return err
	}
	if bs.pages == nil {
		bs.pages = map[string]*series{}
	}
	key := string(body())
	pages := cmp.Or(bs.pages[key], new(series))
	pages.extend()
	if pages.isLong() && s.served.isLong() {
		delete(bs.pages, key)
		return blocked{p.Status}
	}
	bs.pages[key] = pages
	return err
}

// blocked is the refusal of a firewall. It counts as a limit of the proxy.
type blocked struct{ status int }

func (b blocked) Error() string {
	return fmt.Sprintf("a proxy keeps rejecting this request with the status %d, although it passes others on", b.status)
}

func (blocked) Code() string { return event.CodeTooLarge }

func (blocked) Is(target error) bool { return target == event.ErrTooLarge }
