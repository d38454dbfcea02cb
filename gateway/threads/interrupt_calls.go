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

// of returns the call that an interrupt names, or nil. The interrupt must still have the id that its event has. Usually the
// interrupted run has made the call itself, so of searches that run before its branch.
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

// addTo adds their calls to the interrupts that a host can be working on. It skips old ones, to keep reads of a thread cheap.
func (a *interruptCalls) addTo(ctx context.Context, v *event.ThreadView) (err error) {
	for _, n := range v.Resumed {
		if v.Interrupts[n].ToolCall, err = a.of(ctx, &v.Interrupts[n]); err != nil {
			return err
		}
	}
	return nil
}
