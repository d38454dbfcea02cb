package command

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/encoding"
)

// This file has the six stored forms of [CreateRun] from before [LevelSafeDefaults]. In their names, "Signed" refers to Sender, and
// "Ending" to timeouts and deferred children. Only the last form is still written, as a part of [FireSchedule].
//
//   - CreateRun: run; thread; parent; grammar; RUN_STARTED flag [event]; holder; leaseMs varint; takeoverMs flag [varint];
//     reject busy flag; metadata bytes; idempotency key
//   - CreateRetainedRun: as CreateRun, then retainMs varint, −1: for ever
//   - CreateWaitingRun: as CreateRun; retainMs flag [varint]; agent; enqueue flag; interrupt flag; startAt varint; limit:
//     key, max varint; caller; its epoch uvarint
//   - CreateSignedRun: as CreateWaitingRun; sender; retries its parent flag; the holder knows retries flag
//   - CreateEndingRun: as CreateSignedRun; the caller's clock varint; timeoutMs varint; deferred on statuses; force flag;
//     deferred children
//   - CreateJobRun: as CreateEndingRun; keepWaiting flag; priority; scheduledAt varint

func decodeCreateRun(w *wireDecoder) Command {
	c := CreateRun{
		Run: event.RunID(w.Text()), Thread: event.ThreadID(w.Text()), Parent: event.RunID(w.Text()),
		Grammar: event.Grammar(w.Text()),
	}
	if w.Byte() != 0 {
		c.Started = new(event.Event)
		w.event(c.Started)
	}
	c.Holder = event.HolderID(w.Text())
	c.LeaseMs = w.Varint()
	c.TakeoverMs = w.optionalMs()
	c.RejectBusy = w.Byte() != 0
	c.Metadata = w.Bytes()
	copy(c.Key[:], w.Take(16))
	return c
}

func decodeCreateRetainedRun(w *wireDecoder) Command {
	c := decodeCreateRun(w).(CreateRun)
	c.RetainMs = new(w.Varint())
	return c
}

func decodeCreateWaitingRun(w *wireDecoder) Command {
	c := decodeCreateRun(w).(CreateRun)
	c.RetainMs = w.optionalMs()
	c.Agent, c.Enqueue, c.Interrupt = event.AgentName(w.Text()), w.Flag(), w.Flag()
	c.StartAt, c.Limit = event.Time(w.Varint()), event.Limit{Key: w.Text(), Max: int(w.Varint())}
	c.Caller, c.CallerEpoch = event.RunID(w.Text()), event.Epoch(w.Uvarint())
	return c
}

func decodeCreateSignedRun(w *wireDecoder) Command {
	c := decodeCreateWaitingRun(w).(CreateRun)
	c.Sender, c.Retry, c.KnowsRetries = w.sender(), w.Flag(), w.Flag()
	return c
}

func decodeCreateEndingRun(w *wireDecoder) Command {
	c := decodeCreateSignedRun(w).(CreateRun)
	c.SentAt, c.TimeoutMs, c.DeferOn, c.Force = event.Time(w.Varint()), w.Varint(), event.StatusSet(w.Byte()), w.Flag()
	c.Deferred = w.deferred()
	return c
}

func decodeCreateJobRun(w *wireDecoder) Command {
	c := decodeCreateEndingRun(w).(CreateRun)
	c.Job = w.job()
	return c
}

// appendJobRun appends the form of [KindCreateJobRun].
func (c *CreateRun) appendJobRun(dst []byte) []byte {
	w := encoding.Writer{B: dst}
	w.Text(string(c.Run))
	w.Text(string(c.Thread))
	w.Text(string(c.Parent))
	w.Text(string(c.Grammar))
	if w.Flag(c.Started != nil); c.Started != nil {
		w.B = appendEventBytes(w.B, c.Started)
	}
	w.Text(string(c.Holder))
	w.Varint(c.LeaseMs)
	w.B = appendOptionalMs(w.B, c.TakeoverMs)
	w.Flag(c.RejectBusy)
	w.B = encoding.AppendBytes(w.B, c.Metadata)
	w.B = append(w.B, c.Key[:]...)

	w.B = appendOptionalMs(w.B, c.RetainMs)
	w.Text(string(c.Agent))
	w.Flag(c.Enqueue)
	w.Flag(c.Interrupt)
	w.Varint(int64(c.StartAt))
	w.Text(c.Limit.Key)
	w.Varint(int64(c.Limit.Max))
	w.Text(string(c.Caller))
	w.Uvarint(uint64(c.CallerEpoch))

	w.B = appendSender(w.B, c.Sender)
	w.Flag(c.Retry)
	w.Flag(c.KnowsRetries)

	w.Varint(int64(c.SentAt))
	w.Varint(c.TimeoutMs)
	w.Byte(byte(c.DeferOn))
	w.Flag(c.Force)
	return appendJob(appendDeferred(w.B, c.Deferred), c.Job)
}
