//go:build e2e

package sim

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing/iotest"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/client/steps"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/sleep"
)

// The faults of hosts.
const (
	killed  = "is killed"
	paused  = "is paused" // its requests and responses wait, so it can lose its runs without knowing it
	drained = "is drained"
	stopped = "is stopped" // it releases its runs at once
)

const drainWithin = time.Second

// host is a process that serves.
type host struct {
	s         *simulation
	name      string
	transport *http.Transport
	life      context.Context // ends with the process
	kill      context.CancelFunc
	work      context.Context // of Serve
	stop      context.CancelFunc
	drain     chan struct{}
	gone      chan struct{} // closed when the next host may start
	leave     func()        // closes gone
	awake     atomic.Pointer[chan struct{}]

	// The following say at which append its fault comes.
	strike   func()
	strikeAt int64   // from 1. 0: at none
	part     float64 // of that append that is sent before. Above 1, the cluster has responded
	appends  atomic.Int64
}

// version is the hosts between two deploys.
type version struct{ begins, ends chan struct{} }

func newVersion() *version { return &version{make(chan struct{}), make(chan struct{})} }

func (s *simulation) startHosts(name string) {
	close(s.version.Load().begins)
	for n := range s.hosts {
		s.goroutines.Go(func() { s.keepHost(fmt.Sprint(name, n+1)) })
	}
}

// keepHost starts one host after the other. Those that start in the storm meet a fault.
func (s *simulation) keepHost(name string) {
	d := roll(s.seed, name)
	for n := 1; s.ctx.Err() == nil; n++ {
		v := s.version.Load()
		select {
		case <-v.begins:
		case <-s.ctx.Done():
			return
		}
		h := s.newHost(fmt.Sprint(name, ".", n))
		s.goroutines.Go(func() { h.endWith(v) })
		if s.hostFaults && time.Since(s.began) < stormTime {
			h.doom(d)
		}
		h.serve()
		<-h.gone
		_ = sleep.For(s.ctx, d.upTo(500*time.Millisecond)) // the loop looks at ctx
	}
}

func (s *simulation) newHost(name string) *host {
	h := &host{s: s, name: name, drain: make(chan struct{}), gone: make(chan struct{})}
	h.leave = sync.OnceFunc(func() { close(h.gone) })
	h.life, h.kill = context.WithCancel(s.ctx)
	h.work, h.stop = context.WithCancel(h.life)
	h.transport = &http.Transport{DialContext: func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := s.dial(ctx, network, addr)
		if err == nil {
			context.AfterFunc(h.life, func() { conn.Close() })
		}
		return conn, err
	}}
	context.AfterFunc(h.life, h.leave)
	return h
}

func (h *host) endWith(v *version) {
	select {
	case <-v.ends:
		h.suffer(pick(roll(h.s.seed, h.name, "deploy"), killed, stopped), 0)
	case <-h.life.Done():
	}
}

// doom chooses a fault, and a time or an append for it. A log can end only where an append ends.
func (h *host) doom(d dice) {
	fault, pause := pick(d, killed, killed, killed, paused, drained, stopped), d.upTo(3*h.s.lease)
	after, atAppend := d.upTo(4*time.Second), d.chance(0.7)
	if h.s.crashLoop {
		fault, after, atAppend = killed, h.s.lease+d.upTo(300*time.Millisecond), false // it gets the runs of the last host
	}
	h.strike = func() { h.suffer(fault, pause) }
	if !atAppend {
		h.s.goroutines.Go(func() {
			if sleep.For(h.life, after) == nil {
				h.strike()
			}
		})
		return
	}
	h.strikeAt, h.part = 1+d.Int64N(pick[int64](d, 4, 25)), pick(d, 0.0, 2.0)
	if fault == killed && d.chance(0.2) {
		h.part = d.Float64()
	}
}

func (h *host) suffer(fault string, pause time.Duration) {
	h.s.note("", h.name+" "+fault, func(now moment) {
		h.s.disturbances = append(h.s.disturbances, &disturbance{fault: fault, from: now.at, to: now.at + pause, host: h})
	})
	switch fault {
	case killed:
		h.kill()
	case stopped:
		h.stop()
	case drained:
		h.beginDrain()
	case paused:
		awake := make(chan struct{})
		h.awake.Store(&awake)
		h.s.goroutines.Go(func() {
			_ = sleep.For(h.life, pause) // a dead host may wake, too
			h.s.note("", h.name+" goes on, and is drained", nil)
			close(awake)
			h.beginDrain()
		})
	}
	h.leave()
}

