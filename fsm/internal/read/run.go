package read

import (
	"context"
	"slices"

	"github.com/tidwall/gjson"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/childrun"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
	"github.com/runlog/runlog/projection"
	"github.com/runlog/runlog/projection/spending"
)

// RunReader returns the status and the events of runs, and lists runs. Each result shows this node's state at one
// moment, which can be behind the committed state. It can be called from any goroutine. A read that finds the stored state
// damaged stops the state machine (StopIfDamaged).
type RunReader struct {
	state   *state.State
	watches *state.Watches
}

// NewRunReader returns a reader of the runs in s.
func NewRunReader(s *state.State, w *state.Watches) RunReader { return RunReader{s, w} }

// Run returns the current state of the run with that id.
func (rd *RunReader) Run(ctx context.Context, id event.RunID) (event.Run, error) {
	s, err := rd.state.ReadRun(id)
	if err != nil {
		return event.Run{}, err
	}
	defer s.Close()
	// v is a list of one run, because showPending, which adds the pending interrupts, takes a list.
	v := []event.Run{*viewOf(rd.state, s.Run)}
	showEndWaits(rd.state, &v[0])
	if err = AddTerminal(ctx, s, &v[0]); err == nil {
		err = showPending(rd.state, v)
	}
	return v[0], rd.state.StopIfDamaged(err)
}

// Watch returns a watch for the run with that id. The run does not have to exist yet.
func (rd *RunReader) Watch(id event.RunID) *state.Watch { return rd.watches.Watch(id) }

// Records reads consecutive records, beginning at offset from. It returns at most maxRecords, and stops when maxBytes
// of raw JSON are reached. But if there is a record, it returns at least one. At the tail the page is empty. After the
// tail the error is an *event.OffsetOutOfRange. The records are from one moment. Their bytes must not be changed. Step
// records come without their content.
func (rd *RunReader) Records(ctx context.Context, id event.RunID, from event.Offset, maxRecords, maxBytes int) (event.Page, error) {
	return rd.records(ctx, id, from, maxRecords, maxBytes, func(s *state.RunRead) recordIterator { return s.Each })
}

// WholeRecords is [RunReader.Records] with the content of step records. It is for comparing the log with what a writer
// has sent. The result must not reach a reader.
func (rd *RunReader) WholeRecords(ctx context.Context, id event.RunID, from event.Offset, maxRecords, maxBytes int) (event.Page, error) {
	return rd.records(ctx, id, from, maxRecords, maxBytes, func(s *state.RunRead) recordIterator { return s.EachWhole })
}

// RunMessages reads a run as the Durable Streams protocol shows it: an event that was sent in a wrapper ([event.Wrap]) keeps it.
// Otherwise it is the same as [RunReader.Records].
func (rd *RunReader) RunMessages(ctx context.Context, id event.RunID, from event.Offset, maxRecords, maxBytes int) (event.Page, error) {
	return rd.records(ctx, id, from, maxRecords, maxBytes, func(s *state.RunRead) recordIterator { return s.LogRead.Each })
}

// records reads one page of a run. iteratorOf chooses the form in which the records are read.
func (rd *RunReader) records(ctx context.Context, id event.RunID, from event.Offset, maxRecords, maxBytes int, iteratorOf func(*state.RunRead) recordIterator) (event.Page, error) {
	s, err := rd.state.ReadRun(id)
	if err != nil {
		return event.Page{}, err
	}
	defer s.Close()
	page, err := pageOf(ctx, s, from, maxRecords, maxBytes, iteratorOf(s))
	return page, rd.state.StopIfDamaged(err)
}

