package command

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/encoding"
)

// This file has the tagged form of [CreateRun]. A new field needs a line at the end of [CreateRun.fields], with the next tag and
// its level.

// fields lists the fields of [KindCreateTaggedRun]. If t reads, w has its input.
func (c *CreateRun) fields(t *encoding.Tagged, w *wireDecoder) {
	t.Since(byte(LevelSafeDefaults))
	encoding.Text(t, 1, &c.Run)
	encoding.Text(t, 2, &c.Thread)
	encoding.Text(t, 3, &c.Parent)
	encoding.Text(t, 4, &c.Grammar)
	t.Field(5, c.Started != nil,
		func(dst []byte) []byte { return appendEventBytes(dst, c.Started) },
		func(*encoding.Reader) {
			c.Started = new(event.Event)
			w.event(c.Started)
		})
	encoding.Text(t, 6, &c.Holder)
	encoding.Int(t, 7, &c.LeaseMs)
	t.OptionalInt(8, &c.TakeoverMs)
	t.Flag(9, &c.RejectBusy)
	t.Bytes(10, &c.Metadata)
	encoding.ID(t, 11, &c.Key)
	t.OptionalInt(12, &c.RetainMs)
	encoding.Text(t, 13, &c.Agent)
	t.Flag(14, &c.Enqueue)
	t.Flag(15, &c.Interrupt)
	encoding.Int(t, 16, &c.StartAt)
	encoding.Int(t, 17, &c.SentAt)
	encoding.Text(t, 18, &c.Limit.Key)
	encoding.Int(t, 19, &c.Limit.Max)
	encoding.Text(t, 20, &c.Caller)
	encoding.Uint(t, 21, &c.CallerEpoch)
	t.Flag(22, &c.Retry)
	t.Field(23, c.Sender != nil,
		func(dst []byte) []byte { return appendSender(dst, c.Sender) },
		func(*encoding.Reader) { c.Sender = w.sender() })
	t.Flag(24, &c.KnowsRetries)
	encoding.Int(t, 25, &c.TimeoutMs)
	encoding.Uint(t, 26, &c.DeferOn)
	t.Flag(27, &c.Force)
	t.Field(28, len(c.Deferred) > 0,
		func(dst []byte) []byte { return appendDeferred(dst, c.Deferred) },
		func(*encoding.Reader) { c.Deferred = w.deferred() })
	t.Flag(29, &c.KeepWaiting)
	encoding.Text(t, 30, &c.Priority)
	encoding.Int(t, 31, &c.ScheduledAt)
	c.Recorded.Fields(t, 32) // and 33
	t.Field(34, c.Append != nil,
		func(dst []byte) []byte { return appendBatch(dst, c.Append) },
		func(*encoding.Reader) { c.Append = &decodeAppend(w).(*Append).Batch })
}

func (c CreateRun) encode(dst []byte) []byte {
	t := encoding.WriteTagged(dst)
	c.fields(&t, nil)
	return t.End()
}

func decodeCreateTaggedRun(w *wireDecoder) Command {
	var c CreateRun
	t, _ := encoding.ReadTagged(&w.Reader) // the leader has checked the level: see [LevelOf]
	c.fields(&t, w)
	t.End()
	if !c.Priority.Valid() {
		w.Fail()
	}
	return c
}

// LevelOf returns the first level that applies an encoded command.
func LevelOf(encoded []byte) event.Level {
	kind := Kind(encoded[0])
	switch kind {
	case KindCreateTaggedRun:
		command := encoding.Read(encoded[1:])
		body := encoding.Read(command.Bytes())
		return max(kind.Level(), event.Level(body.Byte()))
	case KindConditional, KindExcluding: // they wrap another command
		c, err := Decode(encoded)
		if err != nil {
			return event.LevelCurrent + 1
		}
		return max(kind.Level(), LevelOf(Encode(nil, c.(*Conditional).Command)))
	}
	return kind.Level()
}
