package fsm

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm/internal/rules"
)

// scheduler is a machine that the test leads. Its times are hours apart, so the real time of the test changes nothing.
type scheduler struct {
	*machine
	t   *testing.T
	now event.Time
}

var hourly = event.SchedulePlan{Cron: "@hourly", Zone: "UTC", Input: []byte(`{"n":12345678901234567890}`)}

// hourAt returns a time on 1 January 2027.
func hourAt(hour float64) event.Time {
	return event.Time(time.Date(2027, time.January, 1, 0, 0, 0, 0, time.UTC).UnixMilli()) + event.Time(hour*3_600_000)
}

func newScheduler(t *testing.T, dir string) *scheduler {
	t.Parallel()
	s := &scheduler{machine: open(t, dir), t: t, now: hourAt(0.5)}
	t.Cleanup(func() { s.close(t) })
	s.must(command.RaiseLevel{Level: command.LevelJobs})
	return s
}

func (s *scheduler) try(commands ...command.Command) []command.Result {
	return s.Apply(&raft.Log{Index: s.Applied() + 1, Term: 1, Data: command.AppendEntry(nil, command.Entry{Time: s.now, Commands: commands})}).([]command.Result)
}

func (s *scheduler) must(commands ...command.Command) {
	s.t.Helper()
	for i, r := range s.try(commands...) {
		if r.Refusal != nil {
			s.t.Fatalf("%T: %v", commands[i], r.Refusal)
		}
	}
}

// verdicts moves the log's time to an hour, and returns what a leader would propose.
func (s *scheduler) verdicts(hour float64) []command.Command {
	s.t.Helper()
	s.now = hourAt(hour)
	s.must(command.SetClock{AheadMs: s.Clock().AheadMs})
	due, unusable := s.DueSchedules(100)
	if unusable != nil {
		s.t.Fatal(unusable)
	}
	return due
}

// at leads at an hour, and checks for which hours the schedule "s" has runs.
func (s *scheduler) at(hour float64, want ...float64) {
	s.t.Helper()
	if due := s.verdicts(hour); len(due) > 0 {
		s.must(due...)
	}
	runs, _, err := s.Runs(s.t.Context(), event.RunQuery{Prefix: "s/", Limit: 100})
	var got []float64
	for _, r := range runs {
		got = append(got, float64(r.ScheduledAt-hourAt(0))/3_600_000)
	}
	if slices.Sort(got); err != nil || !slices.Equal(got, want) {
		s.t.Fatalf("at %v: runs for %v, want %v: %v", hour, got, want, err)
	}
}

func (s *scheduler) finish(hour float64) {
	s.t.Helper()
	s.must(batch(s.t, event.ScheduleID("s").RunAt(hourAt(hour)), `{"type":"RUN_FINISHED"}`))
}

func TestScheduleSkipsAndJoinsTimes(t *testing.T) {
	s := newScheduler(t, "")
	put := &command.PutSchedule{ID: "s", Plan: hourly}
	s.must(put)
	s.at(0.6)
	if due := s.verdicts(0.7); len(due) > 0 {
		t.Errorf("%d commands between two times", len(due))
	}
	s.now = hourAt(1.1)
	s.must(put) // a program starts just before the leader looks
	s.at(1.1, 1)
	const id = "s/20270101T010000Z"
	if got := s.raws(t, id, 0)[0]; got != `{"type":"RUN_STARTED","threadId":"`+id+`","runId":"`+id+`","input":{"n":12345678901234567890}}` {
		t.Error(got)
	}
	s.at(2.1, 1) // the last run is open
	s.finish(1)
	s.at(2.5, 1)
	s.at(5.5, 1, 5) // an outage
	s.finish(5)

	s.must(&command.PutSchedule{ID: "s", Plan: hourly, Paused: new(true)}, put)
	s.at(7.5, 1, 5)
	s.must(&command.PutSchedule{ID: "s", Plan: hourly, Paused: new(false)}, command.PauseAgents{Paused: true})
	s.at(8.5, 1, 5)
	s.must(command.PauseAgents{})
	s.at(8.6, 1, 5, 8)
	got, err := s.Schedule("s")
	if err != nil || got.LastRunID != "s/20270101T080000Z" || !slices.Equal(got.Next, []event.Time{hourAt(9), hourAt(10), hourAt(11)}) {
		t.Errorf("%+v, %v", got, err)
	}

	s.finish(8)
	s.must(&command.PutSchedule{ID: "s", Plan: event.SchedulePlan{Cron: "30 8,12 * * *", Zone: "UTC"}})
	s.at(9.5, 1, 5, 8)
	s.at(12.6, 1, 5, 8, 12.5)
}

