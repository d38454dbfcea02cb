package read

import (
	"fmt"
	"strings"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
	"github.com/runlog/runlog/internal/timetable"
)

// ScheduleReader returns the schedules in this node's state, and computes their times. For the leader, it also finds the
// schedules that are due, and makes the commands that create their runs. For that, it changes when a schedule counts as due,
// which is local to the node and not replicated. It can be called from any goroutine.
type ScheduleReader struct{ state *state.State }

// NewScheduleReader returns a reader of the schedules in s.
func NewScheduleReader(s *state.State) ScheduleReader { return ScheduleReader{s} }

const (
	// maxPageBytes limits the sum of [event.SchedulePlan.Size] in a page, and maxRoundBytes in one call of DueSchedules.
	maxPageBytes  = 16 << 20
	maxRoundBytes = 2 << 20

	// listedNextTimes is how many coming times the view of a schedule shows.
	listedNextTimes = 3
	// unusablePauseMs is how long the leader leaves out a schedule whose times it cannot compute.
	unusablePauseMs = 60_000
)

// Schedule returns a schedule, or [event.ErrScheduleNotFound].
func (rd ScheduleReader) Schedule(id event.ScheduleID) (event.Schedule, error) {
	rd.state.Mu.RLock()
	s, now := rd.state.Schedules.Find(id), rd.state.ClockLocked().TimeOfDay()
	rd.state.Mu.RUnlock()
	if s == nil {
		return event.Schedule{}, event.ErrScheduleNotFound
	}
	return rd.showSchedule(s, now), nil
}

// Schedules returns at most limit schedules whose ids begin with prefix, come after cursor, and are accepted by visible.
func (rd ScheduleReader) Schedules(prefix, cursor string, limit int, visible func(id string) bool) event.SchedulePage {
	var page event.SchedulePage
	var found []*stored.Schedule
	size := 0
	rd.state.Mu.RLock()
	now := rd.state.ClockLocked().TimeOfDay()
	for s := range rd.state.Schedules.From(event.ScheduleID(max(prefix, cursor))) {
		if !strings.HasPrefix(string(s.ID), prefix) {
			break
		}
		if string(s.ID) == cursor || !visible(string(s.ID)) {
			continue
		}
		if len(found) == limit || size >= maxPageBytes {
			page.NextCursor = string(found[len(found)-1].ID)
			break
		}
		found, size = append(found, s), size+s.Size()
	}
	rd.state.Mu.RUnlock()
	page.Schedules = make([]event.Schedule, len(found))
	for i, s := range found {
		page.Schedules[i] = rd.showSchedule(s, now)
	}
	return page
}

// showSchedule returns the view of a schedule. The view has no next times if this node cannot compute them.
func (rd ScheduleReader) showSchedule(s *stored.Schedule, now event.Time) event.Schedule {
	v := event.Schedule{
		ID: s.ID, SchedulePlan: s.SchedulePlan, Paused: s.Paused, Next: []event.Time{}, LastRunID: s.LastRun,
		ExpiresAt: state.ScheduleExpiry(rd.state.AccessKeys, s), Skipped: s.Skipped,
	}
	rd.state.Mu.RLock()
	// A schedule is blocked while its last run is open. A scheduled run has a thread of its own, with the run's id. So this also
	// finds an open retry of the last run.
	v.Blocked = len(rd.state.OpenRuns.InThread(event.ThreadID(s.LastRun))) > 0
	rd.state.Mu.RUnlock()
	table, next, err := timesOf(s)
	if err != nil {
		return v
	}
	if !next.After(toGoTime(now)) {
		next = table.After(toGoTime(now))
	}
	for ; len(v.Next) < listedNextTimes; next = table.After(next) {
		v.Next = append(v.Next, toEventTime(next))
	}
	return v
}

