//go:build e2e

package faults

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/history"
)

// party is the clients of one run, and what they saw. Its history is small, about twenty operations per
// writer, so that the checker can find an order for them.
type party struct {
	t       *testing.T
	began   time.Time // start of all parties: the zero time of their histories
	servers []string
	seed    uint64
	leased  bool

	mu sync.Mutex
	h  history.History
}

const (
	writers      = 4
	opsPerWriter = 22
	leaseMs      = 1000
)

// The numbers of the other clients in the histories. Writers have the numbers from 0.
const (
	founder = writers + iota // creates the run, and ends a run without a lease
	reader
)

// play uses one run from before its creation to its end. ctx ends only what takes too long.
func (p *party) play(ctx context.Context) {
	rnd := rand.New(rand.NewPCG(p.seed, 0))
	first := p.client(rnd)
	if !p.create(ctx, first, rnd) {
		return
	}
	var writing, reading sync.WaitGroup
	for w := range writers {
		cl, rnd := p.client(rnd), rand.New(rand.NewPCG(p.seed, uint64(w+1)))
		if p.leased {
			writing.Go(func() { (&host{p: p, c: cl, rnd: rnd, id: w}).play(ctx) })
		} else {
			writing.Go(func() { p.produce(ctx, cl, rnd, w) })
		}
	}
	cl, readerRnd, tailRnd := p.client(rnd), rand.New(rand.NewPCG(p.seed, 100)), rand.New(rand.NewPCG(p.seed, 101))
	over, stop := context.WithCancel(ctx)
	reading.Go(func() { p.read(over, cl, readerRnd) })
	reading.Go(func() { p.tail(ctx, p.client(tailRnd)) })
	reading.Go(func() { p.follow(ctx, tailRnd) })
	writing.Wait()
	if !p.leased { // the cluster does not end a run without a lease
		p.append(ctx, first, event.Batch{Producer: &event.Producer{ID: "last"}, Events: events(`{"type":"RUN_FINISHED"}`)}, founder, true)
	}
	stop()
	reading.Wait()
}

// client creates a client that begins with a random node.
func (p *party) client(rnd *rand.Rand) *client.Client {
	servers := append([]string(nil), p.servers...)
	rnd.Shuffle(len(servers), func(i, k int) { servers[i], servers[k] = servers[k], servers[i] })
	return newClient(p.t, client.Config{Servers: servers, IdleTimeout: 5 * time.Second})
}

func (p *party) create(ctx context.Context, cl *client.Client, rnd *rand.Rand) bool {
	no := false
	n := client.NewRun{RunID: p.h.Run, Started: &no, Grammar: event.GrammarLenient, IdempotencyKey: string(p.h.Run)}
	if p.leased {
		window := int64(rnd.IntN(3) * 1000)
		n.Holder, n.LeaseMs, n.TakeoverMs = holder(0), leaseMs, &window
		p.h.Lease = time.Duration(leaseMs+window) * time.Millisecond
	}
	o := p.call(founder, history.Acquire)
	for ctx.Err() == nil {
		run, err := cl.CreateRun(ctx, n)
		if err == nil && p.leased {
			o.Epoch, o.Tail = &run.Epoch, run.Tail
			p.done(o, nil)
		}
		if err == nil {
			return true
		}
		// The run was acquired, its lease has expired, and the cluster has ended it.
		if errors.Is(err, event.ErrRunEnded) || errors.Is(err, event.ErrFenced) {
			p.done(o, fmt.Errorf("%w: %w", client.ErrOutcomeUnknown, err))
			return true
		}
	}
	p.t.Errorf("%s was never created", p.h.Run)
	return false
}

func holder(k int) event.HolderID { return event.HolderID(fmt.Sprint("host-", k)) }

func events(raws ...string) (all []event.Event) {
	for _, raw := range raws {
		all = append(all, event.Event{Raw: []byte(raw)})
	}
	return all
}

// say returns the text of a writer's n-th append. No two events of a run are the same.
func say(rnd *rand.Rand, writer, n int) (raws []string) {
	for i := range 1 + rnd.IntN(3) {
		raws = append(raws, fmt.Sprintf(`{"type":"CUSTOM","name":"writer %d","value":"%d.%d"}`, writer, n, i))
	}
	return raws
}

