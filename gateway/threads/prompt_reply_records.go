package threads

import (
	"context"
	"encoding/json"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/memory"
	"github.com/runlog/runlog/projection"
	"github.com/runlog/runlog/projection/export"
)

// This file reads a model's original replies from the step records of one run. A prompt needs them, because a transcript lacks
// parts of a reply, such as encrypted reasoning. s.wanted has the message ids of the replies that the prompt needs.
//
// A record need not repeat the texts of its reply. Say a host appends three text events at the offsets 7 to 9, and the record at
// 10. The record then has Emitted = 3, and the texts come from these events.

// The limits of one read.
const pageRecords, pageBytes = 1000, memory.SmallBytes / parallelRuns

// inRun returns the wanted replies of one run. It also lists the ids of the other replies, so that the cache can tell whether its
// entry fits a later prompt.
func (s *replySearch) inRun(ctx context.Context, run projection.ThreadRun) (all runReplies, _ error) {
	for from := event.Offset(1); from < run.Tail && ctx.Err() == nil; { // skip RUN_STARTED, whose attachments can be large
		page, err := s.runs.StepRecords(ctx, run.RunID, from, pageRecords, pageBytes)
		if err != nil {
			return all, err
		}
		for _, r := range page.Records {
			if err := s.addReply(ctx, &all, run.RunID, r.Offset, r.Raw); err != nil {
				return all, err
			}
		}
		from, run.Tail = page.Next, min(run.Tail, page.Tail)
	}
	return all, ctx.Err()
}

// addReply adds the reply in the step record at an offset to all. It ignores a record without a valid reply of the model.
func (s *replySearch) addReply(ctx context.Context, all *runReplies, run event.RunID, at event.Offset, record []byte) error {
	reply, ok := export.ReadReply(record, s.query.format, s.query.model)
	if !ok || event.Offset(reply.Emitted) > at {
		return nil
	}
	if !s.wanted[reply.MessageID] {
		all.skipped = append(all.skipped, reply.MessageID)
		return s.reserve(ctx, len(reply.MessageID))
	}
	if reply.Emitted > 0 {
		events, err := s.events(ctx, run, at-event.Offset(reply.Emitted), at)
		if err != nil {
			return err
		}
		if reply, ok = reply.WithTexts(events); !ok {
			return nil
		}
	}
	if err := s.reserve(ctx, reply.Size()); err != nil {
		return err
	}
	all.found, all.bytes = append(all.found, reply), all.bytes+reply.Size()
	return nil
}

// events returns the events at the offsets [from, to). A valid record names only events of its own append, so the function stops
// reading at the size that an append can have.
func (s *replySearch) events(ctx context.Context, run event.RunID, from, to event.Offset) (events []json.RawMessage, _ error) {
	for bytes := 0; from < to && bytes <= event.MaxResultBytes+event.MaxBatchBytes; {
		page, err := s.runs.Records(ctx, run, from, int(min(to-from, pageRecords)), pageBytes)
		if err != nil || len(page.Records) == 0 {
			return nil, err
		}
		for _, r := range page.Records {
			events = append(events, r.Raw)
			bytes += len(r.Raw)
			from++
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
