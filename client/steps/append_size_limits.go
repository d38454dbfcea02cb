package steps

import (
	"slices"

	"github.com/runlog/runlog/event"
)

// checkSize applies the cluster's limits for one append before it is sent. A node can close the connection of a request that is far
// too large, and the client would then repeat that request for ever.
func checkSize(events []event.Event) error {
	total, largest := 0, 0
	for _, e := range events {
		limit := event.MaxEventBytes
		if e.Header.Type == event.TypeToolCallResult {
			limit = event.MaxResultBytes
		}
		if len(e.Raw) > limit {
			// The error names MaxEventBytes for a result, too. Its higher limit only leaves room for the ids beside the content.
			return &event.TooLarge{What: "bytes in one event", Limit: event.MaxEventBytes}
		}
		total, largest = total+len(e.Raw), max(largest, len(e.Raw))
	}
	if len(events) > event.MaxBatchEvents {
		return &event.TooLarge{What: "events of one step", Limit: event.MaxBatchEvents}
	}
	if total-largest <= event.MaxBatchBytes {
		return nil
	}
	// An append that reads the inbox has each message twice, so it may be larger.
	if total <= event.MaxEventBytes && readsInbox(events) {
		return nil
	}
	return &event.TooLarge{What: "bytes in the events of one step, without the largest", Limit: event.MaxBatchBytes}
}

// readsInbox reports whether the events include an [event.TakeRecord], with which a run takes the user messages of the runs that
// are queued behind it.
func readsInbox(events []event.Event) bool {
	return slices.ContainsFunc(events, func(e event.Event) bool {
		e.Header.Type = event.TypeRaw // event.Takes checks the type in the header, which nothing has filled in
		_, takes := event.Takes(&e)
		return takes
	})
}
