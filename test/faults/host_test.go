//go:build e2e

package faults

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/history"
)

// host is one of several hosts that want to write to a leased run. It waits for the lease or steals it, and
// writes. Sometimes it is silent for longer than its lease, and sometimes it continues to write although it
// was fenced. Every second host uses a client.Handle for renewals and unknown outcomes.
type host struct {
	p   *party
	c   *client.Client
	rnd *rand.Rand
	id  int

	epoch    *event.Epoch // nil: it has no epoch
	producer event.Producer
	handle   *client.Handle // nil: it sends its requests itself
}

func (h *host) play(ctx context.Context) {
	defer h.let()
	for n := 0; n < opsPerWriter && ctx.Err() == nil; n++ {
		pace(h.rnd)
		var o history.Op
		switch k := h.rnd.IntN(20); {
		case h.epoch == nil:
			o = h.acquire(ctx)
		case k == 0:
			time.Sleep(time.Duration(h.rnd.IntN(2*leaseMs)) * time.Millisecond) // the host does nothing for a while
			continue
		case k < 5 && h.handle == nil:
			o = h.renew(ctx)
		case k == 5 && n > opsPerWriter/2:
			o = h.append(ctx, fmt.Sprintf(`{"type":"RUN_FINISHED","result":"%d.%d"}`, h.id, n))
		default:
			o = h.append(ctx, say(h.rnd, h.id, n)...)
		}
		switch {
		case errors.Is(o.Refusal, event.ErrRunEnded):
			return
		case errors.Is(o.Refusal, event.ErrFenced) && h.rnd.IntN(3) > 0:
			h.let()
		}
	}
}

// let forgets the lease.
func (h *host) let() {
	if h.handle != nil {
		h.handle.Close()
	}
	h.epoch, h.handle = nil, nil
}

func (h *host) acquire(ctx context.Context) history.Op {
	a := client.Acquisition{Holder: holder(h.id), LeaseMs: leaseMs, Wait: time.Duration(h.rnd.IntN(leaseMs)) * time.Millisecond}
	if h.rnd.IntN(3) == 0 {
		if run, err := h.c.Run(ctx, h.p.h.Run, client.View{Linearizable: true}); err == nil {
			a.IfEpoch, a.Steal = &run.Epoch, true
		}
	}
	o := h.p.call(h.id, history.Acquire)
	if h.id%2 == 1 {
		handle, err := h.c.Takeover(ctx, h.p.h.Run, client.Takeover{Holder: a.Holder, LeaseMs: a.LeaseMs, Wait: a.Wait, Steal: a.IfEpoch})
		if err == nil {
			epoch := handle.Epoch()
			o.Epoch, o.Tail = &epoch, handle.Run().Tail
			h.epoch, h.handle = &epoch, handle
		}
		return h.p.done(o, err)
	}
	lease, err := h.c.Acquire(ctx, h.p.h.Run, a)
	if err == nil {
		o.Epoch, o.Tail = &lease.Epoch, lease.Tail
		h.epoch, h.producer = &lease.Epoch, event.Producer{ID: event.ProducerID(holder(h.id)), Epoch: uint64(lease.Epoch) << 16}
	}
	return h.p.done(o, err)
}

func (h *host) renew(ctx context.Context) history.Op {
	o := h.p.call(h.id, history.Renew)
	o.Epoch = h.epoch
	_, err := h.c.Renew(ctx, h.p.h.Run, *h.epoch, 0)
	return h.p.done(o, err)
}

func (h *host) append(ctx context.Context, raws ...string) history.Op {
	if h.handle != nil {
		o := h.p.call(h.id, history.Append)
		o.Epoch, o.Events = h.epoch, raws
		a, err := h.handle.Append(ctx, events(raws...)...)
		o.First, o.Tail = a.FirstOffset, a.Tail
		return h.p.done(o, err)
	}
	of := h.producer
	o := h.p.append(ctx, h.c, event.Batch{Epoch: h.epoch, Producer: &of, Events: events(raws...)}, h.id, h.rnd.IntN(2) == 0)
	if o.Outcome == history.Done {
		h.producer.Seq++
	} else if o.Outcome == history.Unknown {
		h.producer.Epoch, h.producer.Seq = h.producer.Epoch+1, 0
	}
	return o
}
