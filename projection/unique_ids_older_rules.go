package projection

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
)

// The name of a model step is a hash of its prompt. So the hosts of a run must get the same transcript after an upgrade, and each
// correction of the rules leaves a kind of transcript that has the rules before it.

// olderRules says which corrections a transcript lacks. Each field is also set if one above it is.
type olderRules struct {
	level15 bool // see [KindLevel15Transcript]
	level17 bool // see [KindLevel17Transcript]
	level18 bool // see [KindLevel18Transcript]
}

func olderRulesOf(kind Kind) (rules olderRules) {
	rules.level15 = kind == KindLevel15Transcript
	rules.level17 = kind == KindLevel17Transcript || rules.level15
	rules.level18 = kind == KindLevel18Transcript || rules.level17
	return rules
}

// KindOfIDs returns the kind of transcript that has the ids for the hosts of a run. began is when the run's first attempt began.
func KindOfIDs(roster *command.Roster, began event.Time) Kind {
	switch {
	case !roster.HadOutcomes(began):
		return KindLevel17Transcript
	case !roster.HadSafeDefaults(began):
		return KindLevel18Transcript
	}
	return KindTranscript
}

// EqualsOlder reports whether a [KindTranscript] is known to equal the transcript of another kind for the same events. Then a
// reader need not compute that one.
func EqualsOlder(transcript Fold, kind Kind) bool {
	ids := &transcript.(*transcriptFold).ids
	switch kind {
	case KindTranscript:
		return true
	case KindLevel18Transcript, KindLevel17Transcript:
		// The other rules of later levels apply only if an id was renamed.
		return len(ids.reused) == 0 && !ids.differsFromLevel17 && !ids.hadDuplicateCall
	}
	return false
}

// recordLevel18Owner records the message that [uniqueIDs.owner] has made for a call, for [KindLevel18Transcript]. It counts as a
// use of the call's unique id. It counts as a use of the producer's id only if another message has that id.
func recordLevel18Owner(n *uniqueIDs, id, uniqueCallID, uniqueID string) {
	n.recordUse(messageIDs, uniqueCallID, uniqueID)
	if uniqueCallID != id && n.isUsed(messageIDs, id) && !n.level15 {
		n.recordUse(messageIDs, id, uniqueID)
	}
}
