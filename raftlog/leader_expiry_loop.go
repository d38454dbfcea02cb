package raftlog

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
)

// The limits of the search for expired items: plain streams after their TTL or fixed end, runs after their retention
// time, wakes of subscriptions whose consumer's lease is over, and schedules whose time has come.
const (
	expiryEvery = 100 * time.Millisecond
	maxExpiries = 100 // the most items that expire in one proposal, so that no append waits long for them
	maxFirings  = 500 // the largest number of schedules in one round. Many share one time, such as midnight
)

// expiry ends expired items and fires due schedules, while this node is the leader. It asks the state for the commands that
// are due, and proposes them. The state machine then decides with the log's time. This node's clock only decides when to ask.
type expiry struct {
	leadership *leadership
	splitBrain *splitBrain
	state      interface {
		Overdue(limit int) (due []command.Command, unreadable []error)
		OverdueWakes() []command.ExpireWake
		DueSchedules(limit int) (due []command.Command, unusable []error)
	}
	queue   *queue
	noSpace *atomic.Bool    // commands that make the log grow are rejected
	abort   <-chan struct{} // closed when the closing node stops waiting for open work
	metrics *metrics
	logger  *slog.Logger
}

// run checks for expired items until ctx ends.
func (e *expiry) run(ctx context.Context) {
	tick := time.NewTimer(expiryEvery)
	defer tick.Stop()
	purged := purgeLog{logger: e.logger}
	for {
		changed := e.leadership.changed.C()
		if e.leadership.leaderTerm.Load() == nil {
			select {
			case <-changed:
				continue
			case <-ctx.Done():
				return
			}
		}
		select {
		case <-tick.C:
			began := time.Now()
			runs := e.expire(e.overdue())
			e.metrics.purged.Add(float64(runs))
			purged.record(runs)
			// The pause after a round is as long as the round. So fewer items end at a time if the cluster is busy.
			// Schedules do not count in this, because people wait for their runs.
			pause := max(expiryEvery, time.Since(began))
			e.expire(e.dueSchedules())
			tick.Reset(pause)
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

func (e *expiry) overdue() []command.Command {
	due, unreadable := e.state.Overdue(maxExpiries)
	for _, err := range unreadable {
		e.metrics.unreadable.Inc()
		e.logger.Error("a run cannot be read, so it is not purged", "error", err)
	}
	for _, c := range e.state.OverdueWakes() {
		due = append(due, c)
	}
	return due
}

// dueSchedules returns nothing while there is no space for new runs. Schedules treat that time like an outage.
func (e *expiry) dueSchedules() []command.Command {
	if e.noSpace.Load() {
		return nil
	}
	due, unusable := e.state.DueSchedules(maxFirings)
	for _, err := range unusable {
		e.logger.Error("a schedule creates no runs while this node leads", "error", err)
	}
	return due
}

// expire proposes the commands, waits for the results, and returns how many runs were purged. The commands go directly into
// the queue, so the limit on pending proposals does not reject them.
func (e *expiry) expire(due []command.Command) (purged int) {
	// A node in a split brain with another cluster writes nothing.
	if len(due) == 0 || e.splitBrain.err() != nil {
		return 0
	}
	commands := make([][]byte, len(due))
	for i, c := range due {
		commands[i] = command.Encode(nil, c)
	}
	// The argument true treats the commands as if another node had sent them, so they are never forwarded. If this node loses
	// its leadership, the new leader finds the items itself.
	queued, err := e.queue.add(make([]queuedCommand, 0, len(commands)), true, commands...)
	if err != nil {
		return 0 // the node closes
	}
	failed, failure := 0, error(nil)
	for i, qc := range queued {
		select {
		case <-qc.group.done:
		case <-e.abort:
			return purged
		}
		switch o := qc.outcome(); {
		case o.err != nil:
			failed, failure = failed+1, o.err
		case o.result.Refusal != nil && !errors.Is(o.result.Refusal, event.ErrStaleVerdict):
			// A stale verdict is normal: the item has changed since the search. Any other refusal is unexpected.
			e.logger.Error("the end of an expired item was rejected", "what", due[i], "error", o.result.Refusal)
		case o.result.Refusal == nil && due[i].Kind() == command.KindPurgeRun:
			purged++
		}
	}
	if failed > 0 {
		e.logger.Warn("expired items could not be ended", "how many", failed, "error", failure)
	}
	return purged
}

// purgeLog combines several rounds of purging into one log message.
type purgeLog struct {
	logger *slog.Logger

	runs  int
	began time.Time
}

// purgeLogEvery is how often a long purge is logged.
const purgeLogEvery = time.Minute

// record counts the runs that one round has purged. It logs when the purge is over, and during a long one.
func (p *purgeLog) record(purged int) {
	if p.runs == 0 {
		p.began = time.Now()
	}
	p.runs += purged
	if took := time.Since(p.began); p.runs > 0 && (purged == 0 || took > purgeLogEvery) {
		p.logger.Info("ended runs were purged", "runs", p.runs, "took", took.Round(time.Millisecond))
		p.runs = 0
	}
}
