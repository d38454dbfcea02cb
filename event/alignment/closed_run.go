package alignment

import (
	"context"
	"encoding/json"
	"errors"

	"github.com/runlog/runlog/event"
)

// A new host can replay a run from its start. An alignment compares that replay with the log. If the host comes too late, the
// cluster has ended the run already, with closing events: the ends of open messages and calls, and a terminal event. The replay
// has other events there, although it is correct.

// Ending returns the error that ends an alignment. Usually this is err. But if the log differs from the replay only by the
// cluster's closing events, the error is an *[event.RunEnded]. run must be the state of the run when the log was read.
func Ending(ctx context.Context, log Stored, run event.Run, err error) error {
	var d *event.Diverged
	// Only a lost or a cancelled run is checked for closing events of the cluster.
	if !errors.As(err, &d) || !run.Ended || run.Status != event.StatusLost && run.Status != event.StatusCancelled {
		return err
	}
	// From the first difference on, the log must have only closing events. Otherwise the replay really differs.
	for at := d.Offset; at < run.Tail; at++ {
		rec, ok, readErr := log.Record(ctx, at)
		if readErr != nil || !ok || !closes(rec.Raw) {
			return err
		}
	}
	return &event.RunEnded{TerminalOffset: run.Tail - 1}
}

// closes reports whether the event's type is one that the cluster writes when it ends a run.
func closes(raw []byte) bool {
	e, err := event.ParseEvent(raw)
	if err != nil {
		return false
	}
	switch e.Header.Type {
	case event.TypeTextMessageEnd, event.TypeReasoningMessageEnd, event.TypeReasoningEnd, event.TypeToolCallEnd,
		event.TypeStepFinished, event.TypeSubagentError, event.TypeRunError:
		return true
	case event.TypeRunFinished:
		return e.Header.Outcome == event.OutcomeCancelled
	case event.TypeToolCallResult:
		// The cluster gives each open tool call a result that is marked as interrupted.
		var f struct {
			Metadata struct {
				Interrupted bool `json:"interrupted"`
			} `json:"metadata"`
		}
		return json.Unmarshal(raw, &f) == nil && f.Metadata.Interrupted
	}
	return false
}
