package continuation

import (
	"encoding/json"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
)

// This file returns the step records that the host of a retry replays. They keep their bytes, except for a few fields that
// would be wrong or missing in the new run.

// Retried returns what a retry continues. chain has the failed runs before it, the oldest first.
//
// If the result would be larger than [MaxBytes], the error is an *[event.TooLarge].
func Retried(log Log, chain []*Run, retry *Run) (out event.RetriedSteps, err error) {
	history, err := readChainOfRetry(log, chain, retry)
	if err != nil {
		return out, err
	}
	contents, err := history.excerpt(log)
	if err != nil {
		return out, err
	}
	out = event.RetriedSteps{Records: []event.RetriedRecord{}, Calls: sortedIDs(history.calls), Results: sortedIDs(history.results)}
	for i, rec := range history.records {
		content := scan.Field(contents.events[eventRef{rec.run, rec.offset}], "event")
		out.Records = append(out.Records, event.RetriedRecord{
			Event:    history.contentForRetry(retry, i, content),
			Events:   contents.eventsOf(rec.run, &rec.record),
			Optional: rec.optional,
		})
	}
	return out, nil
}

// excerpt reads the content of the records, and the events to which they refer.
func (history *chainHistory) excerpt(log Log) (*excerpt, error) {
	var x excerpt
	for _, rec := range history.records {
		if err := x.wantRecord(rec.run, &rec.record); err != nil {
			return nil, err
		}
	}
	return &x, x.read(log)
}

// contentForRetry adapts the content of the i-th record to the retry.
func (history *chainHistory) contentForRetry(retry *Run, i int, content []byte) []byte {
	rec := history.records[i]
	content = withoutUsage(content)
	// A retry from before [command.LevelCancelCauses] lacks ByCancel. It must keep the records with which it began.
	if history.note.ByCancel {
		// A host replays with the delays of the earlier host, but a retry gets no times. So the record carries its delay.
		content = withElapsedMs(content, rec.elapsedMs)
		// The agent need not call an optional step. If it calls several, the host hands over their results in the order of
		// "turn". A record that only counts as an attempt (behindCut) has no result to hand over.
		if rec.optional && !rec.behindCut {
			content = withNumber(content, "turn", int64(i))
		}
	}
	// An interrupt in the record that has expired before the retry began gets its original duration again.
	return withRenewedExpiry(content, rec.time, retry.StartedAt)
}

// withoutUsage removes the token usage from the content of a record. The failed run has counted these tokens, so the retry must not
// count them again.
func withoutUsage(content []byte) json.RawMessage {
	return rewritten(content, func(name string, value []byte) []byte {
		switch name {
		case "usage":
			return nil
		// A list of objects that the step has added to its record. Drop those with a usage.
		case "notes":
			kept, notes := []byte("["), scan.Elements(value)
			for note, ok := notes.Next(); ok; note, ok = notes.Next() {
				if scan.Field(note, "usage") == nil {
					kept = append(appendComma(kept), note...)
				}
			}
			return append(kept, ']')
		}
		return value
	})
}
