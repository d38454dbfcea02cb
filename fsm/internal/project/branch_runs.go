package project

import (
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
)

// The branch of a run is the runs that lead to it. For example, a thread has these runs:
//
//	A                  follows nothing
//	B                  follows A, the run before it
//	C with parent A    follows A: the user has regenerated B. The branch of C is A, C
//	D with parent D    follows nothing: the user has edited the first message. Such a run is a root
//
// The functions here take the runs of one thread in order of creation.

// branchTo returns the branch that ends at head, the oldest run first. It is empty if head is not among runs. missing is the
// parent at which the branch stops early.
func branchTo(runs []*state.RunRead, head event.RunID) (branch []*state.RunRead, missing event.RunID) {
	return followBack(inTurnOrder(runs), head, predecessor)
}

// parentChainTo is like [branchTo], but follows only the parents that runs name.
func parentChainTo(runs []*state.RunRead, head event.RunID) (chain []*state.RunRead, missing event.RunID) {
	return followBack(runs, head, func(runs []*state.RunRead, i int) event.RunID { return runs[i].Run.Parent })
}

// followBack goes from head to the previous run, until there is none.
func followBack(runs []*state.RunRead, head event.RunID, previous func([]*state.RunRead, int) event.RunID) (chain []*state.RunRead, missing event.RunID) {
	unvisited := make(map[event.RunID]int, len(runs))
	for i, s := range runs {
		unvisited[s.Run.ID] = i
	}
	for id := head; id != ""; {
		i, found := unvisited[id]
		if !found {
			missing = id // also if the parents form a circle
			break
		}
		delete(unvisited, id)
		chain = append(chain, runs[i])
		id = previous(runs, i)
	}
	slices.Reverse(chain)
	return chain, missing
}

// predecessor returns the run that turns[i] follows on its branch, or "" if the branch begins there. turns are [inTurnOrder]: in
// order of creation, except that a retry comes before the runs that were queued behind its failed run.
func predecessor(turns []*state.RunRead, i int) event.RunID {
	switch r := turns[i].Run; {
	case isRoot(r):
		return ""
	case r.Parent != "":
		return r.Parent
	}
	for _, before := range slices.Backward(turns[:i]) {
		if !isQueued(before.Run) && !isSkipped(before.Run) { // no agent has seen the messages of such runs
			return before.Run.ID
		}
	}
	return ""
}

// deletedOnBranch counts the deleted runs that were created between a run without a parent and the run before it on the branch. It
// would have followed them, unless they were skipped, which is not known any more. followers are these runs without a parent. all
// are the runs of the thread from the position first on.
func deletedOnBranch(all, branch []*state.RunRead, first event.Ordinal) (n uint64, followers []event.RunID) {
	if all[len(all)-1].Run.Ordinal-first < event.Ordinal(len(all)) {
		return 0, nil // the thread has lost no run
	}
	var counted uint64
	for _, s := range branch {
		existing, _ := slices.BinarySearchFunc(all, s, byCreation)
		deletedBefore := uint64(s.Run.Ordinal-first) - uint64(existing)
		if s.Run.Parent == "" && deletedBefore > counted {
			n, followers = n+deletedBefore-counted, append(followers, s.Run.ID)
		}
		counted = max(counted, deletedBefore) // a retry is newer than the runs that follow it
	}
	return n, followers
}

func isRoot(r *stored.Run) bool { return r.Parent == r.ID }

// isQueued reports whether a run waits in its thread's queue. isSkipped reports whether it has ended without leaving that queue.
func isQueued(r *stored.Run) bool  { return r.Dispatch.QueuedOrSkipped() && !r.Ended() }
func isSkipped(r *stored.Run) bool { return r.Dispatch.QueuedOrSkipped() && r.Ended() }

func byCreation(a, b *state.RunRead) int { return slices.Compare(a.Run.SID[:], b.Run.SID[:]) }
