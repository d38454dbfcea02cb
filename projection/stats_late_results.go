package projection

import (
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
	"github.com/runlog/runlog/projection/internal/agui"
	"github.com/runlog/runlog/projection/internal/chat"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
)

// lateResults collects the results that a run has for the calls of earlier runs. A tally knows nothing of those runs, so it cannot
// tell whether a result in a list of messages is new. [Statistics] and [ThreadCalls] use it only if such a call waits.
type lateResults struct {
	streamed  []LateResult
	inputs    []LateResult // from the input and the inbox
	snapshots []LateResult
	durations map[CallKey]int64
}

// apply processes an event whose ids are unique. own has the calls that the run has streamed before it.
func (l *lateResults) apply(f *agui.Event, own *toolsFold) {
	switch f.Type {
	case event.TypeRunStarted:
		l.inputs = withListed(l.inputs, scan.Field(f.Get(agui.FieldInput), "messages"), own)
	case event.TypeCustom:
		l.inputs = withListed(l.inputs, takenMessages(f), own)
	case event.TypeMessagesSnapshot:
		l.snapshots = withListed(l.snapshots, f.Get(agui.FieldMessages), own)
	case event.TypeToolCallResult:
		// The run has also made a call that it has withdrawn.
		if id := string(f.Key(agui.FieldToolCallID)); own.byID[id] == nil && !own.ids.isWithdrawn(callIDs, id) {
			meta := f.Get(agui.FieldMetadata)
			l.streamed = append(l.streamed, LateResult{
				Call: callKey(id), Streamed: true, kind: resultKindOfEvent(f),
				Failed: event.MarksFailure(meta), Interrupted: string(scan.Field(meta, "interrupted")) == "true",
			})
		}
	}
}

// withListed adds the results of a list that can be new: those after which it has no call with the same id. It takes all that follow
// the last reply, and only some older ones, because a list can have the whole history.
func withListed(results []LateResult, raw []byte, own *toolsFold) []LateResult {
	list, _ := own.ids.readList(raw)
	if len(list) == 0 {
		return results
	}
	hasLaterUse := make(map[CallKey]bool)
	for _, c := range own.list {
		hasLaterUse[callKey(jsonbytes.KeyOf(c.id))] = true
	}
	var newestFirst []LateResult
	hasSeenReply := false
	for _, m := range slices.Backward(list) {
		if hasSeenReply = hasSeenReply || m.role == chat.RoleAssistant; hasSeenReply && len(newestFirst) >= maxLinkedCalls {
			break
		}
		for _, id := range m.calls {
			hasLaterUse[callKey(string(jsonbytes.KeyBytes(id)))] = true
		}
		if key := callKey(string(jsonbytes.KeyBytes(m.resultOf))); m.resultOf != nil && !hasLaterUse[key] {
			hasLaterUse[key] = true
			result := chat.ParseMessage(m.raw)
			newestFirst = append(newestFirst, LateResult{Call: key, Failed: reportsFailure(result), kind: resultKindOfMessage(result)})
		}
	}
	slices.Reverse(newestFirst)
	return merged(results, newestFirst)
}

// merged returns both lists. If both have a result for a call, it keeps the preferred one.
func merged(others, preferred []LateResult) (all []LateResult) {
	hasPreferred := make(map[CallKey]bool, len(preferred))
	for _, r := range preferred {
		hasPreferred[r.Call] = true
	}
	for _, r := range others {
		if !hasPreferred[r.Call] {
			all = append(all, r)
		}
	}
	return append(all, preferred...)
}

func (l *lateResults) setDuration(call CallKey, ms int64) {
	put(&l.durations, call, max(l.durations[call], ms)) // a call can have two kinds of step
}

// all returns the results with their durations. A snapshot counts last, because it can lack the mark of a failure.
func (l *lateResults) all() []LateResult {
	all := merged(merged(l.snapshots, l.inputs), l.streamed)
	for i, r := range all {
		if !r.Interrupted {
			all[i].TookMs, all[i].Timed = l.durations[r.Call]
		}
	}
	return all
}
