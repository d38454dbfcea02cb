package proptest

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/client/steps"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/testcluster"
	"github.com/runlog/runlog/internal/test/tier"
)

// stepCounts counts what happened in the schedules of this process.
var stepCounts struct{ runs, killed, paused, released, repeated, interrupted atomic.Int64 }

// TestStepsContinueUnseen runs an agent with sequential, parallel and nested steps, whose model and tools never say the
// same twice. Three complete nodes run in virtual time. They are disconnected, die, stall and change the leader.
//
// A log can end only where an append ends. So each schedule has one run for each append of the agent, whose first host
// is killed there. In other runs it is paused or stopped there. Later hosts are lost at random appends. The first tier takes
// only every fourth append.
//
// The law: the transcript, the tool history and the state equal those of an uninterrupted run that gets the same
// finished answers, apart from message ids, offsets, times and the order of parallel steps. No finished step runs again,
// and a replaced host writes nothing.
func TestStepsContinueUnseen(t *testing.T) {
	t.Parallel()
	all := seeds(1, 40)
	for _, seed := range all[:(len(all)+3)/4] { // each schedule has many runs
		schedule(t, seed, func(t *testing.T, seed uint64) { stepSchedule(t, seed, tier.Pick(4, 1)) })
	}
	n := &stepCounts
	t.Logf("%d runs: %d hosts killed, %d paused, %d stopped; %d cut-off steps ran again, %d were interrupted",
		n.runs.Load(), n.killed.Load(), n.paused.Load(), n.released.Load(), n.repeated.Load(), n.interrupted.Load())
}

func stepSchedule(t *testing.T, seed uint64, every int) {
	rnd := rand.New(rand.NewPCG(seed, 13))
	w := newWeather()
	c := testcluster.Start(t, testcluster.Log(w.adjust))
	w.c = c
	newRun := func(id string) *stepRun {
		return &stepRun{t: t, c: c, id: event.RunID(id), rnd: rand.New(rand.NewPCG(rnd.Uint64(), 5)), world: &world{seed: seed, attempts: map[string][]reply{}}}
	}
	appends := newRun("count").play(nil)

	ctx, stop := context.WithCancel(t.Context())
	var runs, faults sync.WaitGroup
	for at := 0; at < appends; at += every {
		for i, first := range [][]fate{{killed}, {killed}, {killed, paused}, {killed, stopped}}[rnd.IntN(4)] {
			losses := []loss{{first, at}}
			for len(losses) < 4 && rnd.IntN(2) == 0 {
				losses = append(losses, loss{fate(rnd.IntN(3)), rnd.IntN(8)})
			}
			r := newRun(fmt.Sprintf("run-%d-%d", at, i))
			delay := time.Duration(rnd.IntN(5000)) * time.Millisecond
			runs.Go(func() {
				time.Sleep(delay)
				if !t.Failed() { // one failure is enough, and the other runs take time
					stepCounts.runs.Add(1)
					r.play(losses)
				}
				if !t.Failed() {
					r.check()
				}
			})
		}
	}
	faults.Go(func() { w.blow(ctx, rnd) })
	runs.Wait()
	stop()
	faults.Wait()
	checkSameState(t, c)
}

// fate is how a host is lost.
type fate int

const (
	killed fate = iota
	paused
	stopped // it releases the run
)

// loss says that a host is lost at one of its appends, counted from 0.
type loss struct {
	fate fate
	at   int
}

// stepRun is one run with steps, and its hosts.
type stepRun struct {
	t     *testing.T
	c     *testcluster.Cluster
	id    event.RunID
	rnd   *rand.Rand
	world *world
}

// play gives the run one host after the other, until it has ended. It returns the number of appends of the last host.
func (r *stepRun) play(losses []loss) int {
	var agents sync.WaitGroup
	defer agents.Wait()
	var last *stepHost
	for k := 0; ; k++ {
		h := r.newHost()
		defer h.die()
		if k < len(losses) {
			h.loss = losses[k]
		}
		handle, err := r.acquire(h, last, k)
		if last != nil {
			last.replaced.Store(true)
			defer time.AfterFunc(time.Duration(r.rnd.IntN(3)*r.rnd.IntN(1000))*time.Millisecond, last.wake).Stop()
			defer last.wake()
		}
		if err != nil {
			if !errors.Is(err, event.ErrRunEnded) { // ended: the last host was already writing the end
				r.t.Errorf("%s: host %d: %v", r.id, k, err)
			}
			return 0
		}
		done := make(chan error, 1)
		agents.Go(func() { done <- steps.Run(h.work, handle, stepAgent{r.t, r.world, r.id, handle.Epoch()}.work) })
		select {
		case <-h.lost:
		case err := <-done:
			if h.work.Err() == nil { // neither killed nor stopped
				if err != nil {
					r.t.Errorf("%s: host %d: %v", r.id, k, err)
				}
				return int(h.appends.Load())
			}
		}
		last = h
	}
}

