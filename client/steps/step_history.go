package steps

import (
	"time"

	"github.com/runlog/runlog/event"
)

// This file folds step records into the state of each step. For example, a step fails once, and its host dies in the second attempt:
//
//	{"begin":"model#1"}                         begins is 1
//	{"retry":"model#1","until":T,"error":"…"}   failures is 1, and the step is betweenAttempts until T
//	{"begin":"model#1"}                         begins is 2. No record ends this attempt, so it is "cut off"
//
// An outcome, such as {"step":"model#1","value":42}, would have ended the step.

// stepHistory is what earlier hosts and earlier attempts have stored about one step.
type stepHistory struct {
	outcome   *record // nil if the step has not finished. The record of a tool also has its Value
	cancelled bool    // the agent has cancelled the step, which is a wait

	begins          int  // the number of start records
	betweenAttempts bool // no attempt is open: the last one has failed, and another one follows
	// cutOffEarlier outlasts the reset with which the step around this one tries again: an attempt was cut off before that reset,
	// and none has begun since.
	cutOffEarlier bool

	// journal_reading.go sets failuresBeforeRetry when it has read the records that a retry inherits.
	failures            int     // the number of retry records
	failuresBeforeRetry int     // those failures that were before a retry of the run. They use up no attempts
	lastError           *record // the error of the last retry record

	until event.Time  // the end of its wait, or the time of its next attempt
	stamp *clockStamp // converts until to the clock of another host

	firstOffset  event.Offset  // of the step's first record
	reachedAfter time.Duration // the longest time that a host has needed in the step's scope until it called the step
}

// add applies one record of the step.
func (p *stepHistory) add(r *record) {
	switch {
	case r.Step != "": // the outcome
		p.outcome = r
	case r.Begin != "":
		p.begins++
		p.betweenAttempts, p.cutOffEarlier = false, false
		p.until, p.stamp = r.Until, r.Clock
	case r.Retry != "":
		p.failures++
		p.betweenAttempts = true
		p.until, p.stamp = r.Until, r.Clock
		p.lastError = &record{Error: r.Error, Cause: r.Cause, Code: r.Code, RunID: r.RunID, By: r.By}
	default: // r.Cancelled
		p.cancelled = true
	}
}

func (p stepHistory) called() bool { return p.begins > 0 || p.outcome != nil }

// cutOff reports whether a step without an outcome has an attempt, or a wait, that has begun and not ended.
func (p stepHistory) cutOff() bool { return p.begins > 0 && !p.betweenAttempts }

// counted returns the failures that count against [Retry.Attempts].
func (p stepHistory) counted() int { return p.failures - p.failuresBeforeRetry }

// following returns p, a step's history in this run, as the continuation of its history in an earlier run. For example, a run
// begins an approved tool and fails, and the next run resumes the same approval. Until the new run begins an attempt of its own,
// the step is in the state in which the earlier run has left it.
func (p stepHistory) following(before stepHistory) stepHistory {
	if p.begins == 0 {
		p.betweenAttempts, p.cutOffEarlier, p.lastError = before.betweenAttempts, before.cutOffEarlier, before.lastError
		p.until, p.stamp = before.until, before.stamp
	}
	p.begins, p.failures = p.begins+before.begins, p.failures+before.failures
	return p
}