// beginDrain also checks that the drain ends in time.
func (h *host) beginDrain() {
	close(h.drain)
	const limit = drainWithin + 2*time.Second
	began := time.Since(h.s.began)
	h.s.goroutines.Go(func() {
		if sleep.For(h.life, limit) != nil {
			return
		}
		h.s.locked(func() {
			if !h.s.disturbed(nil, began, began+limit) {
				h.s.breaks("a drain ends in time", "", "%s still serves %v after its drain began", h.name, limit)
			}
		})
	})
}

func (h *host) dead() bool { return h.life.Err() != nil }

func (h *host) serve() {
	s := h.s
	urls := s.cluster.URLs()
	roll(s.seed, h.name).Shuffle(len(urls), func(i, k int) { urls[i], urls[k] = urls[k], urls[i] })
	c := s.cluster.Client(client.Config{Servers: urls, HTTPClient: &http.Client{Transport: h}})
	options := steps.Host{
		MaxTakeovers: s.maxTakeovers, Drain: h.drain, DrainWithin: drainWithin, Result: true, Summarize: s.summarize(h.name),
		Holder: event.HolderID(h.name), Concurrency: s.concurrency, LeaseMs: s.lease.Milliseconds(), Logger: slog.New(slog.DiscardHandler),
	}
	if s.queue {
		options.TakeoverMs = new(s.window().Milliseconds())
	}
	s.goroutines.Go(func() {
		defer h.kill()
		var all sync.WaitGroup
		for _, options.Agent = range s.agents {
			serve := options.Serve // with a copy of the options
			all.Go(func() {
				err := serve(h.work, c, func(ctx context.Context, r event.Run) error { return s.agent(ctx, h, r) })
				if err != nil && !h.dead() {
					s.locked(func() { s.breaks("no host stops by itself", "", "%s: %v", h.name, err) })
				}
			})
		}
		all.Wait()
	})
}

// RoundTrip lets the fault of the host come before, during or after an append.
func (h *host) RoundTrip(req *http.Request) (*http.Response, error) {
	id, isAppend := strings.CutSuffix(strings.TrimPrefix(req.URL.Path, "/v1/runs/"), "/events")
	isAppend = isAppend && req.Method == http.MethodPost
	due := isAppend && h.appends.Add(1) == h.strikeAt
	switch {
	case due && h.part == 0:
		h.strike()
	case due && h.part < 1:
		req = req.Clone(req.Context())
		req.Body = io.NopCloser(io.MultiReader(io.LimitReader(req.Body, int64(h.part*float64(req.ContentLength))), iotest.ErrReader(errors.ErrUnsupported)))
	}
	if err := h.awaitAwake(req.Context()); err != nil || h.dead() {
		return silence(err)
	}
	replaced := isAppend && h.s.isReplaced(event.RunID(id), req.Header.Get("Run-Epoch"))
	resp, err := h.transport.RoundTrip(req)
	if replaced && err == nil && resp.StatusCode < http.StatusMultipleChoices {
		h.s.locked(func() { h.s.breaks("a replaced host writes nothing", "", "%s has written to %s", h.name, id) })
	}
	if due && h.part > 0 {
		h.strike()
	}
	if late := h.awaitAwake(req.Context()); err == nil && (late != nil || h.dead()) {
		resp.Body.Close()
		return silence(late)
	}
	return resp, err
}

func (h *host) awaitAwake(ctx context.Context) error {
	if awake := h.awake.Load(); awake != nil {
		select {
		case <-*awake:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// silence is the result of a request that has not reached its end. A dead host gets a final response, so that its
// goroutines spend no time on further attempts.
func silence(err error) (*http.Response, error) {
	if err != nil {
		return nil, err
	}
	const final = `{"type":"urn:runlog:problem:host_died","code":"host_died"}`
	return &http.Response{StatusCode: http.StatusGone, Body: io.NopCloser(strings.NewReader(final))}, nil
}

// isReplaced reports whether a later epoch of a run has begun.
func (h *history) isReplaced(id event.RunID, epoch string) (replaced bool) {
	own, _ := strconv.ParseUint(epoch, 10, 64) // each append of a host has one
	h.locked(func() {
		replaced = slices.ContainsFunc(h.run(id).changes, func(c change) bool { return uint64(c.Epoch) > own })
	})
	return replaced
}
