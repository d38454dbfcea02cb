package stored

import (
	"encoding/binary"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/event/encoding"
	"github.com/runlog/runlog/event/grammar"
)

// This file has the tagged form of a run's head: the byte [headVersionTagged], and the fields of an [encoding.Tagged]. A new field
// needs a line at the end of [flatHead.fields], with the next tag and its level. A rule that gives an older run a new field must
// also set [Head.Tagged]. run_head_versions.go has the older forms.

// encode returns the stored form.
func (h *Head) encode() []byte {
	if !h.Tagged {
		return h.encodeVersioned()
	}
	flat := flatHead{h, OrZero(h.Origin), h.Dispatch.OrZero(), OrZero(h.Error)}
	t := encoding.WriteTagged(append(make([]byte, 0, 256), headVersionTagged))
	flat.fields(&t)
	return t.End()
}

// DecodeHead reads what [Run.EncodeHead] returned.
func DecodeHead(b []byte) (Head, error) {
	d := Decoder{encoding.Read(b)}
	if version := d.Byte(); version != headVersionTagged {
		return decodeVersionedHead(&d, version)
	}
	t, level := encoding.ReadTagged(&d.Reader)
	if event.Level(level) > event.LevelCurrent {
		return Head{}, unknownVersion("a run", level, byte(event.LevelCurrent))
	}
	h := Head{Tagged: true, Status: event.StatusRunning}
	flat := flatHead{Head: &h}
	flat.fields(&t)
	t.End()
	h.SetDispatch(flat.dispatch)
	if flat.origin != (Origin{}) {
		h.Origin = new(flat.origin)
	}
	if flat.runError != (event.RunError{}) {
		h.Error = new(flat.runError)
	}
	return h, d.done("head")
}

// flatHead is a head whose optional parts are values.
type flatHead struct {
	*Head
	origin   Origin
	dispatch command.Dispatch
	runError event.RunError
}

func (h *flatHead) fields(t *encoding.Tagged) {
	t.Since(byte(command.LevelSafeDefaults))
	h.logFields(t)
	h.leaseFields(t)
	h.origin.fields(t)
	queueFields(t, &h.dispatch)
	takeoverFields(t, &h.dispatch)
	endingFields(t, &h.dispatch.Ending)
	t.Flag(89, &h.Independent)
	encoding.Uint(t, 91, &h.Needs)
	t.Flag(90, &h.dispatch.HoldsQueue)
	h.Recorded.Fields(t, 92) // and 93
	encoding.Text(t, 94, &h.runError.Code)
	encoding.Text(t, 95, &h.runError.Message)
}

func (h *Head) logFields(t *encoding.Tagged) {
	encoding.Text(t, 1, &h.ID)
	encoding.Text(t, 2, &h.Thread)
	encoding.Text(t, 3, &h.Parent)
	encoding.ID(t, 4, &h.SID)
	encoding.Uint(t, 5, &h.Ordinal)
	t.Flag(6, &h.Strict)
	enumField(t, 7, Statuses, &h.Status)
	t.Flag(8, &h.Started)
	encoding.Uint(t, 9, &h.LastSeq)
	listField(t, 10, &h.OpenSeqs, grammar.MaxOpenSpans, binary.AppendUvarint, (*encoding.Reader).Uvarint)
	encoding.Uint(t, 11, &h.Tail)
	encoding.Uint(t, 12, &h.Chain)
	encoding.Uint(t, 13, &h.Bytes)
	encoding.Uint(t, 14, &h.Producers)
	encoding.Uint(t, 15, &h.Terminal)
	encoding.Int(t, 16, &h.StartedAt)
	encoding.Int(t, 17, &h.UpdatedAt)
	encoding.Int(t, 18, &h.EndedAt)
	encoding.Uint(t, 19, &h.Used)
	encoding.ID(t, 20, &h.UsedXor)
	encoding.Uint(t, 21, &h.MetadataBytes)
	encoding.Uint(t, 22, &h.Resumes)
	t.OptionalInt(23, &h.RetainMs)
	t.Flag(24, &h.Framing.Records)
	encoding.Uint(t, 25, &h.Framing.Seq)
	encoding.Text(t, 26, &h.Framing.StreamSeq)
}

func (h *Head) leaseFields(t *encoding.Tagged) {
	encoding.Uint(t, 27, &h.Epoch)
	encoding.Text(t, 28, &h.Holder)
	encoding.Int(t, 29, &h.LeaseMs)
	enumField(t, 30, leaseStates, &h.Lease)
	t.OptionalInt(31, &h.TakeoverMs)
	t.OptionalInt(32, &h.WindowMs)
	t.Flag(33, &h.CancelRequested)
	encoding.Int(t, 34, &h.CancelWithinMs)
	encoding.ID(t, 35, &h.CreateKey)
	encoding.Uint(t, 36, &h.CreateEpoch)
	listField(t, 37, &h.Acquired, MaxAcquisitions, appendAcquisition, readAcquisition)
	listField(t, 38, &h.Earlier, MaxEarlier, appendEpochHolder, readEpochHolder)
}