// A leader with other rules for the zone has stored the next time. The schedule still has one run a day, at the right time.
func TestScheduleFollowsNewTimeZones(t *testing.T) {
	for name, storedHour := range map[string]float64{"too early": 5, "too late": 7} {
		t.Run(name, func(t *testing.T) {
			s := newScheduler(t, "")
			s.must(&command.PutSchedule{ID: "s", Plan: event.SchedulePlan{Cron: "0 7 * * *", Zone: "Europe/Berlin"}})
			old := s.verdicts(0.6)[0].(*command.FireSchedule)
			old.Next = hourAt(storedHour)
			s.must(old)
			if got, err := s.Schedule("s"); err != nil || !slices.Equal(got.Next, []event.Time{hourAt(6), hourAt(30), hourAt(54)}) {
				t.Errorf("%+v, %v", got, err)
			}
			s.at(5.1)
			s.at(6.1, 6)
			s.finish(6)
			s.at(7.1, 6)
			s.at(30.1, 6, 30)
		})
	}
}

func TestNewTimeZonesEndNoPause(t *testing.T) {
	s := newScheduler(t, "")
	plan := event.SchedulePlan{Cron: "0 7 * * *", Zone: "Europe/Berlin"}
	s.must(&command.PutSchedule{ID: "s", Plan: plan})
	old := s.verdicts(0.6)[0].(*command.FireSchedule)
	old.Next = hourAt(7)
	s.must(old, &command.PutSchedule{ID: "s", Plan: plan, Paused: new(true)})
	s.at(6.1)
	s.must(&command.PutSchedule{ID: "s", Plan: plan, Paused: new(false)})
	s.at(6.2, 6)
}

func TestLateFiringChangesNothing(t *testing.T) {
	s := newScheduler(t, "")
	for i, between := range []func(fire command.Command) command.Command{
		func(command.Command) command.Command { return command.DeleteSchedule{ID: "s"} },
		func(command.Command) command.Command {
			return &command.PutSchedule{ID: "s", Plan: hourly, Paused: new(true)}
		},
		func(command.Command) command.Command { return command.PauseAgents{Paused: true} },
		func(command.Command) command.Command { return command.SetClock{AheadMs: 1_200_000} },
		func(fire command.Command) command.Command { return fire },
	} {
		s.must(command.DeleteSchedule{ID: "s"}, command.PauseAgents{}, command.SetClock{}, &command.PutSchedule{ID: "s", Plan: hourly})
		fire := s.verdicts(float64(i) + 1.1)[0]
		if r := s.try(between(fire), fire); r[0].Refusal != nil || !errors.Is(r[1].Refusal, event.ErrStaleVerdict) {
			t.Errorf("after %T: %+v", between(fire), r)
		}
	}
	s.at(5.5, 5)
}

func TestScheduleSurvivesWrongClocks(t *testing.T) {
	s := newScheduler(t, "")
	s.must(&command.PutSchedule{ID: "s", Plan: hourly})
	s.at(1.1, 1)
	s.finish(1)
	s.at(1000.5, 1, 1000)
	s.finish(1000)
	s.must(command.SetClock{AheadMs: 1000 * 3_600_000})
	s.at(1001.1, 1, 1000) // 1:00 comes again
	s.at(1002.1, 1, 2, 1000)
}

