package workload

import (
	"context"
	"fmt"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
)

// Values come from small sets, so that they collide.

func (w *Workload) oneIn(n int) bool { return w.rnd.IntN(n) == 0 }

// of draws one of the values.
func of[T any](w *Workload, values ...T) T { return values[w.rnd.IntN(len(values))] }

// sometimes returns the value in one of n cases, and otherwise the zero value.
func sometimes[T any](w *Workload, n int, value T) (zero T) {
	if w.oneIn(n) {
		return value
	}
	return zero
}

func newest[T any](all []T, n int) []T { return all[max(0, len(all)-n):] }

func (w *Workload) name(prefix string) string {
	w.names++
	return fmt.Sprint(prefix, w.names)
}

func (w *Workload) key() event.IdempotencyKey { return event.IdempotencyKey{byte(w.rnd.IntN(8))} }
func (w *Workload) holder() event.HolderID    { return of[event.HolderID](w, "h", "h", "g") }
func (w *Workload) agent() event.AgentName    { return of[event.AgentName](w, "", "", "a", "b") }
func (w *Workload) ms() *int64                { return of(w, nil, new(int64(0)), new(int64(2000))) }
func (w *Workload) maxBytes() uint64          { return of[uint64](w, 1<<20, 1<<20, 1<<20, 1<<20, 10) }

// soon returns a time of day that has just passed, or that comes some entries later.
func (w *Workload) soon() event.Time {
	return w.state.Clock().TimeOfDay() + of[event.Time](w, -1, 500, 2000, 6000)
}

func (w *Workload) producer() *event.Producer {
	if w.uses(appendKeys, 3) {
		return &event.Producer{Key: command.HashKey("append", of(w, "a", "b", "c"))}
	}
	if !w.uses(producers, 2) {
		return nil
	}
	return &event.Producer{ID: of[event.ProducerID](w, "p", "p", "q"), Epoch: of[uint64](w, 0, 0, 1), Seq: of[uint64](w, 0, 0, 1, 1, 2)}
}

func (w *Workload) sender() *event.Sender {
	if !w.uses(senders, 1) {
		return nil
	}
	return &event.Sender{Key: w.keyID(), Sub: sometimes(w, 2, "ana"), Writes: w.oneIn(3)}
}

// note adds the id of a run that a command may create.
func (w *Workload) note(id event.RunID) event.RunID {
	if !slices.Contains(w.runs, id) {
		w.runs = append(w.runs, id)
	}
	return id
}

func (w *Workload) newRun() event.RunID { return w.note(event.RunID(w.name("r"))) }

// thread draws a new thread, or that of a recent run.
func (w *Workload) thread() event.ThreadID {
	if r, ok := w.run(exists); ok && !w.oneIn(4) {
		return r.ThreadID
	}
	return event.ThreadID(w.name(of(w, "acme:t", "acme:t", "t")))
}

// run draws one of the newest runs that fit. Now and then the sender is mistaken: the run does not fit or does not exist, or
// it has another epoch or tail.
func (w *Workload) run(fits func(event.Run) bool) (r event.Run, ok bool) {
	mistaken := w.oneIn(20)
	found := make([]*event.Run, 0, 5)
	for _, id := range slices.Backward(newest(w.runs, 40)) {
		if r := w.head(id); mistaken || r.Status != "" && fits(*r) {
			if found = append(found, r); len(found) == cap(found) {
				break
			}
		}
	}
	if len(found) == 0 {
		return r, false
	}
	r = *of(w, found...)
	r.Epoch ^= sometimes[event.Epoch](w, 25, 1)
	r.Tail ^= sometimes[event.Offset](w, 25, 1)
	return r, true
}

// head reads a run. It has no status if it does not exist.
func (w *Workload) head(id event.RunID) *event.Run {
	if w.heads[id] == nil {
		r, err := w.state.RunHead(context.Background(), id)
		if err != nil {
			r = event.Run{RunID: id, ThreadID: "t"}
		}
		w.heads[id] = &r
	}
	return w.heads[id]
}

func exists(event.Run) bool  { return true }
func open(r event.Run) bool  { return !r.Ended }
func ended(r event.Run) bool { return r.Ended }
func held(r event.Run) bool {
	return !r.Ended && r.Lease != nil && r.Lease.State == event.LeaseStateHeld
}
func free(r event.Run) bool { return !r.Ended && !held(r) }

// writable reports whether a run accepts events.
func writable(r event.Run) bool { return !r.Ended && (r.Wait == nil || r.Wait.For == event.WaitHost) }