func (o *Origin) fields(t *encoding.Tagged) {
	encoding.Text(t, 39, &o.By.Key)
	encoding.Text(t, 40, &o.By.Sub)
	encoding.Text(t, 41, &o.First)
	encoding.Text(t, 42, &o.FirstBy.Key)
	encoding.Text(t, 43, &o.FirstBy.Sub)
}

func queueFields(t *encoding.Tagged, d *command.Dispatch) {
	encoding.Text(t, 44, &d.Agent)
	encoding.Text(t, 45, &d.Limit.Key)
	encoding.Int(t, 46, &d.Limit.Max)
	encoding.Int(t, 47, &d.StartAt)
	encoding.Int(t, 48, &d.Await.Until)
	t.Flag(49, &d.Await.Message)
	t.Flag(50, &d.Await.Calls)
	t.Flag(51, &d.Await.Caller)
	t.Flag(52, &d.Await.Retry)
	encoding.Uint(t, 53, &d.Slot)
	encoding.Uint(t, 54, &d.Turn)
	encoding.Text(t, 55, &d.TakenBy)
	encoding.Text(t, 56, &d.Caller)
	encoding.Uint(t, 57, &d.NewestChild)
	encoding.ID(t, 58, &d.NewestInterrupted)
	t.Flag(59, &d.Hosted)
	t.Flag(60, &d.KeepWaiting)
	encoding.Text(t, 61, &d.Priority)
	encoding.Int(t, 62, &d.ScheduledAt)
}

func takeoverFields(t *encoding.Tagged, d *command.Dispatch) {
	t.Flag(63, &d.TakenOver)
	t.Flag(64, &d.HasSteps)
	encoding.Int(t, 65, &d.Deaths)
	encoding.Int(t, 66, &d.Strikes)
	encoding.Int(t, 67, &d.AtOnce)
	encoding.Int(t, 68, &d.LateDeaths)
	encoding.Int(t, 69, &d.Owed)
	encoding.Int(t, 70, &d.Streak.Deaths)
	encoding.Int(t, 71, &d.Streak.Last)
	encoding.Text(t, 72, &d.GivenBack.By)
	encoding.Uint(t, 73, &d.GivenBack.Epoch)
	encoding.Text(t, 74, &d.GivenBack.Message)
	encoding.Int(t, 75, &d.GivenBack.Since)
	t.Flag(76, &d.GivenBack.Failed)
}

func endingFields(t *encoding.Tagged, e *command.Ending) {
	encoding.Int(t, 77, &e.Timeout.Ms)
	encoding.Int(t, 78, &e.Timeout.At)
	encoding.Int(t, 79, &e.CallTimeout.Ms)
	encoding.Int(t, 80, &e.CallTimeout.At)
	encoding.Uint(t, 81, &e.Stop)
	encoding.Text(t, 82, &e.Work)
	t.Flag(83, &e.Interrupted)
	encoding.Int(t, 84, &e.ExpiresAt)
	encoding.Uint(t, 85, &e.DeferOn)
	encoding.Text(t, 86, &e.CallerStatus)
	encoding.Int(t, 87, &e.Cleanups)
	t.Flag(88, &e.Forced)
}

// enumField stores the number of a value in a list. The first value is the one of an absent field.
func enumField[T comparable](t *encoding.Tagged, tag uint64, list []T, v *T) {
	t.Field(tag, *v != list[0],
		func(dst []byte) []byte { return append(dst, NumberOf(list, *v)) },
		func(r *encoding.Reader) {
			d := Decoder{*r}
			*v = readEnum(&d, list)
			*r = d.Reader
		})
}

// listField stores the length of a list, which is at most limit, and its elements.
func listField[T any](t *encoding.Tagged, tag uint64, list *[]T, limit int, write func([]byte, T) []byte, read func(*encoding.Reader) T) {
	t.Field(tag, len(*list) > 0, func(dst []byte) []byte {
		dst = binary.AppendUvarint(dst, uint64(len(*list)))
		for _, element := range *list {
			dst = write(dst, element)
		}
		return dst
	}, func(r *encoding.Reader) {
		n := r.Count(1)
		if n > limit {
			r.Fail()
			return
		}
		for range n {
			*list = append(*list, read(r))
		}
	})
}

func appendAcquisition(dst []byte, a Acquisition) []byte {
	return binary.AppendUvarint(append(dst, a.Key[:]...), uint64(a.Epoch))
}

func readAcquisition(r *encoding.Reader) (a Acquisition) {
	copy(a.Key[:], r.Take(16))
	a.Epoch = event.Epoch(r.Uvarint())
	return a
}

func appendEpochHolder(dst []byte, h event.EpochHolder) []byte {
	return encoding.AppendBytes(binary.AppendUvarint(dst, uint64(h.Epoch)), h.Holder)
}

func readEpochHolder(r *encoding.Reader) event.EpochHolder {
	return event.EpochHolder{Epoch: event.Epoch(r.Uvarint()), Holder: event.HolderID(r.Text())}
}