func TestScheduleEndsWithItsKey(t *testing.T) {
	s := newScheduler(t, "")
	owned := func(id event.ScheduleID, key event.KeyID) *command.PutSchedule {
		return &command.PutSchedule{ID: id, Plan: hourly, Owner: command.ScheduleOwner{Key: key, Revocable: key != "root"}}
	}
	left := func(want string) {
		t.Helper()
		got := ""
		for _, one := range s.Schedules("", "", 10, func(string) bool { return true }).Schedules {
			got += string(one.ID)
		}
		if got != want {
			t.Errorf("schedules %q, want %q", got, want)
		}
	}
	s.must(&command.CreateKey{ID: "maker", ExpiresAt: new(hourAt(1.5))}, &command.CreateKey{ID: "made", Creator: "maker"}, &command.CreateKey{ID: "new"},
		owned("a", "made"), owned("b", "root"), owned("s", "made"))
	s.at(1.1, 1)
	s.finish(1)
	s.at(2.1, 1)
	if got, _ := s.Schedule("s"); got.ExpiresAt != hourAt(1.5) {
		t.Errorf("%+v", got)
	}
	deletions := s.Deletions()
	s.must(owned("s", "new"), command.RevokeKey{ID: "maker"})
	if left("bs"); s.Deletions() == deletions {
		t.Error("the input of a removed schedule would stay in the files")
	}
	if r := s.try(owned("a", "made"))[0]; !errors.Is(r.Refusal, event.ErrKeyNotFound) {
		t.Errorf("%+v", r)
	}
	s.at(3.1, 1, 3)
	s.must(command.ForgetKeys{})
	left("b")
}

func TestSchedulesAreStored(t *testing.T) {
	dir := t.TempDir()
	s := newScheduler(t, dir)
	full := event.SchedulePlan{
		Cron: "@every 2h", Zone: "Asia/Tokyo", Agent: "a", Limit: event.Limit{Key: "k", Max: 2}, Priority: event.PriorityLow, TimeoutMs: 5, Metadata: []byte(`{"a":1}`),
	}
	s.must(&command.PutSchedule{ID: "s", Plan: hourly}, &command.PutSchedule{ID: "s2", Plan: full, Paused: new(true)}, &command.PutSchedule{ID: "s1", Plan: hourly})
	s.flushNow(t)
	s.must(command.DeleteSchedule{ID: "s1"})
	s.at(1.1, 1)
	s.finish(1)
	shown := func() string { return fmt.Sprint(s.Schedules("", "", 10, func(string) bool { return true })) }
	want := shown()
	var export bytes.Buffer
	if _, err := s.Export(t.Context(), &export); err != nil {
		t.Fatal(err)
	}
	s.close(t)
	if s.machine = open(t, dir); shown() != want {
		t.Errorf("opened again: %s, want %s", shown(), want)
	}
	s.close(t)
	s.machine = open(t, "")
	if err := s.Restore(io.NopCloser(&export)); err != nil || shown() != want {
		t.Errorf("restored: %s, want %s: %v", shown(), want, err)
	}
	s.at(1.5, 1)
	s.at(2.5, 1, 2)
}

func TestUnknownZoneHoldsUpNoOtherSchedule(t *testing.T) {
	s := newScheduler(t, "")
	s.must(&command.PutSchedule{ID: "a", Plan: event.SchedulePlan{Cron: "@daily", Zone: "Mars/Olympus"}}, &command.PutSchedule{ID: "s", Plan: hourly})
	if due, unusable := s.DueSchedules(1); len(due) != 0 || len(unusable) != 1 {
		t.Fatal(due, unusable)
	}
	if due, unusable := s.DueSchedules(1); len(due) != 1 || len(unusable) != 0 {
		t.Fatal(due, unusable)
	}
}

