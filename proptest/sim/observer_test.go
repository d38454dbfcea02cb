//go:build e2e

package sim

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
)

var latest = client.View{Linearizable: true}

// observe notes the changes of all runs. After a restore, it takes those that it has missed from the backup.
func (s *simulation) observe() {
	for {
		for c, err := range s.client.Changes(s.ctx, client.ChangesFrom{Offset: s.observed, Edits: true}) {
			var gone struct{ First event.Offset }
			if p, ok := errors.AsType[*client.Problem](err); ok && p.Code == "changes_gone" && json.Unmarshal(p.Raw, &gone) == nil {
				s.observeBackup(gone.First)
			} else if err != nil {
				s.expect("", err)
				return
			} else {
				s.noteChange(c)
			}
		}
	}
}

func (s *simulation) observeBackup(until event.Offset) {
	var missed []client.PlacedChange
	s.locked(func() {
		missed = where(s.backedUp, func(c client.PlacedChange) bool { return c.Offset >= s.observed && c.Offset < until })
	})
	for _, c := range missed {
		s.noteChange(c)
	}
	s.locked(func() { s.observed = until })
}

// noteChange reads a run at its end, before retention removes it.
func (s *simulation) noteChange(c client.PlacedChange) {
	defer s.locked(func() { s.observed = c.Offset + 1 })
	if c.Change.Change.IsEdit() {
		return
	}
	text, ended := fmt.Sprintf("%s is %s, epoch %d %s", c.RunID, c.Change.Change, c.Epoch, c.Holder), c.Status != event.StatusRunning
	if ended {
		text = fmt.Sprintf("%s ends as %s", c.RunID, c.Status)
	}
	var r *run
	s.note(c.ThreadID, text, func(now moment) {
		if r = s.history.run(c.RunID); r.changes == nil {
			r.thread, s.created = c.ThreadID, append(s.created, r)
			s.noteScheduled(r)
		}
		r.changes = append(r.changes, change{c, now})
	})
	if c.Change.Change == event.ChangeEnded || c.Change.Change == event.ChangeWaiting {
		s.noteEnd(r)
	}
}

func (s *simulation) noteEnd(r *run) {
	defer close(r.over)
	s.read(r)
	s.locked(func() {
		tooLate := isInquiry(r.id) && r.last.CallerRunID == "" // the call had ended
		if job := r.job; r.isChild() && r.status() == event.StatusWaiting && !tooLate {
			s.act(func() { s.follow(r, job) })
		}
	})
}

func (s *simulation) read(r *run) {
	last, err := s.client.Run(s.ctx, r.id, latest)
	s.expect(r.thread, err)
	s.locked(func() { r.last = last })
	if last.Error != nil {
		s.note(r.thread, fmt.Sprintf("%s has the error %s: %s", r.id, last.Error.Code, last.Error.Message), nil)
	}
}

// awaitQuiet waits until no run is open and no user will act, but not beyond the max wait.
func (s *simulation) awaitQuiet() {
	quiet := func(tail event.Offset) (is bool) {
		s.locked(func() {
			is = s.observed >= tail && s.busy.Load() == 0 && !slices.ContainsFunc(s.created, func(r *run) bool { return r.end() == nil })
		})
		return is
	}
	for time.Since(s.began) < stormTime+patience {
		if quiet(0) {
			if tail, err := s.client.ChangesTail(s.ctx); err == nil && quiet(tail) {
				return
			}
		}
		time.Sleep(200 * time.Millisecond)
	}
}

// readResults reads the runs that have not ended, and what readers get of the finished ones.
func (s *simulation) readResults() {
	var open, finished []*run
	s.locked(func() {
		open = where(s.created, func(r *run) bool { return r.end() == nil })
		finished = where(s.created, func(r *run) bool { return r.finished() && !r.last.Skipped && !s.retention })
	})
	for _, r := range open {
		s.read(r)
	}
	for _, r := range finished {
		branch, err1 := s.client.Branch(s.ctx, r.id, latest)
		tools, err2 := s.client.Tools(s.ctx, r.id, latest)
		state, err3 := s.client.State(s.ctx, r.id, latest)
		pages, err4 := s.readPages(r, len(branch.Messages))
		s.expect(r.thread, errors.Join(err1, err2, err3, err4))
		s.locked(func() { r.result = &result{branch.Messages, pages, tools.ToolCalls, string(state.State)} })
	}
}
