package projection

import (
	"cmp"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/encoding"
)

// ThreadSummary sums up a thread's runs, from the first up to some run: see [ThreadSummary.With]. The zero value has no runs.
// A value never changes.
type ThreadSummary struct {
	event.Summary
	hasUserTitle bool // the title is from a user's message
	sharesCalls  bool
	needsCounts  bool
}

// NeedsTitle reports whether the titles of a later run can still change the thread's title.
func (t ThreadSummary) NeedsTitle() bool { return !t.hasUserTitle }

// MayShareCalls reports whether a call has not succeeded in its own run, so that later runs can continue it.
func (t ThreadSummary) MayShareCalls() bool { return t.sharesCalls }

// NeedsCounts reports whether the counts of calls are wrong until [ThreadSummary.WithCounts] replaces them.
func (t ThreadSummary) NeedsCounts() bool { return t.needsCounts }

// With returns the summary after one more run.
func (t ThreadSummary) With(run *Tally) ThreadSummary {
	if !t.hasUserTitle {
		// A thread keeps the title from its first user message. Until a run has one, the first title of any run stands in.
		t.Title, t.hasUserTitle = cmp.Or(run.threadTitle, t.Title, run.Title), run.threadTitle != ""
	}
	t.ToolCalls += run.ToolCalls
	t.FailedToolCalls += run.FailedToolCalls
	t.InputTokens, t.OutputTokens = AddTokens(t.InputTokens, run.InputTokens), AddTokens(t.OutputTokens, run.OutputTokens)
	t.CachedInputTokens = AddTokens(t.CachedInputTokens, run.CachedInputTokens)
	t.TokensIncomplete = t.TokensIncomplete || run.TokensIncomplete
	t.needsCounts = t.needsCounts || t.sharesCalls && run.ConcernsCalls() || len(run.withdrawn) > 0
	t.sharesCalls = t.sharesCalls || run.AwaitsLaterRuns()
	return t
}

// WithCounts returns the summary with the counts from the [ThreadCalls] of the same runs.
func (t ThreadSummary) WithCounts(counts CallCounts) ThreadSummary {
	counts.SetIn(&t.Summary)
	t.needsCounts = false
	return t
}

// threadSummaryVersion is above those of a run's summary, which was the stored form of earlier versions. Only the node's cache has it.
//
//	version  uint8
//	flags    has a user's title, may share calls, needs counts
//	summary  that of a run
const threadSummaryVersion = 128

// Encode returns the summary in its stored form.
func (t ThreadSummary) Encode() []byte {
	var w encoding.Writer
	w.Byte(threadSummaryVersion)
	w.Flag(t.hasUserTitle)
	w.Flag(t.sharesCalls)
	w.Flag(t.needsCounts)
	w.Raw((&RunSummary{Summary: t.Summary}).Encode())
	return w.B
}

// DecodeThreadSummary reads what [ThreadSummary.Encode] returned. The error is [ErrVersion] or [ErrCorrupt].
func DecodeThreadSummary(data []byte) (ThreadSummary, error) {
	r := encoding.Read(data)
	if r.Byte() != threadSummaryVersion {
		return ThreadSummary{}, ErrVersion
	}
	t := ThreadSummary{hasUserTitle: r.Flag(), sharesCalls: r.Flag(), needsCounts: r.Flag()}
	if r.Err() != nil {
		return ThreadSummary{}, ErrCorrupt
	}
	s, err := DecodeRunSummary(r.Rest())
	if err != nil {
		return ThreadSummary{}, err
	}
	t.Summary = s.Summary
	return t, nil
}
