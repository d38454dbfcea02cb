package steps

import (
	"context"
	"sync"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
)

// An agent can call many children at once, each from its own goroutine. This file creates them with few requests: the calls that
// come during one request share the next. An error here means that this host's work on the run has stopped, as after a cancel.

// Limits of one request for children. Reverse proxies accept 1 MiB.
const (
	maxCalls     = 1000
	maxCallBytes = 500_000
	maxDeferrals = 400 // each has two records in one append
)

// childBatcher creates the child runs of an execution.
type childBatcher struct {
	lock fifoLock // held while a goroutine sends

	mu      sync.Mutex
	waiting []*newChild
}

// newChild is a call on its way to the cluster.
type newChild struct {
	step  stepCall
	begin record // the start record of the step
	call  client.NewCall

	// The following belong to the goroutine that holds children.lock.
	sent  bool
	state event.Call
	// isRecorded says that the records of a deferred child's step are stored. Otherwise state has its outcome.
	isRecorded bool
	err        error
}

// create sends a call, together with others. send gets at most limit calls, and sets their states.
func (b *childBatcher) create(c *newChild, limit int, send func(*execution, []*newChild) error) error {
	b.mu.Lock()
	b.waiting = append(b.waiting, c)
	b.mu.Unlock()
	// The goroutine with the lock sends the waiting calls of all goroutines. So another one may have sent c already.
	defer b.lock.acquire()()
	for !c.sent {
		batch := b.next(limit)
		err := send(c.step.outer.execution, batch)
		for _, c := range batch {
			c.sent, c.err = true, err
		}
	}
	return c.err
}

// next removes the calls for one request from those that wait.
func (b *childBatcher) next(limit int) []*newChild {
	b.mu.Lock()
	defer b.mu.Unlock()
	n, bytes := 0, 0
	for ; n < min(len(b.waiting), limit); n++ {
		c := b.waiting[n]
		bytes += len(c.call.Input) + len(c.call.Metadata) + len(c.begin.Begin)
		if bytes > maxCallBytes && n > 0 {
			break
		}
	}
	batch := b.waiting[:n:n]
	b.waiting = append([]*newChild(nil), b.waiting[n:]...)
	return batch
}

// sendCalls stores the start records of a batch, creates its children with one request, and sets the state of each call.
func sendCalls(x *execution, batch []*newChild) error {
	var begins []record
	var calls []client.NewCall
	for _, c := range batch {
		calls = append(calls, c.call)
		// If an earlier host has died during the call, the log has its start record already.
		if !x.journal.history(c.begin.Begin).cutOff() {
			begins = append(begins, c.begin)
		}
	}
	if len(begins) > 0 {
		if err := x.store(nil, begins...); err != nil {
			return err
		}
	}
	var states []event.Call
	// Only the first input can be too large for an event, because next puts a large input into a batch of its own.
	err := checkSize([]event.Event{{Raw: calls[0].Input}})
	if err == nil {
		err = x.writer.request(func(ctx context.Context) (err error) {
			states, err = x.handle.Call(ctx, calls)
			return err
		})
	}
	if err != nil && !isRejected(err) {
		return err
	}
	for i, c := range batch {
		if err != nil {
			// The request itself was rejected, for example as too large. That is the failure of each of its calls.
			c.state = rejectedCall(err)
		} else {
			c.state = states[i]
		}
	}
	return nil
}

// rejectedCall returns the state of a call whose request was rejected.
func rejectedCall(err error) event.Call {
	return event.Call{Ended: true, Error: withCode(err).Error(), Cause: failureOf(withCode(err)).own.encode()}
}
