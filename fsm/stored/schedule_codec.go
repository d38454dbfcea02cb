package stored

import (
	"fmt"

	"github.com/dgraph-io/badger/v4"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/event/encoding"
	"github.com/runlog/runlog/fsm/badgerdb"
)

// Schedule is what the cluster keeps about a cron schedule, which creates a run at each of its times. This file has its stored form.
// A value is never changed after [Schedules.Set].
type Schedule struct {
	ID event.ScheduleID
	event.SchedulePlan
	Owner  command.ScheduleOwner
	Paused bool
	ScheduleProgress
}

// ScheduleProgress changes each time the schedule is due. It has a key of its own, so that the settings, whose input can be
// large, need not be written again. Its times are times of day: see [command.Clock].
type ScheduleProgress struct {
	// Next is the first time that was neither used nor skipped. If it is 0, the leader must compute the first one after Since.
	Next event.Time
	// Since is when Next was set.
	Since   event.Time
	LastRun event.RunID
	// Version is the index of the last log entry that has changed the schedule.
	Version uint64
	// Skipped counts the consecutive due times for which no run was created.
	Skipped uint64
}

const (
	scheduleVersion       = 1
	scheduleVersionLonger = 2 // settings end with RetainMs, and progress with Skipped, from command.LevelChanges on
)

// The last byte of a schedule's keys. No id has these bytes, so the keys are in the order of the ids.
const (
	scheduleSettings = 0
	scheduleProgress = 1
)

// ScheduleKeys returns the keys of a schedule. Those of a removed one are overwritten with [Forgotten].
func ScheduleKeys(id event.ScheduleID) (settings, progress []byte) {
	key := func(part byte) []byte { return append(append([]byte{keySchedule}, id...), part) }
	return key(scheduleSettings), key(scheduleProgress)
}

// EncodeSettings returns the stored form of all but the id and the progress.
//
// A schedule has two keys, each with version u8, 1. Settings: plan; key str; revocable flag; paused flag. Progress: next
// time varint, 0 until the leader has computed it; when it was set varint; last run str; index of the last change uvarint.
// In version 2, the settings end with retainMs varint, and the progress with the number of skipped times uvarint.
func (s *Schedule) EncodeSettings() []byte {
	var e Encoder
	e.B = command.AppendSchedulePlan([]byte{scheduleVersion}, &s.SchedulePlan)
	e.Text(string(s.Owner.Key))
	e.Flag(s.Owner.Revocable)
	e.Flag(s.Paused)
	// The longer version is stored only if it is needed. The first byte is the version.
	if s.RetainMs != nil {
		e.B[0] = scheduleVersionLonger
		e.Varint(*s.RetainMs)
	}
	return e.B
}

// EncodeProgress returns the stored form.
func (p *ScheduleProgress) EncodeProgress() []byte {
	var e Encoder
	e.Byte(scheduleVersion)
	e.Varint(int64(p.Next))
	e.Varint(int64(p.Since))
	e.Text(string(p.LastRun))
	e.Uvarint(p.Version)
	if p.Skipped > 0 {
		e.B[0] = scheduleVersionLonger
		e.Uvarint(p.Skipped)
	}
	return e.B
}

// loadSchedules reads all schedules.
func (res *Resident) loadSchedules(txn *badger.Txn) error {
	errHalf := fmt.Errorf("%w: a schedule has only one of its keys", ErrDamaged)
	var s *Schedule // its progress comes next
	err := badgerdb.Scan(txn, []byte{keySchedule}, func(key, value []byte) error {
		if string(value) == string(Forgotten) {
			return nil
		}
		d := Decoder{encoding.Read(value)}
		v := d.Byte()
		if v != scheduleVersion && v != scheduleVersionLonger {
			return unknownVersion("a schedule", v, scheduleVersionLonger)
		}
		// The two keys of a schedule are neighbours: first the settings, then the progress. Any other order means that one is lost.
		switch id, part := event.ScheduleID(key[1:len(key)-1]), key[len(key)-1]; {
		case part == scheduleSettings && s == nil:
			s = &Schedule{ID: id, SchedulePlan: command.ReadSchedulePlan(&d.Reader)}
			s.Owner, s.Paused = command.ScheduleOwner{Key: event.KeyID(d.Text()), Revocable: d.Flag()}, d.Flag()
			if v == scheduleVersionLonger {
				s.RetainMs = new(d.Varint())
			}
		case part == scheduleProgress && s != nil && s.ID == id:
			s.Next, s.Since, s.LastRun, s.Version = event.Time(d.Varint()), event.Time(d.Varint()), event.RunID(d.Text()), d.Uvarint()
			if v == scheduleVersionLonger {
				s.Skipped = d.Uvarint()
			}
			res.Schedules.Set(s)
			s = nil
		default:
			return errHalf
		}
		return d.done("schedule")
	})
	if err == nil && s != nil {
		return errHalf
	}
	return err
}
