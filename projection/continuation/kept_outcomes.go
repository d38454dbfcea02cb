package continuation

import (
	"cmp"
	"slices"
	"strings"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/retries"
	"github.com/runlog/runlog/event/scan"
)

// Staff approve a refund. The run pays it in the step "refund", and fails in "mail". They approve again, and the present run begins
// at the agent's first line. It must not pay again. So it keeps each outcome that a retry of the failed run would keep.
//
// That is wrong for a chat. Its agent goes on from the conversation, which has the work of the failed run already. So its first
// step is another one than that of the failed run, although both have the same name. Its effects are tools, which [findTools] finds
// by their calls.

// keptOutcomes is what the present run keeps of the steps outside tools.
type keptOutcomes struct {
	records map[eventRef]bool
	// undoneIn is the run whose agent has begun a step after its failure, such as a compensation. That can have undone the kept steps.
	// It is nil if there is none, or if a retry with force has accepted it.
	undoneIn *Run
}

// markReplayed marks the journals of the failed runs whose work the present run does again from its beginning. These had the same
// decisions and the same input. Anything else can have chosen other values for the steps, such as a corrected address.
func (h *interruptHistory) markReplayed(journals []*journal) {
	same := slices.DeleteFunc(slices.Clone(journals), func(j *journal) bool { return !h.wasReopened(j.run) || !h.sameDecisions(j.run) })
	if !h.present.KeepsOutcomes || slices.ContainsFunc(same, h.isOfChat) {
		return
	}
	replayed := map[event.RunID]bool{}
	for _, j := range same {
		// A retry has the input of its first run.
		j.isReplayed = replayed[j.run.First] || j.run.First == "" && sameInput(j.input, h.input)
		replayed[j.run.ID] = j.isReplayed
	}
}

// sameInput compares the inputs of two runs, apart from their ids and decisions. Of the messages, only those of users count, because
// a frontend can send back what the failed run has written.
func sameInput(a, b []byte) bool {
	return equalJSON(essenceOf(a), essenceOf(b))
}

func essenceOf(input []byte) []byte {
	return rewritten(input, func(name string, value []byte) []byte {
		switch name {
		case "runId", "threadId", "parentRunId", "resume":
			return nil
		case "messages":
			contents, messages := []byte("["), scan.Elements(value)
			for message, ok := messages.Next(); ok; message, ok = messages.Next() {
				if textOf(message, "role") == "user" {
					contents = append(appendComma(contents), orNull(scan.Field(message, "content"))...)
				}
			}
			value = append(contents, ']')
		}
		// Clients differ in whether they send empty fields.
		if slices.Contains([]string{"null", "[]", "{}"}, string(value)) {
			return nil
		}
		return value
	})
}

// findKeptOutcomes applies the rules of a retry to the replayed runs. runs are those of [Find].
func findKeptOutcomes(log Log, history *interruptHistory, journals []*journal, runs []*Run) (kept keptOutcomes, err error) {
	journals = slices.DeleteFunc(slices.Clone(journals), func(j *journal) bool { return !j.isReplayed })
	kept.records = map[eventRef]bool{}
	for _, chain := range chainsOf(journals) {
		left, err := readChain(log, chain, retries.Note{ByCause: true, ByCancel: true})
		if err != nil {
			return kept, err
		}
		if left.hasSteps || isForced(chain) {
			kept.undoneIn = nil
		}
		if left.failure.laterStep != "" {
			if left.hadNothingToUndo() { // the later step has only reported the failure, or cleaned up
				continue
			}
			kept.undoneIn = chain[len(chain)-1]
		}
		for _, rec := range left.records {
			kept.records[eventRef{rec.run, rec.offset}] = !isPromptStep(rec.name) // the conversation has changed since
		}
	}
	ownRetries := slices.DeleteFunc(slices.Clone(runs), func(r *Run) bool { return r.First != history.present.ID })
	if isForced(ownRetries) {
		kept.undoneIn = nil
	}
	return kept, nil
}

// hadNothingToUndo reports whether a known failure has ended the agent, and no step had succeeded before it.
func (history *chainHistory) hadNothingToUndo() bool {
	isEarlierEffect := func(rec *retryRecord) bool { return rec.kind == success && !rec.optional && !isPackageStep(rec.name) }
	return history.knowsCause && !slices.ContainsFunc(history.records, isEarlierEffect)
}

// chainsOf groups runs, so that each is followed by its retries.
func chainsOf(journals []*journal) (chains [][]*Run) {
	indexes := map[event.RunID]int{}
	for _, j := range journals {
		first := cmp.Or(j.run.First, j.run.ID)
		if _, known := indexes[first]; !known {
			indexes[first], chains = len(chains), append(chains, nil)
		}
		chains[indexes[first]] = append(chains[indexes[first]], j.run)
	}
	return chains
}

func isForced(runs []*Run) bool {
	return slices.ContainsFunc(runs, func(r *Run) bool { return r.Forced })
}

// isOfChat reports whether a run is a turn of a chat. It is if it has run a graph, or has two of the three parts of a loop with tools:
// a decision about a call, a model call, and a new tool call.
func (h *interruptHistory) isOfChat(j *journal) bool {
	decidesCall := slices.ContainsFunc(h.decisions[j.run], func(d decision) bool { return d.callID != "" })
	callsModel := slices.ContainsFunc(j.records, func(r *record) bool { return isModelStep(r.name) || isPromptStep(r.name) })
	makesCall := len(j.madeCalls) > 0
	return j.hasGraph || decidesCall && (callsModel || makesCall) || callsModel && makesCall
}

// isModelStep reports whether a step has the name that the packages give a model call: model#1, or model:DIGESTS#1.
func isModelStep(name string) bool {
	return strings.HasPrefix(lastPart(name), "model#") || strings.HasPrefix(lastPart(name), "model:")
}

// isPromptStep reports whether a package has made a step to prepare a model call: it reads the results of earlier calls, or runs a
// guardrail.
func isPromptStep(name string) bool {
	return strings.HasPrefix(lastPart(name), "history:results#") || strings.HasPrefix(lastPart(name), "%guardrail:")
}

func (k keptOutcomes) has(s mergedStep) bool {
	return !s.isTool() && s.outcome != nil && k.records[eventRef{s.outcome.part.run, s.outcome.offset}]
}
