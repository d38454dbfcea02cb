package workload

import (
	"bytes"
	"encoding/binary"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/event/encoding"
)

// Nodes write only the tagged form of [command.CreateRun], but they replay six older ones. This file writes those for old logs.

// EncodeEntry encodes an entry as a cluster at this level did.
func EncodeEntry(e command.Entry, level event.Level) []byte {
	entry := command.AppendEntryHeader(nil, len(e.Commands))
	for _, c := range e.Commands {
		entry = append(entry, encode(c, level)...)
	}
	command.SealEntry(entry, e.Time)
	return entry
}

// KindAt returns the kind with which a cluster at this level wrote a command. For a run, that was the oldest kind that has all
// fields in use.
func KindAt(cmd command.Command, level event.Level) command.Kind {
	switch c, isCreation := cmd.(command.CreateRun); {
	case !isCreation || level >= command.LevelSafeDefaults || c.Append != nil:
		return cmd.Kind()
	case c.Job != event.Job{}:
		return command.KindCreateJobRun
	case c.TimeoutMs != 0 || c.DeferOn != 0 || c.Force || len(c.Deferred) > 0 || c.SentAt != 0:
		return command.KindCreateEndingRun
	case c.Sender != nil || c.Retry || c.KnowsRetries:
		return command.KindCreateSignedRun
	case c.Waits():
		return command.KindCreateWaitingRun
	case c.RetainMs != nil:
		return command.KindCreateRetainedRun
	}
	return command.KindCreateRun
}

func encode(c command.Command, level event.Level) []byte {
	if conditional, ok := c.(*command.Conditional); ok {
		wrapped := encoding.AppendBytes(nil, command.Encode(nil, conditional.Command))
		return frame(c.Kind(), bytes.Replace(bodyOf(c), wrapped, encoding.AppendBytes(nil, encode(conditional.Command, level)), 1))
	}
	if kind := KindAt(c, level); kind != c.Kind() {
		return frame(kind, untaggedBody(c.(command.CreateRun), kind))
	}
	return command.Encode(nil, c)
}

// absentFields says how many fields of [command.KindCreateJobRun] an older kind lacks. They are the last ones.
var absentFields = map[command.Kind]int{
	command.KindCreateEndingRun:  3,
	command.KindCreateSignedRun:  8,
	command.KindCreateWaitingRun: 11,
	command.KindCreateRun:        20,
}

// untaggedBody takes an old form from a FireSchedule, which still has that of [command.KindCreateJobRun]. An unset field has one
// byte there.
func untaggedBody(c command.CreateRun, kind command.Kind) []byte {
	if kind == command.KindCreateRetainedRun {
		retainMs := *c.RetainMs
		c.RetainMs = nil
		return binary.AppendVarint(untaggedBody(c, command.KindCreateRun), retainMs)
	}
	body := bodyOf(&command.FireSchedule{Run: &c})
	return body[len(bodyOf(&command.FireSchedule{})) : len(body)-absentFields[kind]]
}

func bodyOf(c command.Command) []byte {
	framed := encoding.Read(command.Encode(nil, c)[1:])
	return framed.Bytes()
}

// frame puts the kind and the length before a body. As in [command.Encode], the length is a varint with four bytes.
func frame(kind command.Kind, body []byte) []byte {
	n := len(body)
	return append([]byte{byte(kind), byte(n) | 0x80, byte(n>>7) | 0x80, byte(n>>14) | 0x80, byte(n >> 21)}, body...)
}
