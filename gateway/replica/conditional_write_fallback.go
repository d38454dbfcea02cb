package replica

import (
	"context"
	"errors"
	"math"

	"github.com/runlog/runlog/event"
)

// Apply checks the condition of a write (If-Match, If-None-Match, Expected-Offset). During a rolling upgrade, older members
// cannot do that. This file has the fallback for that time. A level is a version of the commands, and HasLevel reports whether
// all members support it.

// forLevel returns a conditional command in a form that all members know. If they know no conditions, this node checks the
// condition before the write, and another write can come in between.
func (l Log) forLevel(ctx context.Context, c *event.Conditional) (event.Command, error) {
	// Unless is If-None-Match. Members below this level ignore that header, so it is dropped while there are any.
	if c.If.Unless != nil {
		if supported, err := l.State.HasLevel(ctx, event.LevelLifetimes); supported || err != nil {
			return c, err
		}
		c.If.Unless = nil // as on the older members
	}
	// Tail is Expected-Offset, and Exists is If-Match. Without both, no condition is left.
	if c.If.Tail == nil && !c.If.Exists {
		return c.Command, nil
	}
	if supported, err := l.State.HasLevel(ctx, event.LevelChanges); supported || err != nil {
		return c, err
	}
	version, err := l.State.versionOf(ctx, &c.If) // HasLevel has made the state fresh
	// The run or stream does not exist. If the condition allows that, as Expected-Offset: 0 does, the command goes ahead.
	if _, missing := errors.AsType[event.Refusal](err); missing && !c.If.NeedsSubject() {
		return c.Command, nil
	}
	if err != nil {
		return nil, err
	}
	refusal := c.If.Check(version)
	if refusal == nil {
		return c.Command, nil
	}
	// The condition is false. But the client may be repeating an append whose first attempt has moved the tail. Such a
	// command is sent anyway, so that Apply can report it as a duplicate.
	if repeated, err := l.mayBeRetry(ctx, c.Command); repeated || err != nil {
		return c.Command, err
	}
	return nil, refusal
}

// versionOf returns the version of the run or stream of a condition.
func (s *State) versionOf(ctx context.Context, c *event.Condition) (event.StreamVersion, error) {
	if c.Run != "" {
		run, err := s.Runs.RunHead(ctx, c.Run)
		return event.StreamVersion{Tail: run.Tail, Closed: run.Ended}, err
	}
	stream, err := s.Streams.Stream(ctx, c.Stream)
	return event.StreamVersion{Generation: stream.Generation, Tail: stream.Tail, Closed: stream.Closed}, err
}

// mayBeRetry reports whether a command is a producer's append that cannot write anything, because its sequence number is
// used or its stream is closed. A producer is a writer that numbers its appends, so that Apply can detect duplicates. Only Apply
// knows these numbers. So mayBeRetry proposes a probe: an empty append whose number is too high. Its refusal names the expected
// number.
func (l Log) mayBeRetry(ctx context.Context, cmd event.Command) (bool, error) {
	var producer *event.Producer
	var probe event.Command
	ahead := &event.Producer{Seq: math.MaxInt64}
	switch c := cmd.(type) {
	case *event.AppendStream:
		producer, probe = c.Producer, &event.AppendStream{Name: c.Name, Producer: ahead}
	case *event.AppendRunStream:
		producer, probe = c.Producer, &event.AppendRunStream{Run: c.Run, Epoch: c.Epoch, Holder: c.Holder, Producer: ahead}
	}
	if producer == nil {
		return false, nil
	}
	ahead.ID, ahead.Epoch = producer.ID, producer.Epoch
	res, err := l.Proposer.Propose(ctx, probe)
	if gap, ok := res.Refusal.(*event.ProducerGap); ok {
		return producer.Seq < gap.ExpectedSeq, err
	}
	return errors.Is(res.Refusal, event.ErrStreamClosed), err
}
