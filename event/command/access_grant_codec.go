package command

import (
	"encoding/binary"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/encoding"
)

// The objects of a stored grant. The numbers must stay stable.
const (
	objectNone byte = iota
	objectPrefix
	objectThread
	objectRun
	objectStream

	objectWithRuns     byte = 0x80 // a bit: the grant ends with its [event.FixedRuns]
	objectWithPriority byte = 0x40 // a bit: its [event.FixedRuns] end with a priority
)

// AppendGrants appends the encoding of grants that [event.CheckGrants] accepts. It is also stored, so it must stay stable:
// the number of grants, and for each the verbs as bits, the kind of object, the object, the epoch or 0, and its runs
// if it has some.
func AppendGrants(dst []byte, grants []event.Grant) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(grants)))
	for i := range grants {
		g := &grants[i]
		var may, object byte
		var text string
		for _, v := range g.May {
			may |= 1 << slices.Index(event.Verbs, v)
		}
		switch {
		case g.Prefix != nil:
			object, text = objectPrefix, *g.Prefix
		case g.Thread != "":
			object, text = objectThread, string(g.Thread)
		case g.Run != "":
			object, text = objectRun, string(g.Run)
		case g.Stream != "":
			object, text = objectStream, string(g.Stream)
		}
		if g.Runs != nil {
			object |= objectWithRuns
		}
		if g.Runs != nil && g.Runs.Priority != "" {
			object |= objectWithPriority
		}
		dst = encoding.AppendBytes(append(dst, may, object), text)
		epoch := uint64(0)
		if g.Epoch != nil {
			epoch = uint64(*g.Epoch)
		}
		if dst = binary.AppendUvarint(dst, epoch); g.Runs != nil {
			dst = appendFixedRuns(dst, g.Runs)
		}
	}
	return dst
}

// DecodeGrants decodes what [AppendGrants] wrote.
func DecodeGrants(b []byte) ([]event.Grant, error) {
	w := wireDecoder{encoding.Read(b)}
	grants := w.grants()
	return grants, w.done("grants")
}

func (w *wireDecoder) grants() []event.Grant {
	grants := make([]event.Grant, w.Count(4)) // an encoded grant has at least 4 bytes
	for i := range grants {
		g, may := &grants[i], w.Byte()
		for n, v := range event.Verbs {
			if may&(1<<n) != 0 {
				g.May = append(g.May, v)
			}
		}
		object, text := w.Byte(), w.Text()
		switch object &^ (objectWithRuns | objectWithPriority) {
		case objectNone:
		case objectPrefix:
			g.Prefix = &text
		case objectThread:
			g.Thread = event.ThreadID(text)
		case objectRun:
			g.Run = event.RunID(text)
		case objectStream:
			g.Stream = event.StreamName(text)
		default:
			w.Fail()
		}
		if epoch := event.Epoch(w.Uvarint()); epoch > 0 {
			g.Epoch = &epoch
		}
		if object&objectWithRuns != 0 {
			g.Runs = w.fixedRuns(object&objectWithPriority != 0)
		}
	}
	return grants
}

// maxFixedRunsBytes is the size of the largest encoded [event.FixedRuns]: metadata, agent, the limit's key, and the rest.
const maxFixedRunsBytes = event.MaxFixedMetadataBytes + 2*event.MaxIDBytes + 40

// AnyFixesRuns reports whether one of the grants has Runs.
func AnyFixesRuns(grants []event.Grant) bool {
	return slices.ContainsFunc(grants, func(g event.Grant) bool { return g.Runs != nil })
}

// LevelOfGrants returns the first [event.Level] (version of the rules) that has all fields of the grants. It selects the stored form.
func LevelOfGrants(grants []event.Grant) event.Level {
	switch {
	case slices.ContainsFunc(grants, func(g event.Grant) bool { return g.Runs != nil && g.Runs.Priority != "" }):
		return LevelJobs
	case AnyFixesRuns(grants):
		return LevelEndings
	}
	return LevelAccess
}

func appendFixedRuns(dst []byte, f *event.FixedRuns) []byte {
	w := encoding.Writer{B: dst}
	if w.Flag(f.Agent != nil); f.Agent != nil {
		w.Text(string(*f.Agent))
	}
	w.Text(f.OnBusy)
	if w.Flag(f.Limit != nil); f.Limit != nil {
		w.Text(f.Limit.Key)
		w.Uvarint(uint64(f.Limit.Max))
	}
	if w.Bytes(f.Metadata); f.Priority != "" {
		w.Text(string(f.Priority))
	}
	return w.B
}

func (w *wireDecoder) fixedRuns(withPriority bool) *event.FixedRuns {
	var f event.FixedRuns
	if w.Flag() {
		f.Agent = new(event.AgentName(w.Text()))
	}
	f.OnBusy = w.Text()
	if w.Flag() {
		f.Limit = &event.Limit{Key: w.Text(), Max: int(w.Uvarint())}
	}
	if metadata := w.Text(); metadata != "" { // Text copies: an access key outlives the log entry that is decoded here
		f.Metadata = []byte(metadata)
	}
	if withPriority {
		f.Priority = w.priority()
	}
	return &f
}

// Limits of keys. MaxKeys counts the keys of one creator.
const (
	maxGrantBytes = event.MaxStreamNameBytes + maxFixedRunsBytes + 32 // of an encoded [event.Grant]; 32 is for its small fields
)
