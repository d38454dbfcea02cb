package threads

import (
	"context"
	"errors"

	"github.com/tidwall/gjson"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/reads"
	"github.com/runlog/runlog/internal/memory"
	"github.com/runlog/runlog/projection"
)

// interruptCalls finds the tool call that an interrupt is about, as the interrupted run has stored it. Approvers and hosts
// both get the call from here, so later turns cannot make the two disagree.
type interruptCalls struct {
	runs        Records
	lastRun     event.RunID                     // the run of the interrupt that was looked up last
	transcripts map[event.Scope]projection.Fold // a cache for that run: its own transcript, and that of its branch
}

// of returns the tool call that an interrupt names, or nil. Call it before the interrupt's toolCallId is changed to the id
// in the thread's transcript. Usually the interrupted run has made the call itself. So that run is searched first, and its
// whole branch only after that.
func (calls *interruptCalls) of(ctx context.Context, interrupt *event.Interrupt) (*event.InterruptCall, error) {
	id := callIDOf(interrupt)
	if id == "" {
		return nil, nil
	}
	if calls.lastRun != interrupt.RunID {
		calls.lastRun, calls.transcripts = interrupt.RunID, make(map[event.Scope]projection.Fold)
	}
	for _, scope := range []event.Scope{event.ScopeRun, event.ScopeBranch} {
		if calls.transcripts[scope] == nil {
			transcript, _, err := calls.runs.Fold(ctx, interrupt.RunID, projection.KindTranscript, nil, scope)
			if errors.Is(err, event.ErrRunDeleted) {
				break
			}
			if err != nil {
				return nil, err
			}
			calls.transcripts[scope] = transcript
		}
		if call := projection.CallOfEvent(calls.transcripts[scope], id); call.Known {
			return &event.InterruptCall{Name: call.Name, Arguments: call.Arguments}, nil
		}
	}
	return nil, nil
}

// maxRepeatedCallBytes limits the calls in the view of a thread whose id an earlier interrupt of that view has named, too. Otherwise
// a hundred interrupts could repeat one large call.
const maxRepeatedCallBytes = event.MaxEventBytes

// addTo adds the tool call to each interrupt that an open run has resumed, because a host can be working on it. v.Resumed
// has the indexes of these interrupts. Older interrupts get no call, to keep reads of a thread cheap.
func (calls *interruptCalls) addTo(ctx context.Context, v *reads.ThreadView) (err error) {
	named, repeatedBytes := make(map[string]bool), 0
	for _, n := range v.Resumed {
		interrupt := &v.Interrupts[n]
		id := callIDOf(interrupt)
		if named[id] && repeatedBytes >= maxRepeatedCallBytes {
			continue
		}
		if interrupt.ToolCall, err = calls.of(ctx, interrupt); err != nil {
			return err
		}
		if err := memory.Keep(ctx, interrupt.ToolCall.Size()); err != nil {
			return err
		}
		if named[id] {
			repeatedBytes += interrupt.ToolCall.Size()
		}
		named[id] = true
	}
	return nil
}

// callIDOf returns the id of the tool call that an interrupt names, or "".
func callIDOf(interrupt *event.Interrupt) string {
	return gjson.GetBytes(interrupt.Interrupt, "toolCallId").Str
}
