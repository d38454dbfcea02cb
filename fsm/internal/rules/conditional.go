package rules

import (
	"errors"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm/stored"
)

// The rules for conditional commands, which are applied only if a run, a stream or a schedule is in an expected state. They
// implement If-Match, If-None-Match and an expected tail.

// applyConditional applies a command unless its condition is false. position is the command's index in its log entry.
func applyConditional(tx *transaction, position int, c *command.Conditional) (command.Result, error) {
	if refusal, err := checkCondition(tx, c); refusal != nil || err != nil {
		return command.Result{Refusal: refusal}, err
	}
	return applyCommand(tx, position, c.Command)
}

// checkCondition returns a refusal if the condition is false. It lets a repeated request pass, because that writes nothing.
func checkCondition(tx *transaction, c *command.Conditional) (event.Refusal, error) {
	s, err := subjectOf(tx, c)
	// The subject does not exist. That fails a condition that requires it to exist or to have events. Other conditions hold.
	if missing, ok := errors.AsType[event.Refusal](err); ok {
		if c.If.NeedsSubject() {
			return missing, nil
		}
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	// An append can name its writer (producer) with an epoch and a sequence number. If it repeats one that was written, or its
	// epoch is outdated (fenced), the condition is not checked. The command's own rule reports either case, and writes nothing.
	if p, fenced, err := checkProducer(tx, s.log, producerOf(c.Command)); err != nil || p.repeated() || fenced != nil {
		return nil, err
	}
	// Unless is If-None-Match. If this same request has created the subject, its retry must not fail because it exists now.
	if c.If.Unless != nil && s.createKey != (event.IdempotencyKey{}) && s.createKey == createKeyOf(c.Command) {
		return nil, nil
	}
	return c.If.Check(s.version), nil
}

// subject is the run or stream of a condition. It is empty for a schedule.
type subject struct {
	log       *stored.LogHead
	version   command.StreamVersion
	createKey event.IdempotencyKey
}

// subjectOf finds what a condition is about. If that does not exist, the error is a refusal.
func subjectOf(tx *transaction, c *command.Conditional) (subject, error) {
	switch {
	case c.If.Run != "":
		r, err := findRun(tx, c.If.Run)
		if err != nil {
			return subject{}, err
		}
		return subject{&r.LogHead, command.StreamVersion{Tail: r.Tail, Closed: r.Ended()}, r.CreateKey}, nil
	case c.If.Stream != "":
		s, err := findStream(tx, c.If.Stream)
		if err != nil {
			return subject{}, err
		}
		return subject{&s.LogHead, command.StreamVersion{Generation: s.Generation(), Tail: s.Tail, Closed: s.Closed}, s.CreateKey}, nil
	// A condition that names neither a run nor a stream is about the schedule of its command.
	case tx.state.Schedules.Find(scheduleIDOf(c.Command)) == nil:
		return subject{}, event.ErrScheduleNotFound
	}
	return subject{}, nil
}

// producerOf returns the producer of an append, or nil.
func producerOf(c command.Command) *event.Producer {
	switch c := c.(type) {
	case *command.Append:
		return c.Producer
	case *command.AppendStream:
		return c.Producer
	case *command.AppendRunStream:
		return c.Producer
	}
	return nil
}

// createKeyOf returns the key of a command that creates a run or stream, or the zero key.
func createKeyOf(c command.Command) event.IdempotencyKey {
	switch c := c.(type) {
	case command.CreateRun:
		return c.Key
	case *command.CreateStream:
		return c.Key
	case *command.OpenRunStream:
		return c.Key
	}
	return event.IdempotencyKey{}
}

// scheduleIDOf returns the schedule that a client's command changes, or "".
func scheduleIDOf(c command.Command) event.ScheduleID {
	switch c := c.(type) {
	case *command.PutSchedule:
		return c.ID
	case command.DeleteSchedule:
		return c.ID
	}
	return ""
}
