package continuation

import "slices"

// A program gives a step a timeout by racing it against a sleep. The records do not say so, and this file guesses it.
//
// For example, a function calls "search" and a sleep. The sleep ends while "search" is open, and the function calls "fallback". So
// "search" has probably timed out, and the function no longer waits for it.

// seemsTimedOut reports whether a sleep has ended while the step was open, and the function has then called another step.
func (p *scopeProgress) seemsTimedOut(step *stepCall) bool {
	if !step.isRequired || step.isWait { // it has never begun, is optional, or is a sleep itself
		return false
	}
	// Each rule came with a level, and applies only to the retries whose note has the flag of that level.
	return p.note.ByCause && p.outlastsOwnSleep(step) || p.note.ByCancel && p.outlastsAnySleep(step)
}

// outlastsOwnSleep checks the first sleep to end among those that began together with the step.
func (p *scopeProgress) outlastsOwnSleep(step *stepCall) bool {
	end, ok := p.sleeps.firstOfBatch[step.batch()]
	return ok && p.lastCall.after(end) && step.isOpenAt(end)
}

// outlastsAnySleep also covers a sleep that began before or after the step, such as one timeout around several steps. It checks
// the first sleep that has ended after the step's call, with another call directly after it.
func (p *scopeProgress) outlastsAnySleep(step *stepCall) bool {
	ends := p.sleeps.followedByCall
	next, _ := slices.BinarySearch(ends, step.called.position)
	return next < len(ends) && step.isOpenAt(moment{position: ends[next]})
}

// batch is equal for the steps that a function has begun together: it is the number of outcomes that the function had got by then.
func (c *stepCall) batch() int { return c.called.results }

// sleepEnds says when the sleeps of one function have run out.
type sleepEnds struct {
	firstOfBatch   map[int]moment // the earliest end, by [stepCall.batch]
	followedByCall []int          // the ends with a call directly after them, as sorted positions among all records
}

func sleepEndsOf(s *scope, followedByCall map[*stepCall]bool) sleepEnds {
	ends := sleepEnds{firstOfBatch: map[int]moment{}}
	for _, step := range s.calls {
		if !step.isElapsedWait() {
			continue
		}
		if first, ok := ends.firstOfBatch[step.batch()]; !ok || step.ended.position < first.position {
			ends.firstOfBatch[step.batch()] = step.ended
		}
	}
	for _, step := range s.outcomes {
		if step.isElapsedWait() && followedByCall[step] {
			ends.followedByCall = append(ends.followedByCall, step.ended.position)
		}
	}
	slices.Sort(ends.followedByCall)
	return ends
}
