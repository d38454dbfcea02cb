package raftlog

import (
	"bytes"
	"maps"
	"slices"

	"github.com/runlog/runlog/event"
)

// The level is the version of the rules that all members support. This file finds the commands that need a higher level, so
// that they are rejected before an older node has to apply them.

// exceeds reports whether a command needs a higher level than the one that all members support.
func exceeds(command []byte, level event.Level) bool {
	// The first byte of an encoded command is its kind.
	if event.Kind(command[0]).Level() > level {
		return true
	}
	if kind := event.Kind(command[0]); kind == event.KindConditional || kind == event.KindExcluding {
		// These two kinds wrap another command, which must not exceed the level either.
		c, err := event.DecodeCommand(command)
		return err != nil || exceeds(event.AppendCommand(nil, c.(*event.Conditional).Command), level)
	}
	// The remaining rules are about old kinds of commands with new content. The first two are about the terms of an interrupt:
	// that only a writer may resume it, and that its decision must have the field "approved".
	if level < event.LevelRetries && hasInterruptWith(command, event.NeedsKey, func(t event.Terms) bool { return t.NeedsWrite }) {
		return true // older versions would let everybody resume the interrupt
	}
	if level < event.LevelLifetimes && hasInterruptWith(command, event.ExpectsKey, func(t event.Terms) bool { return t.ExpectsApproval }) {
		return true // older versions would accept every decision
	}
	if level >= event.LevelSteps {
		return false // the rules below would only cost time
	}
	events := eventsOf(command)
	// Versions before LevelSteps would show a step record to every reader. Versions before LevelAgentStreams cannot apply
	// more than MaxBatchBytes of events at once.
	return event.HasStepRecord(events) || level < event.LevelAgentStreams && sizeOf(events) > event.MaxBatchBytes
}

// provesLevel reports whether a forwarded command proves that the cluster has reached the command's level. A node compresses an
// append only after it has applied the entry that raises the level, and the leader can apply that entry a moment later. The
// leader must not reject the append in that moment, because the client has asked for nothing new.
func provesLevel(command []byte) bool { return event.Kind(command[0]) == event.KindCompressedAppend }

// hasInterruptWith reports whether a command raises an interrupt whose [event.Terms] satisfy hasTerm. It decodes only commands
// that contain key, the JSON key of that term.
func hasInterruptWith(command []byte, key string, hasTerm func(event.Terms) bool) bool {
	return bytes.Contains(command, []byte(key)) && slices.ContainsFunc(eventsOf(command), func(e event.Event) bool {
		return slices.ContainsFunc(slices.Collect(maps.Values(event.AskedTerms(e.Raw))), hasTerm)
	})
}

// eventsOf returns the events that a command adds to a run.
func eventsOf(command []byte) []event.Event {
	switch c, _ := event.DecodeCommand(command); c := c.(type) { // no error is expected, because a node has encoded the command
	case *event.Append:
		return c.Events
	case *event.AppendRunStream:
		return c.Messages.Events
	case *event.OpenRunStream:
		return c.Messages.Events
	case event.CreateRun:
		if c.Started != nil {
			return []event.Event{*c.Started}
		}
	}
	return nil
}

func sizeOf(events []event.Event) (size int) {
	for i := range events {
		size += len(events[i].Raw)
	}
	return size
}
