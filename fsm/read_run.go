package fsm

import (
	"context"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/stored"
	"github.com/runlog/runlog/projection"
)

// RunReader returns the status and the events of runs, and lists runs. Each answer shows this node's state at one
// moment, which can be behind the committed state. It can be called from any goroutine.
type RunReader struct {
	state   *state
	watches *watches
}

// Run returns the current state of the run with that id.
func (rd *RunReader) Run(ctx context.Context, id event.RunID) (event.Run, error) {
	s, err := rd.state.read(id)
	if err != nil {
		return event.Run{}, err
	}
	defer s.release()
	v := []event.Run{*rd.state.viewOf(s.run)}
	if err = s.addTerminal(ctx, &v[0]); err == nil {
		err = showPending(rd.state, v)
	}
	return v[0], rd.state.noteDamage(err)
}

// viewOf is [stored.Run.View] with the pause and the concurrency of the run's agent, and the state of its limit. The
// caller must not hold the lock.
func (s *state) viewOf(r *stored.Run) *event.Run {
	v, agents := r.View(), s.agents.Load()
	if showPause(s, v); stored.MayBeLimited(v) || stored.MayLackAPlace(v, agents) {
		s.mu.RLock()
		defer s.mu.RUnlock()
		s.openRuns.ShowLimit(v)
		s.openRuns.ShowConcurrency(v, agents)
	}
	return v
}

// showPause corrects the view of a run that seems ready, if its agent is paused. v can be nil.
func showPause(s *state, v *event.Run) {
	if v != nil && v.Wait != nil && v.Wait.For == event.WaitHost && s.agents.Load().Of(v.Agent).Paused {
		v.Wait.For = event.WaitPause
	}
}

// Watch returns a watch for the run with that id. The run does not have to exist yet.
func (rd *RunReader) Watch(id event.RunID) *Watch { return rd.watches.watch(id) }

// Records reads consecutive records, beginning at offset from. It returns at most maxRecords, and stops when maxBytes
// of raw JSON are reached. But if there is a record, it returns at least one. At the tail the page is empty. After the
// tail the error is an *event.OffsetOutOfRange. The records are from one moment. Their bytes must not be changed. Step
// records come without their content.
func (rd *RunReader) Records(ctx context.Context, id event.RunID, from event.Offset, maxRecords, maxBytes int) (event.Page, error) {
	return rd.records(ctx, id, from, maxRecords, maxBytes, func(s *runRead) eacher { return s.each })
}

// WholeRecords is [RunReader.Records] with the content of step records. It is for comparing the log with what a writer
// has sent. The result must not reach a reader.
func (rd *RunReader) WholeRecords(ctx context.Context, id event.RunID, from event.Offset, maxRecords, maxBytes int) (event.Page, error) {
	return rd.records(ctx, id, from, maxRecords, maxBytes, func(s *runRead) eacher { return s.eachWhole })
}

// RunMessages reads a run as the Durable Streams protocol shows it: records as they were sent. Otherwise it is the same
// as [RunReader.Records].
func (rd *RunReader) RunMessages(ctx context.Context, id event.RunID, from event.Offset, maxRecords, maxBytes int) (event.Page, error) {
	return rd.records(ctx, id, from, maxRecords, maxBytes, func(s *runRead) eacher { return s.logRead.each })
}

func (rd *RunReader) records(ctx context.Context, id event.RunID, from event.Offset, maxRecords, maxBytes int, of func(*runRead) eacher) (event.Page, error) {
	s, err := rd.state.read(id)
	if err != nil {
		return event.Page{}, err
	}
	defer s.release()
	page, err := s.page(ctx, from, maxRecords, maxBytes, of(s))
	return page, rd.state.noteDamage(err)
}

// addTerminal adds the values from the terminal event. If the run did not finish, its step records can have the usage.
func (s *runRead) addTerminal(ctx context.Context, v *event.Run) error {
	if !v.Ended {
		return nil
	}
	rec, err := s.record(ctx, s.run.Terminal)
	if err != nil {
		return err
	}
	if fillTerminal(v, rec.Raw); len(v.Usage) > len("[]") || v.Status == event.StatusCompleted || v.Status == event.StatusWaiting {
		return nil
	}
	var spent projection.Spending
	err = s.eachWhole(ctx, 0, func(r event.Record) bool { spent.Apply(r); return true })
	if usage := spent.JSON(); usage != nil {
		v.Usage = usage
	}
	return err
}

func fillTerminal(v *event.Run, raw []byte) {
	v.Error, v.Outcome, v.Usage, v.Result = projection.Terminal(raw)
}
