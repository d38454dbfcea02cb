package raftlog

import (
	"sync/atomic"
	"time"
)

// commitDelay delays the leader's next group commit until the writers of the last group have sent their next commands.
//
// A busy writer sends its next command as soon as it has a result. But the next group leaves at that very moment, without
// this command. So the writers form two halves that take turns, and each command waits for two commits. If the writers come
// back in less time than a commit takes, it is faster to wait for them. If they do not, the leader stops waiting, and tries
// again much later. With the delay, four writers make 1.5 times as many appends.
type commitDelay struct {
	expected atomic.Pointer[expectation] // nil: the next group does not wait

	// Only wait uses these. They turn the delay off for a while if the writers are often late.
	credit int // grows with each wait that succeeds
	pause  int // this many groups do not wait
}

// expectation says when the writers of a group are back.
type expectation struct {
	count uint64    // the queue's count when all of them have sent a command
	until time.Time // the limit of the wait
}

const (
	// maxCommitDelay limits a wait, also after a very slow commit.
	maxCommitDelay = 5 * time.Millisecond
	// A successful wait adds 1 to the credit. A wait that reaches its time limit subtracts missCost.
	// If the credit falls below 0, the next undelayedGroups groups do not wait.
	missCost        = 4
	maxCredit       = 8 * missCost
	undelayedGroups = 128
)

// expect is called before a group gets its results. The group has this many commands, and its commit took this long.
func (d *commitDelay) expect(q *queue, commands int, took time.Duration) {
	// For example, 100 commands were ever queued, and the group has 8. Its writers are back when the count reaches 108.
	d.expected.Store(&expectation{q.count() + uint64(commands), time.Now().Add(min(took, maxCommitDelay))})
}

// wait returns when the next group should leave.
func (d *commitDelay) wait(q *queue) {
	e := d.expected.Swap(nil)
	if e == nil {
		return
	}
	if d.pause > 0 {
		d.pause--
		return
	}
	left := time.Until(e.until)
	if left <= 0 {
		return
	}
	back := q.reaches(e.count)
	if back == nil {
		// The writers are back already, or a group is full.
		return
	}
	late := time.NewTimer(left)
	defer late.Stop()
	select {
	case <-back:
	case <-late.C:
	}
	if time.Now().Before(e.until) { // a timer can be a millisecond late, so the clock decides
		d.credit = min(d.credit+1, maxCredit)
		return
	}
	d.credit -= missCost
	if d.credit < 0 {
		d.credit, d.pause = 0, undelayedGroups
	}
}
