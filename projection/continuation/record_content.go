package continuation

import (
	"encoding/json"
	"maps"
	"slices"

	"github.com/runlog/runlog/event"
)

// A run can continue the steps of earlier runs, after an interrupt or as a retry. Its host then needs their step records. These
// can be large, so the package first decides which ones the host needs, without their content. This file then reads the content
// of only those, within [MaxBytes].
//
// A record can refer to the events directly before it, which its step has emitted. These events are read with it.

var errTooLarge = &event.TooLarge{What: "bytes in the steps of earlier runs", Limit: MaxBytes}

// maxReferredEvents is more events than can fit into MaxBytes. Records that refer to more are rejected before anything is read.
const maxReferredEvents = MaxBytes / event.Offset(len(`{"type":"X"}`))

// excerpt has selected events of some runs. Call want for each event, and then read.
type excerpt struct {
	runs     []*Run
	uses     map[*Run]map[event.Offset]int // how often each event is wanted. Each use counts towards MaxBytes
	events   map[eventRef][]byte
	referred event.Offset // the number of events to which the wanted records refer
}

type eventRef struct {
	run    *Run
	offset event.Offset
}

// want selects the event of r at an offset for the next read.
func (x *excerpt) want(r *Run, at event.Offset) {
	if x.uses == nil {
		x.uses, x.events = map[*Run]map[event.Offset]int{}, map[eventRef][]byte{}
	}
	if x.uses[r] == nil {
		x.runs, x.uses[r] = append(x.runs, r), map[event.Offset]int{}
	}
	x.uses[r][at]++
}

// wantRecord selects a step record of a run, and the events to which it refers.
func (x *excerpt) wantRecord(run *Run, rec *record) error {
	x.referred += rec.referredEvents
	if x.referred > maxReferredEvents {
		return errTooLarge
	}
	for at := rec.offset - rec.referredEvents; at <= rec.offset; at++ {
		x.want(run, at)
	}
	return nil
}

// read reads the wanted events, with one pass over each run.
func (x *excerpt) read(log Log) error {
	size := 0
	for _, r := range x.runs {
		offsets := slices.Sorted(maps.Keys(x.uses[r]))
		err := log.Read(r, offsets[0], func(e event.Record) bool {
			if uses := x.uses[r][e.Offset]; uses > 0 {
				size += uses * len(e.Raw)
				x.events[eventRef{r, e.Offset}] = slices.Clone(e.Raw) // otherwise it keeps its whole segment in memory
			}
			return e.Offset < offsets[len(offsets)-1] && size <= MaxBytes
		})
		if err != nil {
			return err
		}
		if size > MaxBytes {
			return errTooLarge
		}
	}
	return nil
}

// eventsOf returns the events to which a record refers. They must have been read.
func (x *excerpt) eventsOf(run *Run, rec *record) (events []json.RawMessage) {
	for at := rec.offset - rec.referredEvents; at < rec.offset; at++ {
		events = append(events, x.events[eventRef{run, at}])
	}
	return events
}
