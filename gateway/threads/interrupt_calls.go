package threads

import (
	"context"
	"errors"

	"github.com/tidwall/gjson"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/projection"
)

// interruptCalls finds the tool call that an interrupt is about, as the interrupted run has stored it. Approvers and hosts
// both get the call from here, so later turns cannot make the two disagree.
type interruptCalls struct {
	runs        Records
	lastRun     event.RunID                     // the run of the last interrupt
	transcripts map[event.Scope]projection.Fold // of that run
}

// of returns the tool call that an interrupt names, or nil. Call it before the interrupt's toolCallId is changed to the id
// in the thread's transcript. Usually the interrupted run has made the call itself. So that run is searched first, and its
// whole branch only after that.
func (a *interruptCalls) of(ctx context.Context, i *event.Interrupt) (*event.AskedCall, error) {
	id := gjson.GetBytes(i.Interrupt, "toolCallId").Str
	if id == "" {
		return nil, nil
	}
	if a.lastRun != i.RunID {
		a.lastRun, a.transcripts = i.RunID, make(map[event.Scope]projection.Fold)
	}
	for _, scope := range []event.Scope{event.ScopeRun, event.ScopeBranch} {
		if a.transcripts[scope] == nil {
			transcript, _, err := a.runs.Fold(ctx, i.RunID, projection.KindTranscript, nil, scope)
			if errors.Is(err, event.ErrRunDeleted) {
				break
			}
			if err != nil {
				return nil, err
			}
			a.transcripts[scope] = transcript
		}
		if call := projection.CallOfEvent(a.transcripts[scope], id); call.Known {
			return &event.AskedCall{Name: call.Name, Arguments: call.Arguments}, nil
		}
	}
	return nil, nil
}

// addTo adds the tool call to each interrupt that an open run has resumed, because a host can be working on it. v.Resumed
// has the indexes of these interrupts. Older interrupts get no call, to keep reads of a thread cheap.
func (a *interruptCalls) addTo(ctx context.Context, v *event.ThreadView) (err error) {
	for _, n := range v.Resumed {
		if v.Interrupts[n].ToolCall, err = a.of(ctx, &v.Interrupts[n]); err != nil {
			return err
		}
	}
	return nil
}
