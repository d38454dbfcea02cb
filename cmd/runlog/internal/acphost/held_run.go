package acphost

import (
	"context"
	"encoding/json"
	"errors"
	"sync"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/cmd/runlog/internal/acphost/translation"
	"github.com/runlog/runlog/event"
)

// heldRun is a run that this host has leased. The host writes the agent's output to it. Its scribe translates the agent's updates
// into AG-UI events, and its writer appends them to the log.
//
// Before the agent gets the run's input, the host writes the mark, which is the event acp.handed. If the host dies, the mark tells
// the next host that the agent may have acted on the input. To save a commit, the host can send the mark together with the
// request that creates the run. That is the "early mark".
type heldRun struct {
	unreserve     func() // removes the run from the host's activeRuns
	session       *session
	handle        *client.Handle // the lease; the writer does the writing
	input         translation.Input
	writer        *runWriter
	marked        <-chan error // gets the result of the early mark; nil: none was sent, or the result was read
	bringsHistory bool         // its prompt includes the earlier conversation; set in turn_prepare.go

	// ctx ends with the handle's context, or earlier if the host learns of a stop before the next renewal does.
	ctx  context.Context
	stop context.CancelCauseFunc

	mu     sync.Mutex
	scribe *translation.Scribe
	ended  bool // the run's last event is written
}

func (h *Host) newHeldRun(entry *activeRun, handle *client.Handle, in translation.Input) *heldRun {
	run := handle.Run()
	r := &heldRun{
		unreserve: func() { h.activeRuns.remove(entry, nil) },
		session:   h.sessions.getOrCreate(run.ThreadID),
		handle:    handle,
		input:     in,
		writer:    newRunWriter(h.ctx, h.cfg.Client, run, h.log),
		scribe:    translation.NewScribe(run.RunID, run.Epoch),
	}
	r.ctx, r.stop = context.WithCancelCause(handle.Context())
	if run.CancelRequested {
		r.stop(client.ErrCancelRequested)
	}
	return r
}

func (r *heldRun) id() event.RunID        { return r.handle.Run().RunID }
func (r *heldRun) thread() event.ThreadID { return r.handle.Run().ThreadID }

// markHanded writes the mark that the agent is about to get the run's input, unless it is written already.
func (r *heldRun) markHanded(agentSessionID string) error {
	if r.markedEarly() {
		return nil
	}
	r.writer.add(translation.Handed(agentSessionID))
	return r.writer.flush()
}

// markedEarly consumes the result of the early mark: it waits for it, and reports whether the mark was written. If so, it makes
// the writer skip its first sequence number, which the mark has used. So this must be called before any event is added to the
// writer. Later calls return false.
func (r *heldRun) markedEarly() bool {
	marked := r.marked
	if r.marked = nil; marked == nil || <-marked != nil {
		return false
	}
	r.writer.skipFirstSeq()
	return true
}

// update writes an update of the agent. It returns false if the run is over.
func (r *heldRun) update(raw json.RawMessage) bool {
	return r.write(func(s *translation.Scribe) []event.Event { return s.Update(raw) })
}

// write writes events of the scribe. It returns false if the run is over. It waits while too many events are not
// written yet.
func (r *heldRun) write(events func(*translation.Scribe) []event.Event) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.ended {
		r.writer.add(events(r.scribe)...)
	}
	return !r.ended
}

// busy reports whether a tool call of the agent has no result yet.
func (r *heldRun) busy() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.scribe.Busy()
}

// writeLast writes the run's last events. Later updates belong to the next run.
func (r *heldRun) writeLast(events func(*translation.Scribe) []event.Event) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.ended = true
	r.writer.add(events(r.scribe)...)
}

// finish writes the run's last events and releases the run.
func (r *heldRun) finish(lastEvents func(*translation.Scribe) []event.Event) error {
	// An early mark may be on its way, and its result must be known before the writer gets events.
	r.markedEarly()
	r.writeLast(lastEvents)
	return r.close()
}

// close waits until everything is written.
func (r *heldRun) close() error {
	err := r.writer.end()
	r.handle.Close()
	r.unreserve()
	return err
}

// fail ends the run with an error.
func (r *heldRun) fail(code string, why error) error {
	return r.finish(func(s *translation.Scribe) []event.Event { return s.Fail(code, why) })
}

// endAfterStop ends the work on a run. If somebody has asked to cancel the run, it ends as cancelled. Otherwise the
// run belongs to another host, and nothing more is written.
func (r *heldRun) endAfterStop() {
	cause := context.Cause(r.ctx)
	if errors.Is(cause, client.ErrCancelRequested) {
		_ = r.finish(func(s *translation.Scribe) []event.Event { // if this fails, the cluster ends the run
			return s.Finish(r.thread(), json.RawMessage(`{"stopReason":"cancelled"}`))
		})
		return
	}
	r.writer.stop(cause)
	_ = r.close() // the cause is known
}

// release releases the run for the next host. window, if not nil, is how long the run waits for one.
func (r *heldRun) release(ctx context.Context, window *int64) error {
	r.writer.stop(client.ErrReleased)
	_ = r.writer.end() // events that are not written yet are lost, as if the agent had never sent them
	err := r.handle.Release(ctx, window)
	r.handle.Close()
	r.unreserve()
	return err
}