func TestSchedulesOfATenantAreLimited(t *testing.T) {
	s := newScheduler(t, "")
	large := hourly
	large.Input = make([]byte, event.MaxScheduleBytes-3000)
	s.state.Mu.Lock()
	defer s.state.Mu.Unlock()
	for i, c := range []struct {
		id   event.ScheduleID
		plan event.SchedulePlan
		fits bool
	}{{"a:1", hourly, true}, {"a:2", hourly, true}, {"a:3", large, false}, {"a:2", hourly, true}} {
		put := command.Entry{Commands: []command.Command{&command.PutSchedule{ID: c.id, Plan: c.plan}}} // too large to be encoded
		var r command.Result
		s.state.Change(func() {
			r = rules.Apply(s.state, rules.Entry{Index: s.state.Active.Meta.Index + 1, Term: 1, Entry: put}, false).Results[0]
		})
		if (r.Refusal == nil) != c.fits {
			t.Errorf("%d: %v", i, r.Refusal)
		}
	}
	if a, b := s.state.Schedules.Size("a:"), s.state.Schedules.Size("b:"); a != 2*hourly.Size() || b != 0 {
		t.Errorf("sizes %d and %d", a, b)
	}
}

func TestSchedulePassesOnItsRetention(t *testing.T) {
	dir := t.TempDir()
	s, plan := newForgetter(t, dir), hourly
	plan.RetainMs = new(int64(1000))
	s.must(&command.PutSchedule{ID: "s", Plan: hourly}, &command.PutSchedule{ID: "s", Plan: plan})
	s.close(t)
	s.machine = open(t, dir)
	s.at(1.1, 1)
	s.finish(1)
	s.pass(0)
	s.wantRun("s/20270101T010000Z", event.ErrRunDeleted)
}

func TestScheduleCountsSkippedTimes(t *testing.T) {
	dir := t.TempDir()
	s := newScheduler(t, dir)
	want := func(skipped uint64, skipping int) {
		t.Helper()
		if got := must(s.Schedule("s")).Skipped; got != skipped || s.state.Schedules.Skipping() != skipping {
			t.Fatalf("%d times are skipped, and %d schedules are reported", got, s.state.Schedules.Skipping())
		}
	}
	s.must(&command.PutSchedule{ID: "s", Plan: hourly})
	s.at(1.1, 1)
	s.at(2.1, 1)
	want(0, 0) // older nodes do not count
	s.must(command.RaiseLevel{Level: command.LevelChanges})
	s.at(3.1, 1)
	s.at(4.1, 1)
	want(2, 0)
	s.at(5.1, 1)
	s.must(&command.PutSchedule{ID: "s", Plan: hourly, Paused: new(true)})
	want(3, 0)
	s.must(&command.PutSchedule{ID: "s", Plan: hourly, Paused: new(false)})
	s.close(t)
	s.machine = open(t, dir)
	want(3, 1)
	s.finish(1)
	s.at(6.1, 1, 6)
	want(0, 0)
}

func TestReplacedInputOfAScheduleIsErased(t *testing.T) {
	s := newScheduler(t, "")
	put := func(cron, input, metadata string, erases bool) {
		t.Helper()
		before := s.state.Deletions.Load()
		s.must(&command.PutSchedule{ID: "s", Plan: event.SchedulePlan{Cron: cron, Input: []byte(input), Metadata: []byte(metadata)}})
		if got := s.state.Deletions.Load() > before; got != erases {
			t.Errorf("an erasure is due: %v", got)
		}
	}
	put("@daily", `{"a":1}`, ``, false)
	put("@daily", `{"a":2}`, ``, false) // older nodes would not note it in the archive's state
	s.must(command.RaiseLevel{Level: command.LevelChanges})
	put("@hourly", `{"a":2}`, `{"b":1}`, false)
	put("@hourly", `{"a":3}`, `{"b":1}`, true)
	put("@hourly", `{"a":3}`, ``, true)
}
