package access

import (
	"context"
	"slices"
	"strings"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
)

// This file applies a caller's grants to queues: which runs its claims can get, and how it may queue new runs.
//
// A grant allows some verbs on a run, a thread, or all ids with a prefix. A [permission] is the set of grants of one access key
// or ticket. A caller can have several permissions, and each of them must allow a request.

// Reach returns the runs that a claim of the caller can get: those that it may write, in threads that it may write. prefix
// is the claim's own filter for the ids of threads. Each element of the result describes a set of runs by two prefixes:
// one of the threads' ids, and one of the runs' ids. If there is none, the error says so, because such a host would wait
// for ever.
func (c *Caller) Reach(prefix string) ([]event.Reach, error) {
	var reach []event.Reach
	granted, _ := c.Prefixes(event.MayWrite) // having no prefix is no error yet, because grants for threads follow
	// A grant for a prefix must cover both the run and its thread. The claim's filter narrows only the threads.
	for _, g := range granted {
		for _, threads := range intersectPrefixes([]string{g}, []string{prefix}) {
			reach = appendNew(reach, event.Reach{Threads: threads, Runs: g})
		}
	}
	// A grant for one thread adds that thread.
	for _, thread := range c.grantedThreads() {
		if strings.HasPrefix(string(thread), prefix) {
			for _, runs := range runsIn(c.permissions, thread) {
				reach = appendNew(reach, event.Reach{Threads: string(thread), OneThread: true, Runs: runs})
			}
		}
	}
	if len(reach) == 0 {
		return nil, lacksPrefix(event.MayWrite, prefix)
	}
	return reach, nil
}

func appendNew(list []event.Reach, r event.Reach) []event.Reach {
	if slices.Contains(list, r) {
		return list
	}
	return append(list, r)
}

// grantedThreads returns the threads that a grant names, and that the caller may write.
func (c *Caller) grantedThreads() (threads []event.ThreadID) {
	if c == nil {
		return nil
	}
	for _, g := range slices.Concat(c.permissions...) {
		if g.Thread != "" && c.Thread(event.MayWrite, g.Thread) == nil {
			threads = append(threads, g.Thread)
		}
	}
	return threads
}

// runsIn returns the id prefixes of those runs of a thread that all permissions allow to write. A permission that names
// the thread allows all its runs. Any other permission allows only the runs with its prefixes.
func runsIn(permissions []permission, thread event.ThreadID) []string {
	prefixes := []string{""}
	for _, p := range permissions {
		if !p.inThread(event.MayWrite, thread) {
			prefixes = intersectPrefixes(prefixes, p.prefixes(event.MayWrite))
		}
	}
	return prefixes
}

// Writable returns those of the runs that the caller may write.
func (c *Caller) Writable(ctx context.Context, runs []command.LeaseView) (list []command.LeaseView, err error) {
	for _, v := range runs {
		switch err := c.Run(ctx, event.MayWrite, v.Run); {
		case err == nil:
			list = append(list, v)
		// A run that is forbidden or missing (Hidden) is only left out. Any other error ends the request.
		case !Hidden(err):
			return nil, err
		}
	}
	return list, nil
}

// claimRuns checks the runs that the leader has picked within the caller's reach.
func (c *Caller) claimRuns(ctx context.Context, cmd *command.ClaimRuns) error {
	for _, p := range cmd.Picks {
		if err := c.Acquire(ctx, p.Run); err != nil {
			return err
		}
	}
	return nil
}

// checkQueueing checks that the caller may choose the concurrency limit and the priority of a new run. Both affect the
// whole tenant, so a frontend must not use them to take the slots of others. Choosing them needs create on the whole
// tenant, or write on the thread.
//
// The permissions are in the order ticket, key, creator of the key. If a grant of the ticket has fixed the limit, the
// frontend has not chosen it, so only the key and its creator must allow it. c.fixed.limitFrom is the index of the first
// permission that must allow the limit: 1 in that case, and 0 if the request has chosen it. priorityFrom is the same for the
// priority.
func checkQueueing(c *Caller, cmd *command.CreateRun) error {
	for i, p := range c.permissions {
		choosesLimit := cmd.Limit.Key != "" && i >= c.fixed.limitFrom
		choosesPriority := cmd.Priority != "" && i >= c.fixed.priorityFrom
		// p.id asks whether a grant for a prefix covers an id, here the name of the whole tenant.
		if (choosesLimit || choosesPriority) && !p.id(event.MayCreate, event.Tenant(cmd.Thread)) && !p.thread(event.MayWrite, cmd.Thread) {
			return lacksThread(event.MayWrite, cmd.Thread)
		}
	}
	return nil
}
