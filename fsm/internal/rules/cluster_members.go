package rules

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm/stored"
)

// The rules for the cluster's own data: the leader's term, the clock, and the roster, which has the members and the
// level.

// leaderStart applies the first command of a new leader. A leader proposes it before all other commands.
func leaderStart(tx *transaction, c *command.LeaderStart) command.Result {
	mt := &tx.changes.Meta
	mt.LeaderTerm = c.Term
	if mt.ClusterID == "" {
		mt.ClusterID = c.ClusterID
	}
	// Both lines add the change to the state hash, with which nodes compare their states.
	tx.effect(c.Term)
	tx.effects.WriteString(mt.ClusterID)
	// The cluster was just created from a backup, and this is its first leader. beginEra moves the change feed and the locks
	// beyond all offsets and epochs that the former cluster can have given out.
	if tx.state.Roster.Load().Refounded {
		beginEra(tx)
	}
	return command.Result{}
}

// setMember stores the address and the role of a member.
func setMember(tx *transaction, c *command.SetMember) command.Result {
	r := *tx.state.Roster.Load()
	r.Members = append(without(r.Members, c.ID), c.ClusterMember)
	slices.SortFunc(r.Members, func(x, y command.ClusterMember) int { return strings.Compare(x.ID, y.ID) })
	return storeRoster(tx, &r)
}

func dropMember(tx *transaction, c *command.DropMember) command.Result {
	r := *tx.state.Roster.Load()
	r.Members = without(r.Members, c.ID)
	return storeRoster(tx, &r)
}

// raiseLevel raises the cluster's level, which is the version of the rules that all nodes use. For a level that this build
// does not know, it returns an error, which stops the node: the build could misread the entries that follow.
func raiseLevel(tx *transaction, c *command.RaiseLevel) (command.Result, error) {
	if c.Level > event.LevelCurrent {
		return command.Result{}, fmt.Errorf("the cluster has reached level %d and this build knows levels up to %d: run a newer build", c.Level, event.LevelCurrent)
	}
	r := *tx.state.Roster.Load()
	// Two levels need data that older runs lack, so reaching them migrates these runs. tx.level is raised first, so that the
	// migration follows the new rules.
	if r.Level < command.LevelClaims && c.Level >= command.LevelClaims {
		tx.level = c.Level
		if err := markOlderHosted(tx); err != nil {
			return command.Result{}, err
		}
	}
	if r.Level < command.LevelEndings && c.Level >= command.LevelEndings {
		tx.level = c.Level
		if err := markOlderInterrupted(tx); err != nil {
			return command.Result{}, err
		}
	}
	recordUpgradeTimes(&r, c.Level, tx.now)
	r.Level = max(r.Level, c.Level)
	result := storeRoster(tx, &r)
	notifyLessorOfAgents(tx)
	return result, nil
}

// recordUpgradeTimes records when a roster reaches the levels whose rules apply only to what begins after the upgrade. A cluster
// below LevelSteps has had no step records, and records no time.
func recordUpgradeTimes(r *command.Roster, to event.Level, now event.Time) {
	record := func(level event.Level, at *event.Time) {
		if r.Level >= command.LevelSteps && r.Level < level && to >= level {
			*at = now
		}
	}
	record(command.LevelLifetimes, &r.UpgradedAt)
	record(command.LevelConversations, &r.ConversationsAt)
	record(command.LevelSnapshotOrder, &r.SnapshotOrderAt)
	record(command.LevelOutcomes, &r.OutcomesAt)
	record(command.LevelSafeDefaults, &r.SafeDefaultsAt)
}

// markOlderHosted sets [command.Dispatch.Hosted] for the open runs from before [command.LevelClaims]. The flag says that a host
// with a lease wrote the run's first event, so that no claim may get the run. The heads of older runs do not say who wrote
// that event, so this function reads it.
func markOlderHosted(tx *transaction) error {
	for _, o := range tx.state.OpenRuns.Order {
		// The list still has some runs that have ended.
		if o.Gone {
			continue
		}
		r, err := tx.state.RunOf(o.SID)
		if err != nil {
			return err
		}
		// A run that never had a lease is not hosted. A run that is not offered to claims needs no flag.
		if r.Epoch == 0 || !r.Offered() {
			continue
		}
		read := tx.state.OpenRun(r)
		first, err := read.Record(context.Background(), 0)
		read.Close()
		if err != nil {
			return err
		}
		if first.Epoch > 0 {
			r = writableRun(tx, r)
			markHosted(tx, r)
			tx.reportLease(r, false) // false: the lease is not renewed
		}
	}
	return nil
}

// storeRoster stores a changed copy of the roster.
func storeRoster(tx *transaction, r *command.Roster) command.Result {
	tx.state.SetRoster(r)
	encoded := stored.EncodeRoster(r)
	tx.changes.SetRoster(r, len(encoded))
	tx.effects.Write(encoded)
	return command.Result{}
}

// without returns a copy of members without the given one.
func without(members []command.ClusterMember, id string) []command.ClusterMember {
	return slices.DeleteFunc(slices.Clone(members), func(m command.ClusterMember) bool { return m.ID == id })
}

// setClock stores how far the log's time is ahead of the time of day.
func setClock(tx *transaction, c *command.SetClock) command.Result {
	// The log's time never goes back. So if it is further ahead than before, the time of day has gone back.
	back := c.AheadMs > tx.changes.Meta.AheadMs
	tx.changes.Meta.AheadMs = c.AheadMs
	tx.effect(uint64(c.AheadMs))
	if back {
		rewindSchedules(tx)
	}
	return command.Result{}
}
