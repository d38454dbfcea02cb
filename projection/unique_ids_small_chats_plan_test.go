package projection

import (
	"iter"
	"slices"
)

// This file enumerates the small chats in which a model gives each of its calls the same id.

// chatPlan says what happens in a chat.
type chatPlan struct {
	Client  clientInput
	Host    hostMemory
	Results resultStyle
	Calls   []callPlan
}

// clientInput is what the client sends in the input of a run.
type clientInput string

const (
	sendsNewMessages clientInput = "new messages"
	// The client sends all that it has seen in the live events.
	sendsOwnHistory clientInput = "own history"
	// The client sends the transcript before its new messages. Its results have the call's id from the live events.
	sendsTranscript clientInput = "transcript"
	// The same, but its results have the call's id from the transcript.
	usesTranscriptIDs clientInput = "transcript and its ids"
	// The client loads the transcript once, when that has two calls. From then on it adds the live events to it.
	reloadsOnce clientInput = "transcript and live events"
)

// hostMemory is where a host's snapshots have the earlier runs from.
type hostMemory string

const (
	keepsOwnHistory hostMemory = "own history"
	repeatsInput    hostMemory = "input"
)

// resultStyle says which id the message of a result has.
type resultStyle string

const (
	ownID              resultStyle = "own id"
	derivedID          resultStyle = "id derived from the call's"
	idOfCall           resultStyle = "id of the call"
	idOfCallInFrontend resultStyle = "id of the call, but own id from the host"
	// The id is derived from the call's, and all calls have equal arguments and equal results.
	allEqual resultStyle = "all equal"
)

var resultStyles = []resultStyle{ownID, derivedID, idOfCall, idOfCallInFrontend, allEqual}

// callPlan says what happens around one call.
type callPlan struct {
	NewTurn  bool // a question of the user comes before it
	Parent   callParent
	Result   resultSource
	Snapshot bool // a snapshot follows the call, and its result if the host has that
}

type callParent string

const (
	noParent       callParent = "none" // so its message has the call's id
	ownParent      callParent = "own"
	previousParent callParent = "previous"
)

type resultSource string

const (
	fromEvent    resultSource = "event"
	fromSnapshot resultSource = "snapshot"
	fromFrontend resultSource = "frontend" // in the input of the next run
)

// smallChats returns all chats with a number of calls.
func smallChats(length int, results resultStyle) iter.Seq[chatPlan] {
	return func(yield func(chatPlan) bool) {
		for _, calls := range callSequences(length) {
			for _, client := range []clientInput{sendsNewMessages, sendsOwnHistory, sendsTranscript, usesTranscriptIDs, reloadsOnce} {
				for _, host := range []hostMemory{keepsOwnHistory, repeatsInput} {
					plan := chatPlan{client, host, results, calls}
					if plan.isDistinct() && !yield(plan) {
						return
					}
				}
			}
		}
	}
}

// isDistinct reports whether each choice of the plan has an effect, and makes sense.
func (p chatPlan) isDistinct() bool {
	hasSnapshot := slices.ContainsFunc(p.Calls, func(c callPlan) bool { return c.Snapshot })
	hasFrontend := slices.ContainsFunc(p.Calls, func(c callPlan) bool { return c.Result == fromFrontend })
	if p.Host == repeatsInput && (!hasSnapshot || p.Client == sendsNewMessages || p.Client == sendsOwnHistory) {
		return false
	}
	return hasFrontend || p.Client != usesTranscriptIDs && p.Results != idOfCallInFrontend
}

// callSequences returns all sequences of calls with a length.
func callSequences(length int) (all [][]callPlan) {
	if length == 0 {
		return [][]callPlan{nil}
	}
	for _, calls := range callSequences(length - 1) {
		for _, next := range callPlans() {
			if next.canFollow(calls) {
				all = append(all, append(slices.Clone(calls), next))
			}
		}
	}
	return all
}

func callPlans() (all []callPlan) {
	for _, newTurn := range []bool{true, false} {
		for _, parent := range []callParent{noParent, ownParent, previousParent} {
			all = append(all,
				callPlan{newTurn, parent, fromEvent, false},
				callPlan{newTurn, parent, fromEvent, true},
				callPlan{newTurn, parent, fromSnapshot, true},
				callPlan{newTurn, parent, fromFrontend, false},
				callPlan{newTurn, parent, fromFrontend, true})
		}
	}
	return all
}

// canFollow reports whether the call can come next. The user begins a chat, and only the calls of one run can share a parent.
func (c callPlan) canFollow(calls []callPlan) bool {
	if len(calls) == 0 {
		return c.NewTurn && c.Parent != previousParent
	}
	last := calls[len(calls)-1]
	return c.Parent != previousParent || !c.NewTurn && last.Parent != noParent && last.Result != fromFrontend
}
