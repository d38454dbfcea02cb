package command

import (
	"encoding/binary"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/encoding"
)

// SetRetention replaces the cluster's retention. After that, it is not suspended.
type SetRetention struct{ event.Retention }

// PurgeRun is the leader's verdict that the retention time of an ended run is over. Apply checks this again, with log
// time and the replicated retention. It refuses the command (StaleVerdict) if the run must be kept.
type PurgeRun struct {
	Run event.RunID
	// Newer is how many runs without their own retention time ended after this one, as counted by the leader.
	Newer uint64
}

// RetainPatch changes how long one run is kept after its end.
type RetainPatch struct {
	// Ms is the run's own retention time, or [event.RetainForever]. If it is nil, the cluster's retention applies.
	Ms *int64
}

// Kind returns the command's number.
func (c SetRetention) Kind() Kind {
	if c.ForgetAfterMs != nil {
		return KindSetForgetting
	}
	return KindSetRetention
}

// Kind returns the command's number.
func (PurgeRun) Kind() Kind { return KindPurgeRun }

// encode writes one of two kinds. "flag [varint]" is a flag that says whether a varint follows.
//
//   - SetRetention: maximum age in ms flag [varint]; maximum number of runs flag [varint]
//   - SetForgetting: as SetRetention; ms after which ids are forgotten varint
//
// MaxRuns is no time, but has the same form as one. So it uses the functions for optional milliseconds, too.
func (c SetRetention) encode(dst []byte) []byte {
	dst = appendOptionalMs(appendOptionalMs(dst, c.MaxAgeMs), c.MaxRuns)
	if c.ForgetAfterMs != nil {
		dst = binary.AppendVarint(dst, *c.ForgetAfterMs)
	}
	return dst
}

func decodeSetForgetting(w *wireDecoder) Command {
	c := decodeSetRetention(w).(SetRetention)
	c.ForgetAfterMs = new(w.Varint())
	return c
}

func decodeSetRetention(w *wireDecoder) Command {
	return SetRetention{event.Retention{MaxAgeMs: w.optionalMs(), MaxRuns: w.optionalMs()}}
}

// encode writes: run; number of runs that ended later uvarint.
func (c PurgeRun) encode(dst []byte) []byte {
	return binary.AppendUvarint(encoding.AppendBytes(dst, c.Run), c.Newer)
}

func decodePurgeRun(w *wireDecoder) Command {
	return PurgeRun{Run: event.RunID(w.Text()), Newer: w.Uvarint()}
}
