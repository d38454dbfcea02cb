//go:build e2e

package faults

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/url"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/history"
)

// tail follows the run with the client, which reconnects by itself. All its connections are one session.
func (p *party) tail(ctx context.Context, cl *client.Client) {
	s := history.Session{Reader: "a tail"}
	for !s.Over && ctx.Err() == nil {
		for rec, err := range cl.Tail(ctx, p.h.Run, event.Offset(len(s.Seen))) {
			if err != nil {
				break // no node responded for a while
			}
			s.Over = p.saw(&s, rec.Offset, rec.Raw)
		}
	}
	p.keep(ctx, s)
}

// follow opens one connection after the other, each to a random node. It records what each connection
// received.
func (p *party) follow(ctx context.Context, rnd *rand.Rand) {
	web := newWeb()
	defer web.CloseIdleConnections()
	for next, over := event.Offset(0), false; !over; {
		s := history.Session{Reader: "a reader", From: next}
		p.connect(ctx, web, p.servers[rnd.IntN(len(p.servers))], &s, 1+rnd.IntN(60))
		if len(s.Seen) > 0 {
			next = s.Seen[len(s.Seen)-1].Offset + 1
		}
		over = s.Over || ctx.Err() != nil
		p.keep(ctx, s)
		time.Sleep(time.Duration(rnd.IntN(50)) * time.Millisecond) // pause before the next connection
	}
}

// silence is how long a reader waits for a line before it tries another node.
const silence = 3 * time.Second

// connect reads at most n events from one connection.
func (p *party) connect(ctx context.Context, web *http.Client, server string, s *history.Session, n int) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	silent := time.AfterFunc(silence, cancel)
	defer silent.Stop()
	u := fmt.Sprintf("%s/v1/runs/%s/events?envelope=true&from=%d", server, url.PathEscape(string(p.h.Run)), s.From)
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, u, nil)
	if err != nil {
		p.t.Error(err)
		return
	}
	req.Header.Set("Accept", "application/x-ndjson")
	resp, err := web.Do(req)
	if err != nil {
		return // the next connection will show the reason
	}
	defer resp.Body.Close()
	if resp.StatusCode >= 400 && resp.StatusCode != http.StatusServiceUnavailable && resp.StatusCode != http.StatusTooManyRequests {
		p.t.Errorf("%s: a reader from %d was answered %s", p.h.Run, s.From, resp.Status)
	}
	if resp.StatusCode != http.StatusOK {
		return
	}
	lines := bufio.NewScanner(resp.Body)
	lines.Buffer(nil, 1<<20)
	for len(s.Seen) < n && !s.Over && lines.Scan() {
		silent.Reset(silence)
		var line struct {
			Offset event.Offset
			Event  json.RawMessage
		}
		if len(lines.Bytes()) == 0 {
			continue // a heartbeat
		}
		if json.Unmarshal(lines.Bytes(), &line) != nil {
			return // the connection was cut inside an event
		}
		s.Over = p.saw(s, line.Offset, line.Event)
	}
}

// saw records an event and reports whether it is the run's last.
func (p *party) saw(s *history.Session, at event.Offset, raw []byte) bool {
	s.Seen = append(s.Seen, history.Seen{Offset: at, Raw: string(raw), At: time.Since(p.began)})
	e, err := event.ParseEvent(raw)
	return err == nil && e.Header.Type.Terminal()
}

// keep adds a session to the history. If the time is over, the session counts as complete, no matter what it
// received.
func (p *party) keep(ctx context.Context, s history.Session) {
	s.Over = s.Over || ctx.Err() != nil
	p.mu.Lock()
	defer p.mu.Unlock()
	p.h.Sessions = append(p.h.Sessions, s)
}
