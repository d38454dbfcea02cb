package earlier

import (
	"cmp"
	"slices"
	"strings"

	"github.com/runlog/runlog/event"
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

// markReplayed marks the journals of the failed runs whose work the present run does again from its beginning.
func (h *interruptHistory) markReplayed(journals []*journal) {
	approved := slices.DeleteFunc(slices.Clone(journals), func(j *journal) bool { return !h.wasReopened(j.run) || !h.sameVerdicts(j.run) })
	if !h.present.KeepsOutcomes || slices.ContainsFunc(approved, h.isOfChat) {
		return
	}
	for _, j := range approved {
		j.isReplayed = h.sameDecisions(j.run)
		j.lendsKeys = !j.isReplayed
	}
}

// findKeptOutcomes applies the rules of a retry to the replayed runs. runs are those of [Find].
func findKeptOutcomes(log Log, history *interruptHistory, journals []*journal, runs []*Run) (kept keptOutcomes, err error) {
	journals = slices.DeleteFunc(slices.Clone(journals), func(j *journal) bool { return !j.isReplayed })
	kept.records = map[eventRef]bool{}
	for _, chain := range chainsOf(journals) {
		left, err := readChain(log, chain, event.RetryNote{ByCause: true, ByCancel: true})
		if err != nil {
			return kept, err
		}
		for _, rec := range left.records {
			// The conversation has changed since. A stored reply still fits it, unless this decision came with messages.
			isStale := isPromptStep(rec.name) || history.hasMessages && isModelStep(rec.name)
			kept.records[eventRef{rec.run, rec.offset}] = !isStale
		}
		if left.hasSteps || isForced(chain) {
			kept.undoneIn = nil
		}
		if left.failure.laterStep != "" {
			kept.undoneIn = chain[len(chain)-1]
		}
	}
	ownRetries := slices.DeleteFunc(slices.Clone(runs), func(r *Run) bool { return r.First != history.present.ID })
	if isForced(ownRetries) {
		kept.undoneIn = nil
	}
	return kept, nil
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

// lentRecords returns what the present run gets of a step from a run whose yes had another payload, such as a comment. That payload
// can have chosen other values, so a finished step runs again. But it keeps its key, so that a service does not pay twice.
// Only a step that must not repeat keeps its result.
func lentRecords(ofStep []*record) []*record {
	if !slices.ContainsFunc(ofStep, func(r *record) bool { return r.kind == success }) {
		return nil
	}
	if slices.ContainsFunc(ofStep, func(r *record) bool { return r.mustNotRepeat }) {
		return ofStep
	}
	return slices.DeleteFunc(ofStep, func(r *record) bool { return r.kind != begin })
}