// AddTerminal adds the values from the terminal event to the view of an ended run: its error, outcome, usage and result.
func AddTerminal(ctx context.Context, s *state.RunRead, v *event.Run) error {
	if !v.Ended {
		return nil
	}
	rec, err := s.Record(ctx, s.Run.Terminal)
	if err != nil {
		return err
	}
	// Usually the terminal event's usage is all that is needed.
	if fillTerminal(v, rec.Raw); len(v.Usage) > len("[]") || v.Status == event.StatusCompleted || v.Status == event.StatusWaiting {
		return nil
	}
	// The run has failed or was stopped, and its terminal event has no usage, or an empty list. Sum it up from the records.
	var ledger spending.Ledger
	err = s.EachWhole(ctx, 0, func(r event.Record) bool {
		if event.IsStepRecord(r.Raw) {
			ledger.AddStepRecord(r)
		}
		return true
	})
	if usage := ledger.RecordedUsage(); usage != nil {
		v.Usage = usage
	}
	return err
}

var resultTypesPath = "metadata." + gjson.Escape(childrun.TypesKey)

func fillTerminal(v *event.Run, raw []byte) {
	v.Error, v.Outcome, v.Usage, v.Result = projection.Terminal(raw)
	if v.Result == nil {
		return
	}
	if types := gjson.GetBytes(raw, resultTypesPath); types.IsArray() {
		v.ResultTypes = []byte(types.Raw)
	}
}

// A page with more than fewRecords gets room for up to manyRecords at once. Otherwise a page of tokens would be copied many times.
const fewRecords, manyRecords = 16, 4096

func pageOf(ctx context.Context, s *state.RunRead, from event.Offset, maxRecords, maxBytes int, each recordIterator) (event.Page, error) {
	tail := s.Run.Tail
	if from > tail {
		return event.Page{}, &event.OffsetOutOfRange{Offset: from, Tail: tail}
	}
	page := event.Page{Tail: tail, Ended: s.Run.Ended()}
	err := each(ctx, from, func(r event.Record) bool {
		if len(page.Records) == fewRecords {
			expected := min(int(tail-r.Offset), maxRecords, maxBytes/max(len(r.Raw), 1)+1, manyRecords)
			page.Records = slices.Grow(page.Records, expected)
		}
		page.Records = append(page.Records, r)
		maxRecords--
		maxBytes -= len(r.Raw)
		return maxRecords > 0 && maxBytes > 0
	})
	return page, err
}

// recordIterator iterates over a log's records, beginning at an offset, until f returns false or the tail is reached.
type recordIterator func(ctx context.Context, from event.Offset, f func(event.Record) bool) error

// viewOf is [stored.Run.View] with what can keep the run waiting: a pause of its agent, the agent's concurrency, and the run's
// own concurrency limit. The caller must not hold s.Mu.
func viewOf(s *state.State, r *stored.Run) *event.Run {
	v, agents := r.View(), s.Agents.Load()
	// The lock is taken only for a run that may be waiting for a concurrency slot: one of its own limit, or one of its agent.
	if state.ShowPause(s, v); stored.MayBeLimited(v) || stored.MayLackASlot(v, agents) {
		s.Mu.RLock()
		defer s.Mu.RUnlock()
		s.OpenRuns.ShowLimit(v)
		s.OpenRuns.ShowConcurrency(v, agents)
	}
	return v
}

// showEndWaits sets the fields that warn a host that the end of its open run lets other work begin. The host should then wait
// until its own work has stopped before it ends the run, so that the two do not overlap. The caller must not hold s.Mu.
//
// [event.Run.EndWaits] has the terminal statuses that start a deferred child, which is a run that waits for the end of this one.
// [event.Run.CancelWaits] is the same warning for a run whose cancel was requested.
func showEndWaits(s *state.State, v *event.Run) {
	if v.Ended {
		return
	}
	s.Mu.RLock()
	defer s.Mu.RUnlock()
	v.EndWaits = s.OpenRuns.DeferredOn(v.RunID)
	// Other work can wait for this run as a deferred child, for a slot of its limit, as the next run of its schedule, or for a
	// slot of its agent.
	v.CancelWaits = v.CancelRequested && (v.EndWaits != 0 || v.Limit != nil || v.ScheduledAt != 0 || s.Agents.Load().Of(v.Agent).Concurrency > 0)
}
