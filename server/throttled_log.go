package server

import (
	"context"
	"log/slog"
	"strings"
	"sync"
	"time"
)

// warningInterval is how often the log repeats that a peer cannot be reached.
const warningInterval = time.Minute

// throttledLog limits the Raft library's warnings about an unreachable peer to one line per minute. The library
// logs several per second, with different texts.
type throttledLog struct {
	slog.Handler
	peers *peerWarnings
}

func newThrottledLog(h slog.Handler) throttledLog {
	return throttledLog{h, &peerWarnings{last: map[string]*peerWarning{}, address: map[string]string{}}}
}

// WithAttrs shares the counts with the new handler, because each part of the library has its own logger.
func (c throttledLog) WithAttrs(attrs []slog.Attr) slog.Handler {
	return throttledLog{c.Handler.WithAttrs(attrs), c.peers}
}

// WithGroup is like WithAttrs.
func (c throttledLog) WithGroup(name string) slog.Handler {
	return throttledLog{c.Handler.WithGroup(name), c.peers}
}

// Handle writes or counts the line.
func (c throttledLog) Handle(ctx context.Context, r slog.Record) error {
	// The library's warnings about a peer begin with "failed to", and name the peer in one of three attributes.
	if r.Level >= slog.LevelWarn && strings.HasPrefix(r.Message, "failed to ") {
		peer := ""
		r.Attrs(func(a slog.Attr) bool {
			if a.Key == "peer" || a.Key == "target" || a.Key == "server-id" {
				peer = a.Value.String()
			}
			return peer == ""
		})
		if peer != "" {
			suppressed, write := c.peers.count(peer, r.Time)
			if !write {
				return nil
			}
			if suppressed > 0 {
				r = r.Clone()
				r.AddAttrs(slog.Int("leftOut", suppressed))
			}
		}
	}
	return c.Handler.Handle(ctx, r)
}

// peerWarnings stores the last warning about each peer.
type peerWarnings struct {
	mu      sync.Mutex
	last    map[string]*peerWarning // by address
	address map[string]string       // by id
}

type peerWarning struct {
	at         time.Time // time of the last line that was written
	suppressed int       // number of lines left out since then
}

// count counts a warning about a peer. It returns whether to write it, and how many were left out before it.
func (p *peerWarnings) count(peer string, now time.Time) (suppressed int, write bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	// The library names a peer by its address, by its id, or as {Suffrage:Voter ID:n3 Address:host:port}. All three forms must share
	// one count, so they are mapped to the address. The third form tells which address an id has.
	if f := strings.Fields(strings.Trim(peer, "{}")); len(f) == 3 {
		peer = strings.TrimPrefix(f[2], "Address:")
		p.address[strings.TrimPrefix(f[1], "ID:")] = peer
	} else if a, ok := p.address[peer]; ok {
		peer = a
	}
	s := p.last[peer]
	if s == nil {
		s = &peerWarning{}
		p.last[peer] = s
	}
	if now.Sub(s.at) < warningInterval {
		s.suppressed++
		return 0, false
	}
	suppressed, s.at, s.suppressed = s.suppressed, now, 0
	return suppressed, true
}
