package project

import (
	"context"
	"errors"
	"slices"

	"github.com/tidwall/gjson"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/interrupts"
	"github.com/runlog/runlog/fsm/internal/read"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
)

// A thread can hold several independent jobs. Each begins with a root, which is a run that was created with newBranch and follows no
// other run. For example:
//
//	job 1:  A1 (root), A2 (ends with an interrupt), A3
//	job 2:  B1 (root), B2
//
// The run that resumes A2's interrupt must follow A3, although B2 is the last run of the thread. This file finds A3.

// EndOfJob returns the newest run of the job to which the interrupted run belongs. It returns "" unless the thread has
// several jobs. It also does so if a later run can have replaced the interrupted run.
func (rd *ProjectionReader) EndOfJob(ctx context.Context, thread event.ThreadID, interrupted event.RunID) (event.RunID, error) {
	for tries := 0; ; tries++ {
		end, err := rd.endOfJobOnce(ctx, thread, interrupted)
		if !errors.Is(err, state.ErrThreadChanged) || tries == state.MaxThreadTries {
			return end, rd.state.StopIfDamaged(err)
		}
	}
}

func (rd *ProjectionReader) endOfJobOnce(ctx context.Context, thread event.ThreadID, interrupted event.RunID) (event.RunID, error) {
	if hasJobs, err := beginsWithRoot(ctx, rd.state, thread); !hasJobs || err != nil {
		return "", err
	}
	runs, err := rd.readThread(ctx, thread)
	if err != nil {
		return "", err
	}
	defer closeAll(runs)
	roots := slices.DeleteFunc(slices.Clone(runs), func(s *state.RunRead) bool { return !isRoot(s.Run) })
	rootOf := rootsOf(runs)
	job := slices.IndexFunc(roots, func(s *state.RunRead) bool { return s.Run.ID == rootOf[interrupted] })
	// The interrupted run belongs to no job, or the thread has only one.
	if job < 0 || len(roots) == 1 {
		return "", nil
	}
	end := newestOfJob(runs, rootOf, rootOf[interrupted])
	// A queued run without a parent may not belong to this job: which run it follows is decided only when it leaves the queue.
	if end == nil || isQueued(end) && end.Parent == "" {
		return "", nil
	}
	// The job can have branches of its own. Its newest run must be on the same branch as the interrupted run.
	branch, _ := branchTo(runs, end.ID)
	if !slices.ContainsFunc(branch, func(s *state.RunRead) bool { return s.Run.ID == interrupted }) {
		return "", nil
	}
	if replaced, err := mayBeReplaced(ctx, roots[job], roots[job+1:]); replaced || err != nil {
		return "", err
	}
	return end.ID, nil
}

// beginsWithRoot reports whether a thread is one with jobs. A chat can have roots, too: an edit or a regeneration that replaces its
// first message is one. But the first run of a chat has nothing to replace, and so is no root. For a chat, only one run is read.
func beginsWithRoot(ctx context.Context, s *state.State, thread event.ThreadID) (found bool, err error) {
	err = read.EachRun(ctx, s, event.RunQuery{ThreadID: thread, Ascending: true}, func(r *stored.Run) (goOn bool) {
		if r.Thread != thread { // EachRun can also yield runs that do not match the query
			return true
		}
		found = isRoot(r)
		followsPurgedRun := !found && r.Parent != "" // then it does not show how the thread began
		return followsPurgedRun
	})
	return found, err
}

// rootsOf returns the root of each run that has one.
func rootsOf(runs []*state.RunRead) map[event.RunID]event.RunID {
	// In turn order, a retry goes before the runs that were queued behind its failed run.
	runs = inTurnOrder(runs)
	rootOf := make(map[event.RunID]event.RunID, len(runs))
	for i, s := range runs {
		if isRoot(s.Run) {
			rootOf[s.Run.ID] = s.Run.ID
		} else if root, found := rootOf[predecessor(runs, i)]; found {
			rootOf[s.Run.ID] = root
		}
	}
	return rootOf
}

// newestOfJob returns the last run of a job that was not skipped, or nil. A skipped run has ended without leaving the queue.
func newestOfJob(runs []*state.RunRead, rootOf map[event.RunID]event.RunID, root event.RunID) *stored.Run {
	for _, s := range slices.Backward(inTurnOrder(runs)) {
		if rootOf[s.Run.ID] == root && !isSkipped(s.Run) {
			return s.Run
		}
	}
	return nil
}

// mayBeReplaced reports whether a later root can have replaced a job, as an edit or a regeneration does. It can if it does not
// declare itself independent ([interrupts.IndependentKey]), or if it has the same user message as the job's root.
func mayBeReplaced(ctx context.Context, root *state.RunRead, later []*state.RunRead) (bool, error) {
	if len(later) == 0 {
		return false, nil
	}
	job, err := readStart(ctx, root)
	if err != nil {
		return false, err
	}
	for _, s := range later {
		other, err := readStart(ctx, s)
		if err != nil {
			return false, err
		}
		hasSameMessage := job.messageID != "" && other.messageID == job.messageID
		if !other.isIndependent || hasSameMessage {
			return true, nil
		}
	}
	return false, nil
}

// rootStart is what the RUN_STARTED of a root says about its job.
type rootStart struct {
	isIndependent bool
	messageID     string // of the last user message
}

func readStart(ctx context.Context, s *state.RunRead) (start rootStart, err error) {
	if s.Run.Tail == 0 {
		return start, nil
	}
	record, err := s.Record(ctx, 0)
	if err != nil {
		return start, err
	}
	start.isIndependent = interrupts.IsIndependent(record.Raw)
	// The path selects the ids of all user messages of the input. The last one wins.
	for _, id := range gjson.GetBytes(record.Raw, `input.messages.#(role=="user")#.id`).Array() {
		start.messageID = id.String()
	}
	return start, nil
}