// acquire starts the run, or takes it over by force or after the lease has expired.
func (r *stepRun) acquire(h, last *stepHost, k int) (*client.Handle, error) {
	holder, lease := event.HolderID(fmt.Sprintf("h%d of %s", k, r.id)), takeoverLease.Milliseconds()
	if last == nil {
		return h.client.Start(h.life, client.NewRun{RunID: r.id, Holder: holder, LeaseMs: lease, TakeoverMs: new(int64(600_000))})
	}
	t := client.Takeover{Holder: holder, LeaseMs: lease, Wait: 10 * time.Minute}
	if r.rnd.IntN(2) == 0 {
		t.Steal = new(event.Epoch(k))
	}
	return h.client.Takeover(h.life, r.id, t)
}

// stepHost is a host that is lost at one of its appends.
type stepHost struct {
	*host
	run    *stepRun
	client *client.Client
	work   context.Context
	stop   context.CancelFunc

	loss     loss
	part     float64 // of the append that is sent before the loss. Above 1, the answer has arrived
	appends  atomic.Int64
	lost     chan struct{} // closed when the host is killed or paused
	wake     func()
	replaced atomic.Bool
}

func (r *stepRun) newHost() *stepHost {
	h := &stepHost{host: (&story{c: r.c}).host(), run: r, loss: loss{at: -1}, lost: make(chan struct{}), wake: func() {}}
	h.part = []float64{0, r.rnd.Float64(), 1, 2, 2}[r.rnd.IntN(5)]
	h.work, h.stop = context.WithCancel(h.life)
	var err error
	if h.client, err = client.New(client.Config{Servers: h.urls, HTTPClient: &http.Client{Transport: h}, RetryFor: 30 * time.Second}); err != nil {
		panic(err)
	}
	return h
}

// appendTick is the time between the moments at which hosts send appends. The appends of many runs then share one
// write to the disks, which takes most of the real time of this test.
const appendTick = 200 * time.Millisecond

// RoundTrip loses the host before, during or after an append.
func (h *stepHost) RoundTrip(req *http.Request) (*http.Response, error) {
	if h.life.Err() != nil { // a final answer, so that the goroutines of a dead host spend no time on retries
		return &http.Response{StatusCode: http.StatusGone, Body: http.NoBody}, nil
	}
	if req.Method != http.MethodPost || !strings.HasSuffix(req.URL.Path, "/events") {
		return h.host.RoundTrip(req)
	}
	time.Sleep(time.Until(time.Now().Truncate(appendTick).Add(appendTick)))
	now := int(h.appends.Add(1))-1 == h.loss.at
	switch {
	case !now || h.part > 1:
	case h.part == 0 || h.loss.fate != killed:
		h.lose()
	default:
		h.mu.Lock()
		h.next.part, h.next.then = h.part, h.lose
		h.mu.Unlock()
	}
	if err := h.running(req.Context()); err != nil {
		return nil, err
	}
	replaced := h.replaced.Load()
	resp, err := h.host.RoundTrip(req)
	if err == nil && replaced && resp.StatusCode < http.StatusMultipleChoices {
		h.run.t.Errorf("%s: a replaced host has written", h.run.id)
	}
	if now && h.part > 1 {
		h.lose()
		if gone := h.running(req.Context()); gone != nil && err == nil {
			resp.Body.Close()
			return nil, gone
		}
	}
	return resp, err
}

func (h *stepHost) lose() {
	switch h.loss.fate {
	case killed:
		stepCounts.killed.Add(1)
		defer h.die()
		close(h.lost)
	case paused:
		stepCounts.paused.Add(1)
		h.wake = h.pause()
		close(h.lost)
	case stopped:
		stepCounts.released.Add(1)
		h.stop()
	}
}
