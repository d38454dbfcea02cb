package rules

import (
	"errors"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/stored"
)

// applyConditional applies a command unless its condition is false.
func applyConditional(tx *transaction, position int, c *event.Conditional) (event.Result, error) {
	log, version, err := subjectOf(tx, &c.If)
	if missing, ok := errors.AsType[event.Refusal](err); ok {
		if c.If.Exists || c.If.Tail != nil && *c.If.Tail > 0 {
			return refuse(missing), nil
		}
		return applyCommand(tx, position, c.Command)
	}
	if err != nil {
		return event.Result{}, err
	}
	switch p, fenced, err := checkProducer(tx, log, producerOf(c.Command)); {
	case err != nil:
		return event.Result{}, err
	case p.repeated(), fenced != nil: // it writes nothing
	case c.If.Tail != nil && *c.If.Tail != log.Tail:
		return refuse(&event.OffsetConflict{Expected: *c.If.Tail, Tail: log.Tail}), nil
	case len(c.If.Versions) > 0 && !slices.Contains(c.If.Versions, version):
		return refuse(event.ErrPreconditionFailed), nil
	}
	return applyCommand(tx, position, c.Command)
}

// subjectOf returns the run or stream of a condition. If there is none, the error is a refusal.
func subjectOf(tx *transaction, c *event.Condition) (*stored.LogHead, event.StreamVersion, error) {
	if c.Run != "" {
		r, err := findRun(tx, c.Run)
		if err != nil {
			return nil, event.StreamVersion{}, err
		}
		return &r.LogHead, event.StreamVersion{Tail: r.Tail, Closed: r.Ended()}, nil
	}
	s, err := findStream(tx, c.Stream)
	if err != nil {
		return nil, event.StreamVersion{}, err
	}
	return &s.LogHead, event.StreamVersion{Generation: s.Generation(), Tail: s.Tail, Closed: s.Closed}, nil
}

// producerOf returns the producer of an append to a stream, or nil.
func producerOf(c event.Command) *event.Producer {
	switch c := c.(type) {
	case *event.AppendStream:
		return c.Producer
	case *event.AppendRunStream:
		return c.Producer
	}
	return nil
}
