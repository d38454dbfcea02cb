package threads

import (
	"context"
	"errors"

	"github.com/tidwall/gjson"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/projection"
)

// askedCalls finds the calls of interrupts as the runs that asked have stored them. Approvers and hosts both get them from here,
// so later turns cannot make the two disagree.
type askedCalls struct {
	runs        Records
	asker       event.RunID                     // of the last interrupt
	transcripts map[event.Scope]projection.Fold // of asker
}

// of returns the call that an interrupt names, or nil. The interrupt must still have the id that its event has. Usually the run that
// asks has made the call.
func (a *askedCalls) of(ctx context.Context, i *event.Interrupt) (*event.AskedCall, error) {
	id := gjson.GetBytes(i.Interrupt, "toolCallId").Str
	if id == "" {
		return nil, nil
	}
	if a.asker != i.RunID {
		a.asker, a.transcripts = i.RunID, make(map[event.Scope]projection.Fold)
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

// addTo gives their calls to the interrupts that a host can be working on. So old interrupts cost a read of the thread nothing.
func (a *askedCalls) addTo(ctx context.Context, v *event.ThreadView) (err error) {
	for _, n := range v.Resumed {
		if v.Interrupts[n].ToolCall, err = a.of(ctx, &v.Interrupts[n]); err != nil {
			return err
		}
	}
	return nil
}
