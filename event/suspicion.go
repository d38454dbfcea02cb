package event

import (
	"slices"

	"github.com/runlog/runlog/event/scan"
)

// DefaultMaxTakeovers is how many deaths of hosts can count against a run in a row.
const DefaultMaxTakeovers = 5

// CodeTooManyTakeovers is the code of the RUN_ERROR for a run that crashes its hosts.
const CodeTooManyTakeovers = "too_many_takeovers"

// Suspicion is the evidence that a run crashes its hosts. Progress of the run sets it back to zero.
//
// A death does not say which run has caused it. So each further death gives a host fewer suspects at once, until a
// suspect is alone. Only then does a death count against it.
type Suspicion struct {
	// Deaths is the number of hosts that died with the run. A run with a death is a suspect.
	Deaths int
	// Strikes is the number of those deaths in which no other run was as suspect.
	Strikes int
	// AtOnce is how many suspects the run's host may have, including this one. 0: any number.
	AtOnce int
}

// suspectsDivisor says how quickly suspects are separated: from 1,000 to one in five deaths.
const suspectsDivisor = 4

// AfterDeath returns the suspicion after one more death. company is the number of runs on that host that were as suspect
// as this one, including it, or 0 if it is not known. The first death separates nothing, because most hosts die for
// other reasons. Apply uses this rule, so it must stay stable.
func (s Suspicion) AfterDeath(company int) Suspicion {
	if s.Deaths > 0 && company > 0 {
		s.AtOnce = max(1, company/suspectsDivisor)
	}
	if s.Deaths++; company == 1 {
		s.Strikes++
	}
	return s
}

// AfterEvents returns the dispatch of a run that was taken over, after an append. Progress is a finished step. For an
// agent without steps it is a new event, except those with which a host closes what the last one left open.
func (d Dispatch) AfterEvents(events []Event) Dispatch {
	finished := false
	for i := range events {
		if IsStepRecord(events[i].Raw) {
			d.HasSteps = true
			finished = finished || finishesStep(events[i].Raw)
		}
	}
	if finished || !d.HasSteps && slices.ContainsFunc(events, addsContent) {
		d.Suspicion = Suspicion{}
	}
	return d
}

// finishesStep reports whether a step record has the outcome of a step.
func finishesStep(record []byte) bool { return scan.IsString(recordMember(record, "step")) }

func addsContent(e Event) bool {
	switch e.Header.Type {
	case TypeTextMessageEnd, TypeReasoningMessageEnd, TypeReasoningEnd, TypeToolCallEnd, TypeToolCallResult:
		return false
	}
	return true
}
