package rules

import (
	"bytes"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
)

// The rules for cron schedules, which create a run at each of their times. Apply never reads a cron expression or a time zone, because
// nodes can have different zone data, and must still reach the same state. So the leader computes each next time, also the first one,
// and proposes it: see read.ScheduleReader.DueSchedules.
//
// A schedule is stored under two keys: its settings, and its progress, such as the next time and the last run. Its owner is the access
// key that has created or last replaced it.

// putSchedule creates or replaces a schedule.
func putSchedule(tx *transaction, c *command.PutSchedule) command.Result {
	if ownerRevoked(tx, c.Owner) { // the request was already on its way
		return refuse(event.ErrKeyNotFound)
	}
	s := stored.Schedule{ID: c.ID, SchedulePlan: c.Plan, Owner: c.Owner}
	// size becomes the size of all schedules of the tenant after this command.
	size := tx.state.Schedules.Size(event.Tenant(c.ID)) + s.Size()
	old := tx.state.Schedules.Find(c.ID)
	if old != nil {
		s.Paused, s.ScheduleProgress, size = old.Paused, old.ScheduleProgress, size-old.Size()
	}
	if c.Paused != nil {
		s.Paused = *c.Paused
	}
	switch {
	case size > event.MaxScheduleBytes:
		return refuse(&event.TooLarge{What: "bytes in the schedules of a tenant", Limit: event.MaxScheduleBytes})
	// The schedule is new or has other times. Next = 0 asks the leader for the first time after Since, which is now.
	case old == nil || !s.SameTimes(&old.SchedulePlan):
		s.Next, s.Since = 0, tx.clock().TimeOfDay()
	// Nothing changes.
	case command.EqualPlans(&s.SchedulePlan, &old.SchedulePlan) && s.Owner == old.Owner && s.Paused == old.Paused:
		return command.Result{}
	}
	// The old input or metadata is user data that is still in the files. Clusters below LevelChanges record no erasure for it.
	if old != nil && (replaces(s.Input, old.Input) || replaces(s.Metadata, old.Metadata)) && tx.level >= command.LevelChanges {
		recordErasure(tx)
	}
	key, _ := stored.ScheduleKeys(s.ID)
	setPair(tx, key, s.EncodeSettings())
	storeProgress(tx, s)
	return command.Result{Created: old == nil}
}

// replaces reports whether content overwrites other content, which must then be erased from the disk.
func replaces(content, old []byte) bool { return len(old) > 0 && !bytes.Equal(content, old) }

// deleteSchedule removes a schedule. Its input is user data, like that of a run, so it must also be erased from the files on disk.
func deleteSchedule(tx *transaction, id event.ScheduleID) command.Result {
	if tx.state.Schedules.Find(id) != nil {
		tx.state.Schedules.Remove(id)
		settings, progress := stored.ScheduleKeys(id)
		setPair(tx, settings, stored.Forgotten)
		setPair(tx, progress, stored.Forgotten)
		recordErasure(tx)
	}
	return command.Result{}
}

// fireSchedule moves a schedule on to its next time, and creates the run for the present one unless it must be skipped.
// position is the index of the command in its entry, which becomes a part of the run's internal id.
func fireSchedule(tx *transaction, position int, c *command.FireSchedule) (command.Result, error) {
	now := tx.clock().TimeOfDay()
	old := tx.state.Schedules.Find(c.ID)
	// The verdict is outdated if the schedule was deleted or changed since, all agents are paused, or the time has not come.
	// c.Run is nil if the command only sets the next time.
	if old == nil || old.Version != c.Version || tx.state.Agents.Load().Paused || c.Run != nil && c.Run.ScheduledAt > now {
		return refuse(event.ErrStaleVerdict), nil
	}
	s := *old
	s.Next, s.Since = c.Next, now
	if c.Run != nil && !skipsTime(tx, old, now) {
		// The run's id can be in use, for example after the clocks were wrong. Then this scheduled time has already had its run.
		created, err := createRun(tx, position, c.Run)
		if err != nil {
			return command.Result{}, err
		}
		if created.Run != nil && created.Run.ScheduledAt == c.Run.ScheduledAt {
			s.LastRun = c.Run.Run
		}
		s.Skipped = 0
	} else if c.Run != nil && tx.level >= command.LevelChanges {
		s.Skipped++ // the number of times in a row that got no run
	}
	storeProgress(tx, s)
	return command.Result{}, nil
}

// skipsTime reports whether the schedule must create no run now, because its owner's access key has expired or its last run is still
// open. A run that retries or resumes the last run counts, too.
func skipsTime(tx *transaction, s *stored.Schedule, now event.Time) bool {
	end := state.ScheduleExpiry(tx.state.AccessKeys, s)
	// A scheduled run has a thread with its own id, in which its retries and resumes are, too.
	return end != 0 && end <= now || len(tx.state.OpenRuns.InThread(event.ThreadID(s.LastRun))) > 0
}

// ownerRevoked reports whether the access key that owns a schedule is gone. A root key is not revocable, and is not in the state.
func ownerRevoked(tx *transaction, o command.ScheduleOwner) bool {
	return o.Revocable && tx.state.AccessKeys.Find(o.Key) == nil
}

// revokeSchedules removes the schedules of keys that no longer exist.
func revokeSchedules(tx *transaction) {
	// Collect the schedules first, because none may be removed during an iteration with From.
	for _, s := range slices.Backward(slices.Collect(tx.state.Schedules.From(""))) {
		if ownerRevoked(tx, s.Owner) {
			deleteSchedule(tx, s.ID)
		}
	}
}

// rewindSchedules is called when the time of day has gone back. A next time that was computed with the wrong clock could be
// years away, so the leader must compute it again.
func rewindSchedules(tx *transaction) {
	now := tx.clock().TimeOfDay()
	for old := range tx.state.Schedules.From("") {
		if s := *old; s.Since > now {
			s.Next, s.Since = 0, now
			storeProgress(tx, s)
		}
	}
}

// storeProgress makes s the present schedule, and stores its progress.
func storeProgress(tx *transaction, s stored.Schedule) {
	s.Version = tx.index // a FireSchedule that the leader has computed from an older version is now refused
	tx.state.Schedules.Set(&s)
	_, key := stored.ScheduleKeys(s.ID)
	setPair(tx, key, s.EncodeProgress())
}

// setPair stores a key with its value, and adds both to the state hash.
func setPair(tx *transaction, key, value []byte) {
	tx.changes.SetPair(key, value)
	tx.effects.Write(key)
	tx.effects.Write(value)
}
