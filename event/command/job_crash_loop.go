package command

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
)

// A run can crash each host that takes it over, for example by using up its memory. This file detects such crash loops, so
// that the cluster can end the guilty run, and spare the other runs that were on the same hosts.

// DefaultMaxTakeovers is how many deaths of hosts can count against a run in a row, unless a claim sets its own maxTakeovers.
const DefaultMaxTakeovers = 5

// Suspicion is the evidence that a run crashes its hosts. Progress of the run clears it, except for its [Streak].
//
// A death does not say which run has caused it. So each further death gives a host fewer suspects at once, until a
// suspect is alone. Only then does a death count against it. The "company" of a death is the number of runs on the dead host
// that were as suspect as this run, including it. A company of 0 means that the number is not known.
type Suspicion struct {
	// Deaths is the number of hosts that died with the run. A run with a death is a suspect.
	Deaths int
	// Strikes is the number of those deaths that count against this run, because its host had no other equally likely cause.
	Strikes int
	// AtOnce is how many suspects the run's host may have, including this one. 0: any number.
	AtOnce int

	// The fields below are used only from the cluster's feature level [LevelEndings] on.

	// LateDeaths counts the deaths with an unknown company. The leader lets a host run a suspect for a while before it gives that
	// host further suspects. Most such deaths came after that wait, so each of them doubles the wait.
	LateDeaths int
	// Owed is how many finished steps do not yet count as progress. With 2, for example, the third step clears the suspicion.
	Owed   int
	Streak Streak
}

// Streak counts the deaths of a run's hosts that were less than an hour apart, with or without progress between them. It finds
// a loop that finishes some steps on each host, and then crashes it.
type Streak struct {
	Deaths int
	Last   event.Time // of the takeover after the last death
}

const (
	streakGapMs = 60 * 60 * 1000
	// A streak of up to streakGrace × maxTakeovers deaths counts as bad luck, and does not raise Owed.
	streakGrace = 8
	// owedAfterInterruption is Owed after a death in a step that must not repeat. An agent that learns of the interruption often
	// calls its model and then the step again. Those steps must not count as progress.
	owedAfterInterruption = 3
	// maxDoublings keeps doubled numbers from overflowing.
	maxDoublings = 30
)

// suspectsDivisor says how quickly suspects are separated. After a death, a host may have a quarter as many as the dead one had.
// So 1,000 suspects on one host are alone after five further deaths.
const suspectsDivisor = 4

// AfterDeath returns the suspicion after one more death. With a company of 1, no other run is as likely the cause, so the death
// is a strike. The first death does not limit AtOnce, because most hosts die for other reasons. Apply uses this rule, so it must
// stay stable.
func (s Suspicion) AfterDeath(company int) Suspicion {
	if s.Deaths > 0 && company > 0 {
		s.AtOnce = max(1, company/suspectsDivisor)
	}
	if s.Deaths++; company == 1 {
		s.Strikes++
	}
	return s
}

// AfterTakeover updates LateDeaths, Streak and Owed for the same death. From [LevelEndings] on, Apply calls it directly after
// [Suspicion.AfterDeath], so this rule must stay stable. In a long streak, each death doubles the progress that clears the
// suspicion. So no loop can keep up with it.
func (s Suspicion) AfterTakeover(company, maxTakeovers int, now event.Time) Suspicion {
	if company == 0 {
		s.LateDeaths = min(s.LateDeaths+1, maxDoublings)
	}
	if s.Streak.over(now) {
		s.Streak.Deaths = 0
	}
	s.Streak = Streak{s.Streak.Deaths + 1, now}
	// Owed is 0 while the streak counts as bad luck. With each further death it becomes 1, 3, 7, and so on.
	s.Owed = 1<<min(max(0, s.Streak.Deaths-streakGrace*max(1, maxTakeovers)), maxDoublings) - 1
	return s
}

func (s Streak) over(now event.Time) bool { return now-s.Last >= streakGapMs }

// AfterProgress updates the suspicion of a run that was taken over, after an append. The [Suspicion] is a part of the run's
// [Dispatch]. Progress is a finished step. For an agent without steps it is a new event, except those with which a host closes
// what the last one left open.
func (d Dispatch) AfterProgress(events []event.Event, now event.Time) Dispatch {
	finished, interrupted := d.countProgress(events)
	if interrupted > 0 && d.Deaths > 0 {
		d.Owed = max(d.Owed, owedAfterInterruption)
	}
	// The suspicion ends with one more finished step than was owed, or with any finished step an hour after the last death.
	if d.Owed -= finished; d.Owed < 0 || finished > 0 && d.Streak.over(now) {
		d.Suspicion = Suspicion{Streak: d.Streak}
	}
	return d
}

// AfterEvents is [Dispatch.AfterProgress] before [LevelEndings]. One step is always enough, even an interrupted one.
func (d Dispatch) AfterEvents(events []event.Event) Dispatch {
	if finished, interrupted := d.countProgress(events); finished+interrupted > 0 {
		d.Suspicion = Suspicion{}
	}
	return d
}

// countProgress counts the outcomes of steps. For an agent without steps, new events count as finished. It also sets HasSteps.
func (d *Dispatch) countProgress(events []event.Event) (finished, interrupted int) {
	added := 0
	for _, e := range events {
		if !event.IsStepRecord(e.Raw) {
			if addsContent(e) {
				added++
			}
			continue
		}
		switch d.HasSteps = true; {
		// Only the record of an outcome has the field step. Other records, such as a step's begin, are no progress.
		case !scan.IsString(event.StepRecordField(e.Raw, "step")):
		case string(event.StepRecordField(e.Raw, "interrupted")) == "true":
			interrupted++
		default:
			finished++
		}
	}
	if !d.HasSteps {
		return added, 0
	}
	return finished, interrupted
}

func addsContent(e event.Event) bool {
	switch e.Header.Type {
	case event.TypeTextMessageEnd, event.TypeReasoningMessageEnd, event.TypeReasoningEnd, event.TypeToolCallEnd, event.TypeToolCallResult:
		return false
	}
	return true
}
