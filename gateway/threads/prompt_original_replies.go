package threads

import (
	"context"
	"encoding/json"
	"slices"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/gateway/access"
	"github.com/runlog/runlog/internal/memory"
	"github.com/runlog/runlog/projection"
	"github.com/runlog/runlog/projection/export"
)

// A model's original reply can have more than the transcript shows, such as signed reasoning, and providers want it back in
// the next prompt. Hosts store these replies in step records. This file finds them for a prompt. [export.Answer] is such a reply.
//
// A prompt is made from a branch of the thread: its own run, and the chain of that run's parents. In a long chat, a summary
// replaces the first messages.

const (
	// So many runs are read at once, because each can wait for the archive.
	parallelRuns = 8
	// The limits of one read.
	pageRecords, pageBytes = 1000, memory.SmallBytes / parallelRuns
)

// replySearch finds the replies of a model in the step records of a branch.
type replySearch struct {
	runs   Records
	cache  replyCache
	query  *promptQuery
	wanted map[string]bool // the message ids of the replies that the prompt needs
	bytes  atomic.Int64    // the memory that the request holds so far
}

// forPrompt returns the original replies for the messages of a prompt, the oldest first. Step records are visible only to writers.
// So the caller must be a writer of the prompt's own run, and of all runs that are searched.
func (s *replySearch) forPrompt(ctx context.Context, read *promptRead) ([]export.Answer, error) {
	// ids has, for each message, the ids under which its reply can be stored. A message is "older" if it was written before the
	// summary, and still is in the prompt. Its signed thinking is then invalid, because the signature covers all messages before
	// it, and the summary has replaced some of them.
	ids, older := export.AnswerIDs(read.Messages), make(map[string]bool)
	isOlder := func(ofMessage []string) bool { return len(ofMessage) > 0 && read.older[ofMessage[0]] }
	// Weighed says that the prompt's run began at event.LevelConversations or later. An earlier run keeps the rule of its time:
	// no older message gets its original reply.
	if !read.packing.Weighed {
		ids = slices.DeleteFunc(ids, isOlder)
	}
	// After a summary, runlog inserts a short assistant message of its own. In OpenAI's format, the last reply before the summary
	// is the pattern for the fields of that message. So that reply is wanted, too.
	if read.lastReply != "" && s.query.format == export.FormatOpenAI {
		ids = append(ids, export.AnswerIDsOf(read.lastReply))
	}
	for _, ofMessage := range ids {
		for _, id := range ofMessage {
			s.wanted[id] = true
			if isOlder(ofMessage) {
				older[id] = true
			}
		}
	}
	// The last run of the branch is the one for which the prompt is made. Only the runs before it are searched.
	runs := authorRuns(ids, read.runs[:len(read.runs)-1])
	// A caller that may write to the whole thread needs no further check. Any other must be allowed to write to each of the runs.
	if who := access.Of(ctx); who.Thread(event.MayWrite, s.query.thread) != nil {
		for _, run := range slices.Concat(read.runs[len(read.runs)-1:], runs) {
			if err := who.EarlierRun(ctx, run.RunID); err != nil {
				return nil, err
			}
		}
	}
	s.bytes.Store(int64(read.bytes))
	replies, err := s.inRuns(ctx, runs)
	// Drop the older replies whose signature is no longer valid. The cache can also return replies that only another prompt has
	// wanted. These are dropped only for a Weighed run.
	return slices.DeleteFunc(replies, func(a export.Answer) bool {
		isOnlyCached := read.packing.Weighed && !s.wanted[a.MessageID]
		return isOnlyCached || older[a.MessageID] && a.HasSignedThinking()
	}), err
}

// inRuns returns the replies of runs whose step records the caller may read.
func (s *replySearch) inRuns(ctx context.Context, runs []projection.ThreadRun) ([]export.Answer, error) {
	found := make([][]export.Answer, len(runs))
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

// authorRuns returns the runs that the ids of [export.AnswerIDs] name. In a copy of a thread, the runs have other ids. So if a
// message names an unknown run, it returns all.
func authorRuns(ids [][]string, runs []projection.ThreadRun) []projection.ThreadRun {
	known, named := make(map[event.RunID]bool, len(runs)), make(map[event.RunID]bool, len(runs))
	for _, run := range runs {
		known[run.RunID] = true
	}
	for _, ofMessage := range ids {
		namesRun, isKnown := false, false
		for _, id := range ofMessage {
			if run := export.RunOfAnswer(id); run != "" {
				named[run], namesRun, isKnown = true, true, isKnown || known[run]
			}
		}
		if namesRun && !isKnown {
			return runs
		}
	}
	return slices.DeleteFunc(slices.Clone(runs), func(run projection.ThreadRun) bool { return !named[run.RunID] })
}

// inRun reads the step records of one run, and returns the wanted replies. It also lists the ids of the other replies, so that
// the cache can tell whether its entry fits a later prompt.
func (s *replySearch) inRun(ctx context.Context, run projection.ThreadRun) (all runReplies, _ error) {
	for from := event.Offset(1); from < run.Tail && ctx.Err() == nil; { // skip RUN_STARTED, whose attachments can be large
		page, err := s.runs.StepRecords(ctx, run.RunID, from, pageRecords, pageBytes)
		if err != nil {
			return all, err
		}
		for _, r := range page.Records {
			a, ok := export.ReadAnswer(r.Raw, s.query.format, s.query.model)
			// A record need not repeat the texts of its reply. Emitted is then the number of events directly before the record that
			// have these texts. A record that names more events than there are is ignored.
			if !ok || event.Offset(a.Emitted) > r.Offset {
				continue
			}
			if !s.wanted[a.MessageID] {
				all.skipped = append(all.skipped, a.MessageID)
				if err := s.reserve(ctx, len(a.MessageID)); err != nil {
					return all, err
				}
				continue
			}
			if a.Emitted > 0 {
				events, err := s.events(ctx, run.RunID, r.Offset-event.Offset(a.Emitted), r.Offset)
				if err != nil {
					return all, err
				}
				if a, ok = a.WithTexts(events); !ok {
					continue
				}
			}
			if err := s.reserve(ctx, a.Size()); err != nil {
				return all, err
			}
			all.found, all.bytes = append(all.found, a), all.bytes+a.Size()
		}
		from, run.Tail = page.Next, min(run.Tail, page.Tail)
	}
	return all, ctx.Err()
}

// events returns the events at the offsets [from, to), which one append has written. So it stops early if they exceed the size
// that an append can have.
func (s *replySearch) events(ctx context.Context, run event.RunID, from, to event.Offset) (events []json.RawMessage, _ error) {
	for bytes := 0; from < to && bytes <= event.MaxResultBytes+event.MaxBatchBytes; {
		page, err := s.runs.Records(ctx, run, from, int(min(to-from, pageRecords)), pageBytes)
		if err != nil || len(page.Records) == 0 {
			return nil, err
		}
		for _, r := range page.Records {
			events, bytes, from = append(events, r.Raw), bytes+len(r.Raw), from+1
		}
		if err := memory.Reserve(ctx, memory.Need{Bytes: s.bytes.Load() + int64(bytes), Remote: true}); err != nil {
			return nil, err
		}
	}
	return events, nil
}

// reserve reserves memory for more data. Remote tells the budget that the request may hold it for long, because later records
// can be in the archive.
func (s *replySearch) reserve(ctx context.Context, bytes int) error {
	return memory.Reserve(ctx, memory.Need{Bytes: s.bytes.Add(int64(bytes)), Remote: true})
}
