package proptest

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/agentrun"
	"github.com/runlog/runlog/internal/test/testcluster"
	"github.com/runlog/runlog/internal/test/tier"
)

// takeoverLease is longer than any single fault plus the time to reach another node. So a living host can
// always renew.
const takeoverLease = 12 * time.Second

// takeovers counts what happened in the schedules of this process.
var takeovers struct{ runs, continued, replayed, open, writing, stolen, fenced, lost atomic.Int64 }

// TestTakeoverUnseen runs three complete nodes in virtual time. The hosts use the real client and the real
// gateway. Hosts die or pause at any event and in the middle of any request, release their run, or lose it to
// another host. Sometimes another host takes over, and sometimes none does. Nodes are disconnected, die, stall
// and change the leader. These laws must hold:
//
//   - Each node serves the same projections as for a run with a single host.
//   - A reader who is there all the time sees the log once.
//   - A fenced host writes nothing.
//   - A run without its host can be taken over, or ends exactly once when its lease has expired. Neither happens to a run
//     whose host lives.
func TestTakeoverUnseen(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	all := seeds(2, 50)
	for _, seed := range all {
		schedule(t, seed, takeoverSchedule)
	}
	n := &takeovers
	t.Logf("%d schedules, %d runs: %d takeovers continued, %d replayed, %d of them open at the next takeover; %d hosts gone amid an append, %d robbed; %d zombies fenced, %d runs ended by the cluster",
		len(all), n.runs.Load(), n.continued.Load(), n.replayed.Load(), n.open.Load(), n.writing.Load(), n.stolen.Load(), n.fenced.Load(), n.lost.Load())
}

func takeoverSchedule(t *testing.T, seed uint64) {
	rnd := rand.New(rand.NewPCG(seed, 11))
	w := newWeather()
	c := testcluster.Start(t, testcluster.Log(w.adjust))
	w.c = c
	var wg sync.WaitGroup
	var stories []*story
	for k := range 6 {
		s := &story{t: t, c: c, weather: w, id: event.RunID(fmt.Sprint("run-", k)), rnd: rand.New(rand.NewPCG(rnd.Uint64(), 3))}
		stories = append(stories, s)
		wg.Go(s.play)
	}
	ctx, stop := context.WithCancel(t.Context())
	var faults sync.WaitGroup
	faults.Go(func() { w.blow(ctx, rnd) })
	faults.Go(func() { w.observe(ctx) })
	wg.Wait()
	stop()
	faults.Wait()
	c.RequireSameState()
	if t.Failed() {
		return // a story may be incomplete
	}
	for _, s := range stories {
		s.checkServed()
	}
}

// story is one run and its hosts.
type story struct {
	t       *testing.T
	c       *testcluster.Cluster
	weather *weather
	id      event.RunID
	rnd     *rand.Rand
	run     []event.Event // the events that one undisturbed host would have written
	whole   []event.Event // set by check: run, or the checked log if the cluster ended the run

	exact   bool        // the log is a prefix of run, byte for byte
	written int         // number of events in run that a host knows to be in the log
	open    *openReplay // of the current host
	last    event.Epoch // of the current host
	lost    bool        // the cluster ended the run
}

// openReplay is a replay that is still open when its host is interrupted.
type openReplay struct {
	journal *journal
	spoken  chan struct{} // closed when the agent has sent everything
	done    chan error
}

// play goes through a whole run and checks it.
func (s *story) play() {
	s.run, s.exact = agentrun.Ending(s.rnd, s.id), true
	takeovers.runs.Add(1)
	ctx, stop := context.WithCancel(context.Background())
	first := s.host()
	defer first.die()
	abandoned := s.rnd.IntN(4) == 0
	window := int64(60_000)
	if abandoned {
		window = 0
	}
	no := false
	h, err := first.Start(ctx, client.NewRun{RunID: s.id, ThreadID: event.ThreadID("t-" + s.id), Holder: event.HolderID(fmt.Sprint("h0 of ", s.id)), Started: &no,
		LeaseMs: takeoverLease.Milliseconds(), TakeoverMs: &window})
	if err != nil {
		stop()
		s.t.Errorf("%s: %v", s.id, err)
		return
	}
	defer h.Close()
	reader := s.host()
	defer reader.die()
	var seen []string
	var rg sync.WaitGroup
	defer rg.Wait()
	defer stop() // before the wait for a reader whose run stayed open because of a failure
	rg.Go(func() {
		for rec, err := range reader.Tail(ctx, s.id, 0) {
			if err != nil {
				if ctx.Err() == nil {
					s.t.Errorf("%s: reader: %v", s.id, err)
				}
				return
			}
			seen = append(seen, string(rec.Raw))
		}
	})
	var zombies []func()
	for k := 1; ; k++ {
		s.last = h.Epoch()
		cut := len(s.run)
		if abandoned || k < 4 && s.rnd.IntN(4) > 0 {
			cut = s.rnd.IntN(len(s.run))
		}
		pos, err := s.work(first, h, k > 1, cut)
		if err != nil {
			s.t.Errorf("%s: host %d: %v", s.id, k-1, err)
			return
		}
		if cut == len(s.run) {
			break
		}
		gone := s.away(first, h, pos, abandoned)
		zombies = append(zombies, gone.wake)
		if abandoned {
			rg.Wait()
			s.lost = len(seen) > 0 && seen[len(seen)-1] != string(s.run[len(s.run)-1].Raw)
			s.inTime("ended", gone)
			break
		}
		next := s.host()
		defer next.die()
		taken, err := s.takeover(ctx, next, k, gone)
		if errors.Is(err, event.ErrRunEnded) {
			break // the last host was already writing the end
		}
		if err != nil {
			s.t.Errorf("%s: takeover %d: %v", s.id, k, err)
			return
		}
		defer taken.Close()
		s.last = taken.Epoch()
		if s.rnd.IntN(2) == 0 {
			gone.wake() // before the new host has written
			zombies = zombies[:len(zombies)-1]
		}
		first, h = next, taken
	}
	rg.Wait()
	for _, wake := range zombies {
		wake()
	}
	s.check(seen)
}

