package event

import (
	"encoding/binary"

	"github.com/runlog/runlog/event/encoding"
)

// Retention says how long ended runs are kept. It is part of the replicated state, so all nodes purge the same runs.
// The zero value purges nothing.
type Retention struct {
	// MaxAgeMs is how long a run is kept after its end. If it is nil, no run is purged because of its age.
	MaxAgeMs *int64 `json:"maxAgeMs"`
	// MaxRuns is how many ended runs are kept. The runs that ended last are kept. If it is nil, their number is not
	// limited.
	MaxRuns *int64 `json:"maxRuns"`
	// Suspended says that no run is purged, not even one with its own retention time. It is set when the cluster is
	// created from a backup or recovered, because the restored runs may already be too old. Setting the retention again
	// ends this.
	Suspended bool `json:"suspended,omitempty"`
	// ForgetAfterMs is how long the id of a deleted or purged run stays in use. It must be above 24 hours. If it is nil, the
	// id stays for ever.
	ForgetAfterMs *int64 `json:"forgetAfterMs,omitempty"`
}

// RetainForever is a retention time for a single run: the run is kept, whatever the cluster's [Retention] says.
const RetainForever int64 = -1

// MaxRetainMs is the maximum of all retention times: a hundred years.
const MaxRetainMs = 100 * 365 * 24 * 60 * 60 * 1000

// SetRetention replaces the cluster's retention. After that, it is not suspended.
type SetRetention struct{ Retention }

// PurgeRun is the leader's verdict that the retention time of an ended run is over. Apply checks this again, with log
// time and the replicated retention. It refuses the command (StaleVerdict) if the run must be kept.
type PurgeRun struct {
	Run RunID
	// Newer is how many runs without their own retention time ended after this one, as counted by the leader.
	Newer uint64
}

// RetainPatch changes how long one run is kept after its end.
type RetainPatch struct {
	// Ms is the run's own retention time, or [RetainForever]. If it is nil, the cluster's retention applies.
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
	return SetRetention{Retention{MaxAgeMs: w.optionalMs(), MaxRuns: w.optionalMs()}}
}

// encode writes: run; number of runs that ended later uvarint.
func (c PurgeRun) encode(dst []byte) []byte {
	return binary.AppendUvarint(encoding.AppendBytes(dst, c.Run), c.Newer)
}

func decodePurgeRun(w *wireDecoder) Command {
	return PurgeRun{Run: RunID(w.Text()), Newer: w.Uvarint()}
}
