package project

import (
	"context"
	"errors"
	"slices"

	"github.com/tidwall/gjson"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/internal/read"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
)

// A thread can hold several independent jobs. A run that resumes an interrupt must then follow the last run of its own job, not
// the last run of the thread. This file finds that run.
//
// A run that was created with newBranch is a root: it follows no other run, and is stored as its own parent. A job is a root
// with all runs that follow it. A chat can have roots, too: an edit or a regeneration that replaces its first message is one. But
// the first run of a thread has nothing to replace. So if that run is a root, the thread is taken for one with independent jobs.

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
	// Unheard means queued or skipped, and newestOfJob returns no skipped run. A queued run without a parent may not belong to
	// this job: which run it follows is decided only when it leaves the queue.
	if end == nil || end.Dispatch.Unheard() && end.Parent == "" {
		return "", nil
	}
	// The job can have branches of its own. Its newest run must be on the same branch as the interrupted run.
	// With true, the chain also includes the runs that follow another one without naming it as their parent.
	branch, _ := chainTo(runs, end.ID, true)
	if !slices.ContainsFunc(branch, func(s *state.RunRead) bool { return s.Run.ID == interrupted }) {
		return "", nil
	}
	if replaced, err := mayBeReplaced(ctx, roots[job], roots[job+1:]); replaced || err != nil {
		return "", err
	}
	return end.ID, nil
}

func isRoot(r *stored.Run) bool { return r.Parent == r.ID }

// beginsWithRoot reports whether the thread begins with a root. It looks at the oldest run that names no other run as its parent.
// For a chat, it reads only one run.
func beginsWithRoot(ctx context.Context, s *state.State, thread event.ThreadID) (found bool, err error) {
	err = read.EachRun(ctx, s, event.RunQuery{ThreadID: thread, Ascending: true}, func(r *stored.Run) bool {
		// EachRun can also pass runs that do not match the query.
		if r.Thread != thread {
			return true
		}
		found = isRoot(r)
		// true continues the search. That is needed if the run names another run as its parent: the parent is then purged.
		return !found && r.Parent != ""
	})
	return found, err
}

// rootsOf returns the root of each run that has one.
func rootsOf(runs []*state.RunRead) map[event.RunID]event.RunID {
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
		// Unheard: the run is queued, or has never left the queue.
		if isSkipped := s.Run.Dispatch.Unheard() && s.Run.Ended(); rootOf[s.Run.ID] == root && !isSkipped {
			return s.Run
		}
	}
	return nil
}

// mayBeReplaced reports whether a later root can have replaced a job, as an edit or a regeneration does. It can if it does not
// declare itself independent ([event.IndependentKey]), or if it has the same user message as the job's root.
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
		if !other.isIndependent || job.messageID != "" && other.messageID == job.messageID {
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
	start.isIndependent = gjson.GetBytes(record.Raw, "metadata."+gjson.Escape(event.IndependentKey)).Type == gjson.True
	// The path selects the ids of all user messages of the input. The last one wins.
	for _, id := range gjson.GetBytes(record.Raw, `input.messages.#(role=="user")#.id`).Array() {
		start.messageID = id.String()
	}
	return start, nil
}
