package read

import (
	"container/heap"
	"errors"
	"fmt"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
	"github.com/runlog/runlog/fsm/upkeep"
)

// Deadlines finds what is over according to the log's clocks: timeouts, streams, runs whose retention time is over, and
// wakes of subscriptions. The leader polls it regularly and proposes the returned commands. Apply then checks them with its own
// clocks.
type Deadlines struct {
	state  *state.State
	search *retentionSearch
	forget *forgetSearch
}

// NewDeadlines returns the deadlines of s. ended is what the flusher reports about the index of ended runs.
func NewDeadlines(s *state.State, ended *upkeep.EndedIndex) Deadlines {
	return Deadlines{s, &retentionSearch{state: s, ended: ended}, &forgetSearch{state: s}}
}

// Overdue returns commands that time out runs, that delete streams whose TTL or end time is over, that purge runs whose
// retention time is over, and that forget the ids and positions of deleted runs: at most limit of each.
//
// If a stream's command had no effect, the stream is returned again a second later. A run that cannot be read is reported
// in unreadable and does not affect the others.
func (d *Deadlines) Overdue(limit int) (due []command.Command, unreadable []error) {
	timeouts, unreadable := d.overdueTimeouts(limit)
	purges, purgeErrs := d.search.overdueRuns(limit)
	forgets, forgetErrs := d.forget.overdueIDs(limit)
	return slices.Concat(timeouts, d.overdueStreams(limit), purges, forgets), slices.Concat(unreadable, purgeErrs, forgetErrs)
}

// HasOverdueTimeout reports whether a run must be stopped now, or its interrupts must be closed.
func (d *Deadlines) HasOverdueTimeout() bool {
	s := d.state
	s.Mu.RLock()
	defer s.Mu.RUnlock()
	return len(s.OpenRuns.Timeouts.Due(s.ClocksNow().Now, 1)) > 0
}

// overdueTimeouts returns the commands for at most limit runs whose timeout is over. It reads the head of each run first. If
// a head is unreadable, no command is proposed, because applying that command would stop every node.
func (d *Deadlines) overdueTimeouts(limit int) (due []command.Command, unreadable []error) {
	s := d.state
	s.Mu.RLock()
	runs := s.OpenRuns.Timeouts.Due(s.ClocksNow().Now, limit)
	s.Mu.RUnlock()
	for _, sid := range runs {
		err := s.Lookup(func() error {
			r, err := s.RunOf(sid)
			if err == nil {
				due = append(due, command.TimeOut{Run: r.ID})
			}
			return err
		})
		if err != nil && !errors.Is(err, state.ErrClosed) && !errors.Is(err, event.ErrRunDeleted) {
			unreadable = append(unreadable, fmt.Errorf("run %s: %w", sid, err))
		}
	}
	return due, unreadable
}

// OverdueWakes returns the commands that end overdue wakes. A wake tells the consumer of a subscription that there are new
// messages, and the consumer holds it with a lease. The wake is overdue if that lease was not renewed in time.
func (d *Deadlines) OverdueWakes() (due []command.ExpireWake) {
	d.state.Mu.RLock()
	defer d.state.Mu.RUnlock()
	now := d.state.ClocksNow().Uptime
	for _, s := range d.state.Subs.List {
		if s.Deadline > 0 && s.Deadline <= now {
			due = append(due, command.ExpireWake{ID: s.ID, Generation: s.Generation})
		}
	}
	return due
}

// overdueStreams returns the commands for streams whose time is over. Only leaders call it. The streams wait in two heaps: one
// for TTLs, which count the cluster's uptime, and one for end times, which count the log's time (byTime).
//
// Each use of a stream moves its TTL, but not its position in the heap. So a new leader can find very many streams at the top
// that are not over yet. Therefore it takes them in batches, and does not hold the lock while it checks them.
func (d *Deadlines) overdueStreams(limit int) (due []command.Command) {
	for _, byTime := range []bool{false, true} {
		for left := limit; left > 0; {
			batch := d.takeExpiries(byTime, min(left, maxChecked))
			if len(batch.taken) == 0 {
				break
			}
			ended := d.checkExpiries(batch)
			due, left = append(due, ended...), left-len(ended)
		}
	}
	return due
}

// expiryBatch contains streams whose time may be over. They were taken out of their heap.
type expiryBatch struct {
	heap  *stored.ExpiryHeap
	now   int64 // on the heap's clock
	taken []stored.Expiry
	store *stored.Store // the state's store at that time
}

func (d *Deadlines) takeExpiries(byTime bool, most int) expiryBatch {
	s := d.state
	s.Mu.Lock()
	defer s.Mu.Unlock()
	if s.Store == nil {
		return expiryBatch{}
	}
	c := s.ClocksNow()
	batch := expiryBatch{heap: &s.Expiries.ByUptime, now: c.Uptime, store: s.Store}
	if byTime {
		batch.heap, batch.now = &s.Expiries.ByTime, int64(c.Now)
	}
	batch.taken = batch.heap.Take(batch.now, most)
	return batch
}

// checkExpiries returns the commands for streams whose time is over. It puts all existing streams back into the heap with their
// next deadline.
func (d *Deadlines) checkExpiries(batch expiryBatch) (due []command.Command) {
	s := d.state
	var back []stored.Expiry
	for _, x := range batch.taken {
		err := s.Lookup(func() error {
			st, err := s.FindStream(x.Name)
			c := s.ClocksNow()
			switch {
			case err != nil || st.SID != x.SID || st.Gone:
				return err // deleted in the meantime; damage is found when the stream is read
			// The stream is checked again soon, in case the command is lost.
			case st.Overdue(c):
				due = append(due, command.ExpireStream{Name: st.Name, Generation: st.Generation()})
				x.At = batch.now + stored.RetryMs
			// The stream is not over yet, so it goes back with its current deadline.
			default:
				x.At = batch.now + max(1, st.Due(c))
			}
			back = append(back, x)
			return nil
		})
		if errors.Is(err, state.ErrClosed) {
			return due
		}
	}
	s.Mu.Lock()
	defer s.Mu.Unlock()
	if s.Store == batch.store { // otherwise a restore has filled the heaps again
		for _, x := range back {
			heap.Push(batch.heap, x)
		}
	}
	return due
}