// produce appends to a run without a lease. Writers use sequence numbers, and the last writer uses an expected
// offset.
func (p *party) produce(ctx context.Context, cl *client.Client, rnd *rand.Rand, id int) {
	producer := event.Producer{ID: event.ProducerID(fmt.Sprint("producer-", id))}
	tail := event.Offset(0)
	for n := range opsPerWriter {
		pace(rnd)
		b := event.Batch{Events: events(say(rnd, id, n)...)}
		if id == writers-1 {
			expect := tail
			b.Expect = &expect
		} else {
			of := producer
			b.Producer = &of
		}
		o := p.append(ctx, cl, b, id, rnd.IntN(2) == 0)
		switch o.Outcome {
		case history.Done:
			tail = o.Tail
			producer.Seq++
		case history.Unknown:
			// The outcome does not matter, because a new epoch of the producer begins with 0.
			producer.Epoch, producer.Seq = producer.Epoch+1, 0
		case history.Refused:
			if conflict, ok := o.Refusal.(*event.OffsetConflict); ok {
				tail = conflict.Tail
			}
		}
	}
}

// append appends a batch and records the operation. With stubborn, it sends the same batch until the outcome
// is known, and records this as one operation.
func (p *party) append(ctx context.Context, cl *client.Client, b event.Batch, id int, stubborn bool) history.Op {
	b.Run = p.h.Run
	o := p.call(id, history.Append)
	o.Epoch, o.Expect = b.Epoch, b.Expect
	for _, e := range b.Events {
		o.Events = append(o.Events, string(e.Raw))
	}
	maybe := false
	for {
		a, err := cl.Append(ctx, b)
		switch {
		case err == nil:
			o.First, o.Tail = a.FirstOffset, a.Tail
		case stubborn && ctx.Err() == nil && !refused(err):
			maybe = maybe || errors.Is(err, client.ErrOutcomeUnknown)
			continue
		case maybe: // an earlier attempt may have caused this
			err = fmt.Errorf("%w: %w", client.ErrOutcomeUnknown, err)
		}
		return p.done(o, err)
	}
}

func refused(err error) bool {
	var refusal event.Refusal
	return errors.As(err, &refusal)
}

// read reads the whole run again and again, with linearizable reads.
func (p *party) read(ctx context.Context, cl *client.Client, rnd *rand.Rand) {
	for ctx.Err() == nil {
		time.Sleep(time.Duration(rnd.IntN(150)) * time.Millisecond) // the pause of a reader
		o := p.call(reader, history.Read)
		page, err := cl.Events(context.WithoutCancel(ctx), p.h.Run, client.EventsQuery{Limit: 10_000, Linearizable: true})
		if errors.Is(err, client.ErrUnavailable) {
			continue // a failed read gives no information
		}
		o.Tail, o.Ended = page.Tail, page.Ended
		for _, r := range page.Records {
			o.Chain = history.Chain(o.Chain, r.Raw)
		}
		p.done(o, err)
	}
}

// call starts an operation.
func (p *party) call(id int, kind history.Kind) history.Op {
	return history.Op{Client: id, Kind: kind, Call: time.Since(p.began)}
}

// done records an operation that has a response.
func (p *party) done(o history.Op, err error) history.Op {
	o.Return = time.Since(p.began)
	var refusal event.Refusal
	switch {
	case err == nil:
		o.Outcome = history.Done
	case errors.Is(err, client.ErrOutcomeUnknown):
		o.Outcome = history.Unknown
	case errors.As(err, &refusal):
		o.Outcome, o.Refusal = history.Refused, refusal
	case errors.Is(err, client.ErrUnavailable):
		o.Outcome = history.Refused
	default:
		p.t.Errorf("%s: an answer that no client should get: %v: %v", p.h.Run, o, err)
		o.Outcome = history.Unknown
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.h.Ops = append(p.h.Ops, o)
	return o
}

// pace waits about as long as a model between two outputs.
func pace(rnd *rand.Rand) { time.Sleep(time.Duration(rnd.IntN(80)) * time.Millisecond) }
