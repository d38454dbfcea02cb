package queues

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/sleep"
)

// grant is a lease of which a host has learnt.
type grant struct {
	run   event.RunID
	epoch event.Epoch
	// claim is the request that got it. For a lease that was acquired by name, only Holder and IdempotencyKey are set.
	claim client.Claim
	// dropped says that a retry of the claim has not returned the run.
	dropped bool
}

// host is a process that claims runs. It dies at random moments, and starts again as another holder.
type host struct {
	actor
	name   string
	agent  event.AgentName
	prefix string
}

func (h *host) play(ctx context.Context) {
	if h.agent == late {
		_ = sleep.For(ctx, 2*window) // the loop looks at ctx
	}
	for n := 0; h.rest(ctx, lease); n++ {
		life, die := context.WithTimeout(ctx, h.upTo(15*lease))
		h.live(life, event.HolderID(fmt.Sprint(h.name, ".", n)))
		die()
	}
}

func (h *host) live(ctx context.Context, holder event.HolderID) {
	for n := 0; h.rest(ctx, lease/10); n++ {
		var runs sync.WaitGroup
		for _, g := range h.claim(ctx, client.Claim{
			Holder: holder, Agent: h.agent, Prefix: h.prefix, Max: 1 + h.rnd.IntN(3), Wait: h.upTo(3 * lease),
			LeaseMs: lease.Milliseconds(), TakeoverMs: new(window.Milliseconds()), MaxTakeovers: new(maxTakeovers),
			IdempotencyKey: fmt.Sprint(holder, "/", n),
		}) {
			worker := h.split()
			runs.Go(func() { worker.work(ctx, g) })
		}
		runs.Wait()
	}
}

// claim sends a claim. Sometimes it gives up early, and sometimes it repeats a claim that got a response.
func (h *host) claim(ctx context.Context, claim client.Claim) []grant {
	patience := time.Minute
	if h.oneIn(6) {
		patience = h.upTo(lease)
	}
	attempt, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	grants, err := h.ask(attempt, claim)
	if err == nil && !h.oneIn(3) {
		return grants
	}
	claim.Wait = 0
	again, err := h.ask(ctx, claim)
	for _, g := range grants {
		if g.dropped = err == nil && !slices.Contains(again, g); g.dropped {
			h.p.note(func() { h.p.grants = append(h.p.grants, g) })
		}
	}
	return again
}

func (h *host) ask(ctx context.Context, claim client.Claim) (grants []grant, err error) {
	runs, err := h.c.Claim(ctx, claim)
	claim.Wait = 0 // so that the grants of a retry are equal
	for _, r := range runs {
		grants = append(grants, grant{run: r.RunID, epoch: r.Epoch, claim: claim})
	}
	h.p.note(func() { h.p.grants = append(h.p.grants, grants...) })
	return grants, err
}

// work writes to a run, and then finishes or releases it. Sometimes it is silent for longer than its lease, and goes on as
// if nothing had happened. After an error it lets the lease expire.
func (a actor) work(ctx context.Context, g grant) {
	producer := event.Producer{ID: event.ProducerID(fmt.Sprint(g.claim.Holder, "@", g.epoch))}
	write := func(raw string) bool {
		silence := lease / 2
		if a.oneIn(12) {
			silence = 3 * lease
		}
		if !a.rest(ctx, silence) {
			return false
		}
		_, err := a.c.Append(ctx, event.Batch{Run: g.run, Epoch: &g.epoch, Producer: new(producer), Events: []event.Event{{Raw: []byte(raw)}}})
		producer.Seq++
		return err == nil
	}
	switch {
	case !write(fmt.Sprintf(`{"type":"CUSTOM","name":"holder","value":%q}`, g.claim.Holder)):
	case a.oneIn(6):
		_ = a.c.Release(ctx, g.run, g.epoch, new(window.Milliseconds())) // otherwise the lease expires
	default:
		var thread event.ThreadID
		a.p.note(func() { thread = a.p.plans[g.run].ThreadID })
		write(fmt.Sprintf(`{"type":"RUN_FINISHED","threadId":%q,"runId":%q}`, thread, g.run))
	}
}

// acquireRuns is a host from before claims: it acquires runs by their ids, whether they are ready or not.
func (a actor) acquireRuns(ctx context.Context, pause time.Duration) {
	for n := 0; a.rest(ctx, pause); n++ {
		run, ok := a.recentRun()
		if !ok || run.TakeoverMs == nil { // this request would give the run a window of 0
			continue
		}
		holder := event.HolderID(fmt.Sprint("old-host.", n))
		if l, err := a.c.Acquire(ctx, run.RunID, client.Acquisition{Holder: holder, LeaseMs: lease.Milliseconds()}); err == nil {
			g := grant{run: run.RunID, epoch: l.Epoch, claim: client.Claim{Holder: holder, IdempotencyKey: string(holder)}}
			a.p.note(func() { a.p.grants = append(a.p.grants, g) })
			a.work(ctx, g)
		}
	}
}

// stayAlive is a host that is always full.
func (a actor) stayAlive(ctx context.Context, agent event.AgentName) {
	claim := client.Claim{Holder: "full", Agent: agent, Prefix: runPrefix, LeaseMs: lease.Milliseconds(), Wait: lease / 2}
	for a.rest(ctx, lease/10) {
		sent := time.Now()
		runs, err := a.c.Claim(ctx, claim)
		if len(runs) > 0 {
			a.p.t.Errorf("a claim with max 0 has got %s", runs[0].RunID)
		}
		sign := signOfLife{sent: sent, responded: time.Now()}
		if err == nil {
			sign.changes, err = a.c.ChangesTail(ctx)
		}
		if err == nil {
			a.p.note(func() { a.p.lives[agent] = append(a.p.lives[agent], sign) })
		}
	}
}