// takeover acquires the run for the next host, by force or after the lease has expired.
func (s *story) takeover(ctx context.Context, next *host, k int, gone departure) (*client.Handle, error) {
	t := client.Takeover{Holder: event.HolderID(fmt.Sprintf("h%d of %s", k, s.id)), LeaseMs: takeoverLease.Milliseconds(), Wait: 10 * time.Minute}
	if gone.steal {
		takeovers.stolen.Add(1)
		t.Steal = &s.last
	}
	h, err := next.Takeover(ctx, s.id, t)
	s.inTime("taken over", gone)
	return h, err
}

// inTime checks that the lease of an interrupted host did not last too long.
func (s *story) inTime(what string, gone departure) {
	now := time.Now()
	if most, leaders := s.weather.bound(gone.at, now, takeoverLease); now.Sub(gone.at) > most {
		s.t.Errorf("%s: %s %v after its host was gone; %v are allowed after %d changes of leader", s.id, what, now.Sub(gone.at), most, leaders)
	}
}

// lives checks that a living host keeps its lease, until stop is called.
func (s *story) lives(epoch event.Epoch) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var done sync.WaitGroup
	done.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(time.Second) {
			for i := range 3 {
				n := s.c.Node(i)
				if n == nil {
					continue
				}
				r, err := n.State.Run(ctx, s.id)
				if err == nil && r.Epoch == epoch && (r.Lease.State != event.LeaseStateHeld || r.Status == event.StatusLost) {
					s.t.Errorf("%s: its host lives, and the lease is %s, the run %s", s.id, r.Lease.State, r.Status)
					return
				}
			}
		}
	})
	return func() { cancel(); done.Wait() }
}

// work writes the run up to cut, either the next events or a replay from the first event. It returns the
// position in run at which the log ends, or -1 if that is unknown.
func (s *story) work(p *host, h *client.Handle, successor bool, cut int) (pos int, err error) {
	defer s.lives(h.Epoch())()
	if successor && (!s.exact || s.rnd.IntN(3) > 0) {
		takeovers.replayed.Add(1)
		return s.replay(p, h, cut)
	}
	if successor {
		takeovers.continued.Add(1)
	}
	at := int(h.Run().Tail)
	for at < cut {
		if s.rnd.IntN(20) == 0 {
			time.Sleep(40 * time.Second) // a tool without output; the lease is renewed
		}
		time.Sleep(time.Duration(s.rnd.IntN(400)) * time.Millisecond)
		n := min(cut-at, 1+s.rnd.IntN(3))
		kept, acked, err := s.append(h, s.run[at:at+n], at+n < len(s.run))
		switch {
		case err != nil:
			return 0, fmt.Errorf("append %d of %d: %w", at, len(s.run), err)
		case !kept:
			continue
		}
		if at += n; acked {
			s.written = at
		}
	}
	if cut < len(s.run) && s.rnd.IntN(6) == 0 {
		time.Sleep(40 * time.Second) // sometimes the host is interrupted during this time
	}
	return at, nil
}

// append appends events. Sometimes the time is so short that the outcome may be unknown. kept means that the
// handle has the events and settles them with the next append.
func (s *story) append(h *client.Handle, events []event.Event, mayGiveUp bool) (kept, acked bool, err error) {
	ctx := context.Background()
	brief := mayGiveUp && s.rnd.IntN(8) == 0
	if brief {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Duration(s.rnd.IntN(20))*time.Millisecond)
		defer cancel()
	}
	_, err = h.Append(ctx, events...)
	switch {
	case brief && errors.Is(err, client.ErrOutcomeUnknown):
		return true, false, nil
	case brief && errors.Is(err, client.ErrUnavailable):
		return false, false, nil
	}
	return true, true, err
}

// replay sends the run again up to cut, either at once or as a growing stream. A growing stream may still be
// open when its host is interrupted.
func (s *story) replay(p *host, h *client.Handle, cut int) (pos int, err error) {
	said := s.run[:cut]
	switch s.rnd.IntN(3) {
	case 0:
		said, s.exact = agentrun.Recut(s.rnd, said), false
	case 1:
		said, s.exact = agentrun.WithoutLive(said), false
	}
	j := newJournal()
	pauses, all := make([]time.Duration, len(said)), time.Second
	for i := range said {
		if s.rnd.IntN(4) == 0 {
			pauses[i] = time.Duration(s.rnd.IntN(1500)) * time.Millisecond
			all += pauses[i]
		}
	}
	spoken := make(chan struct{})
	go func() {
		defer close(spoken)
		for i, e := range said {
			time.Sleep(pauses[i])
			j.add(string(e.Raw))
		}
	}()
	if cut < len(s.run) && s.rnd.IntN(2) == 0 {
		takeovers.open.Add(1)
		s.open = &openReplay{j, spoken, make(chan error, 1)}
		go func(o *openReplay) {
			_, err := h.Replay(p.life, j.open, nil)
			o.done <- err
		}(s.open)
		time.Sleep(time.Duration(s.rnd.Int64N(int64(all))))
		return -1, nil
	}
	go func() { <-spoken; j.finish() }()
	result, err := h.Replay(context.Background(), j.open, nil)
	if s.exact && int(result.Tail) == cut {
		return cut, err
	}
	return -1, err
}
