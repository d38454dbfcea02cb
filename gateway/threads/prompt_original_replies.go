package threads

import (
	"context"
	"slices"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/gateway/access"
	"github.com/runlog/runlog/internal/memory"
	"github.com/runlog/runlog/projection"
	"github.com/runlog/runlog/projection/export"
)

// A model's original reply, a [export.Reply], can have more than the transcript shows, such as signed reasoning. Providers want
// it back in the next prompt, so hosts store it in a step record. For the prompt of run r3, this file finds the replies that the
// earlier runs of its branch, r1 and r2, have stored.
//
// A signature covers all messages before its reply. If a summary has since replaced some of them, the signature is invalid.
//
// The "newer rules" apply if r3 began at [command.LevelConversations] or later. Other runs keep the "older rules".

// So many runs are read at once, because each can wait for the archive.
const parallelRuns = 8

// replySearch finds the replies of a model in the step records of a branch.
type replySearch struct {
	runs   Records
	cache  replyCache
	query  *promptQuery
	wanted map[string]bool // the message ids of the replies that the prompt needs
	bytes  atomic.Int64    // the memory that the request holds so far
}

// forPrompt returns the original replies for the messages of a prompt, the oldest first.
func (s *replySearch) forPrompt(ctx context.Context, read *promptRead) ([]export.Reply, error) {
	ids := s.replyIDs(read)
	beforeSummary := make(map[string]bool)
	for _, ofMessage := range ids {
		for _, id := range ofMessage {
			s.wanted[id] = true
			if isBeforeSummary(read, ofMessage) {
				beforeSummary[id] = true
			}
		}
	}
	earlierRuns, ownRun := read.runs[:len(read.runs)-1], read.runs[len(read.runs)-1]
	runs := authorRuns(ids, earlierRuns)
	if err := s.checkAccess(ctx, ownRun, runs); err != nil {
		return nil, err
	}
	s.bytes.Store(int64(read.bytes))
	replies, err := s.inRuns(ctx, runs)
	return slices.DeleteFunc(replies, func(reply export.Reply) bool {
		hasInvalidSignature := beforeSummary[reply.MessageID] && reply.HasSignedThinking()
		// The cache also returns replies that only another prompt has wanted. The older rules keep them.
		isUnwanted := read.hasNewerRules() && !s.wanted[reply.MessageID]
		return hasInvalidSignature || isUnwanted
	}), err
}

// replyIDs returns, for each message whose original reply is wanted, the ids under which that reply can be stored.
func (s *replySearch) replyIDs(read *promptRead) [][]string {
	ids := export.ReplyIDs(read.Messages)
	// Under the older rules, no message from before the summary gets its original reply, with or without a signature.
	if !read.hasNewerRules() {
		ids = slices.DeleteFunc(ids, func(ofMessage []string) bool { return isBeforeSummary(read, ofMessage) })
	}
	// After a summary, runlog inserts a short assistant message of its own. In OpenAI's format, the last reply before the summary
	// is the pattern for the fields of that message. So that reply is wanted, too.
	if read.lastReply != "" && s.query.format == export.FormatOpenAI {
		ids = append(ids, export.ReplyIDsOf(read.lastReply))
	}
	return ids
}

func isBeforeSummary(read *promptRead, idsOfMessage []string) bool {
	return len(idsOfMessage) > 0 && read.beforeSummary[idsOfMessage[0]]
}

// authorRuns returns those of the runs that can have written the replies. The id of a reply can name its run. But in a copy of a
// thread, the runs have other ids. So if a message names only unknown runs, it returns all.
func authorRuns(ids [][]string, runs []projection.ThreadRun) []projection.ThreadRun {
	known, named := make(map[event.RunID]bool, len(runs)), make(map[event.RunID]bool, len(runs))
	for _, run := range runs {
		known[run.RunID] = true
	}
	for _, ofMessage := range ids {
		namesRun, isKnown := false, false
		for _, id := range ofMessage {
			if run := export.RunOfReply(id); run != "" {
				named[run], namesRun, isKnown = true, true, isKnown || known[run]
			}
		}
		if namesRun && !isKnown {
			return runs
		}
	}
	return slices.DeleteFunc(slices.Clone(runs), func(run projection.ThreadRun) bool { return !named[run.RunID] })
}

// checkAccess rejects a caller that may not see the step records of the runs. It must be a writer of the whole thread, or else of
// the prompt's own run and of each searched run.
func (s *replySearch) checkAccess(ctx context.Context, ownRun projection.ThreadRun, searched []projection.ThreadRun) error {
	who := access.Of(ctx)
	if err := who.Thread(event.MayWrite, s.query.thread); err == nil {
		return nil
	}
	for _, run := range append([]projection.ThreadRun{ownRun}, searched...) {
		if err := who.EarlierRun(ctx, run.RunID); err != nil {
			return err
		}
	}
	return nil
}

// inRuns returns the replies of the runs, from the cache or from their step records.
func (s *replySearch) inRuns(ctx context.Context, runs []projection.ThreadRun) ([]export.Reply, error) {
	found := make([][]export.Reply, len(runs))
	group, searching := errgroup.WithContext(ctx)
	group.SetLimit(parallelRuns)
	for i, run := range runs {
		key := repliesKey{run, s.query.format, s.query.model}
		if cached, ok := s.cache.get(key, s.wanted); ok {
			found[i] = cached.found
			s.bytes.Add(int64(cached.bytes))
			continue
		}
		group.Go(func() error {
			replies, err := s.inRun(searching, run)
			if err == nil {
				found[i] = replies.found
				s.cache.put(key, replies)
			} else if mayBeDeleted(err) {
				return nil // the run was deleted meanwhile, so its messages get no original replies
			}
			return err
		})
	}
	if err := group.Wait(); err != nil {
		return nil, err
	}
	return slices.Concat(found...), memory.Reserve(ctx, memory.Need{Bytes: s.bytes.Load()})
}