// DueSchedules returns the commands for at most limit schedules whose next time has come or is not known yet. Only leaders call
// it. A schedule whose zone this node lacks is reported in unusable, once a minute, and does not affect the others.
func (rd ScheduleReader) DueSchedules(limit int) (due []command.Command, unusable []error) {
	rd.checkNextTimes(limit)
	found, now := rd.findDue(limit)
	for _, s := range found {
		c, err := fireCommand(s, toGoTime(now))
		if err == nil {
			due = append(due, c)
			continue
		}
		unusable = append(unusable, fmt.Errorf("schedule %q: %w", s.ID, err))
		rd.setDue(s, now+unusablePauseMs)
	}
	return due, unusable
}

// checkNextTimes computes the next times of schedules with this node's time zones, and corrects when they are due. A version
// with other zone data can have stored these times.
func (rd ScheduleReader) checkNextTimes(limit int) {
	rd.state.Mu.Lock()
	unchecked := rd.state.Schedules.TakeUnchecked(limit)
	rd.state.Mu.Unlock()
	for _, s := range unchecked {
		// Next is 0 while no leader has computed the first time of the schedule.
		if s.Next == 0 || s.Paused {
			continue
		}
		if _, next, err := timesOf(s); err == nil && toEventTime(next) != s.Next { // an error is reported when the schedule is due
			rd.setDue(s, toEventTime(next))
		}
	}
}

func (rd ScheduleReader) setDue(s *stored.Schedule, due event.Time) {
	rd.state.Mu.Lock()
	defer rd.state.Mu.Unlock()
	rd.state.Schedules.SetDue(s, due)
}

func (rd ScheduleReader) findDue(limit int) (found []*stored.Schedule, now event.Time) {
	rd.state.Mu.RLock()
	defer rd.state.Mu.RUnlock()
	if rd.state.Agents.Load().Paused {
		return nil, 0
	}
	now, size := rd.state.ClockLocked().TimeOfDay(), 0
	for s := range rd.state.Schedules.Due(now) {
		if found, size = append(found, s), size+s.Size(); len(found) == limit || size >= maxRoundBytes {
			break
		}
	}
	return found, now
}

// fireCommand returns the command that brings a schedule up to now. If several times have come, for example during an outage,
// they get only one run, for the latest of them.
func fireCommand(s *stored.Schedule, now time.Time) (*command.FireSchedule, error) {
	table, next, err := timesOf(s)
	if err != nil {
		return nil, err
	}
	c := &command.FireSchedule{ID: s.ID, Version: s.Version, Next: toEventTime(next)}
	// No time has come yet, so the command only stores the next time.
	if next.After(now) {
		return c, nil
	}
	run, err := command.ScheduledRun(&s.SchedulePlan, s.ID, toEventTime(table.Latest(next, now)))
	// In a secure cluster, the run is created in the name of the access key that has set the schedule.
	if s.Owner.Key != "" {
		run.Sender = &event.Sender{Key: s.Owner.Key, Writes: true}
	}
	c.Next, c.Run = toEventTime(table.After(now)), &run
	return c, err
}

// timesOf returns the times of a schedule, and the first one that was neither used nor skipped.
func timesOf(s *stored.Schedule) (table timetable.Table, next time.Time, err error) {
	// The state has the next time. But the rules of the time zone can have changed since, so the nearest valid time counts.
	if s.Next != 0 {
		if table, err = timetable.Parse(s.Cron, s.Zone, toGoTime(s.Next)); err != nil {
			return table, next, err
		}
		return table, table.Nearest(toGoTime(s.Next)), nil
	}
	// No next time is stored yet, so it is the first one after s.Since.
	since := toGoTime(s.Since)
	if table, err = timetable.Parse(s.Cron, s.Zone, since.Truncate(time.Second)); err != nil {
		return table, next, err
	}
	return table, table.After(since), nil
}

// toGoTime and toEventTime convert between the stored time, in Unix milliseconds, and a time.Time.
func toGoTime(t event.Time) time.Time    { return time.UnixMilli(int64(t)) }
func toEventTime(t time.Time) event.Time { return event.Time(t.UnixMilli()) }
