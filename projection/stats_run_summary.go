package projection

import (
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/encoding"
)

// RunSummary is what lists show of a run alone: its title and its sums. It also has what its thread needs if the node has nothing
// else of the run, such as the results that this run has for calls of earlier runs (Late).
type RunSummary struct {
	event.Summary
	Late []LateResult
	// Started has the calls that the run has streamed, with 0 for one without an id. If a call of an earlier run waits with the same key
	// and tool, both are one call. Versions up to 14010ce7 cannot decode a summary with this field.
	Started      []CallKey
	startedTools []toolKey // of those calls
	threadTitle  string    // the title that the run's first user message gives to a thread
	waiting      []waitingCall
}

// waitingCall is a call without a result.
type waitingCall struct {
	call CallKey
	tool toolKey
}

// toolKey is the hash of a tool's name, or 0 if that is not known. It is persisted.
type toolKey uint64

func toolKeyOf(name string) toolKey {
	if name == "" {
		return 0
	}
	return toolKey(xxhash.Sum64String(name))
}

// startedTool returns the tool of an element of Started.
func (s *RunSummary) startedTool(i int) toolKey {
	if i < len(s.startedTools) {
		return s.startedTools[i]
	}
	return 0
}

// CallKey is the hash of a tool call's id. If an id is used again, [uniqueIDs] adds a suffix to it, which the hash leaves out.
// A call and its result in a later run then have the same key, with or without the suffix. It is persisted.
type CallKey uint64

func callKey(id string) CallKey { return CallKey(hashID(callIDs, withoutSuffix(id))) }

// LateResult is the result of a call of an earlier run. A run has such results after a user's approval, and if the
// client runs the tool.
type LateResult struct {
	Call                CallKey
	Failed, Interrupted bool
	// TookMs is how long the step of the tool ran, if Timed is set. The wait for the user is no part of it. An encoded
	// summary has neither Timed nor TookMs.
	Timed  bool
	TookMs int64
	// Streamed says that the result was an event. Any other is from a list, which may only repeat the history. An encoded summary
	// lacks this field, too.
	Streamed bool

	kind resultKind // not in an encoded summary
}

// An encoded summary stays on a node when only the archive has the run's events.
//
//	version       uint8    1, or 2 with cached tokens, 3 with started calls, 4 with their tools, or 5: as 4, and tokens are missing
//	title         text
//	thread title  flag: the same as the title; otherwise text
//	tool calls, failed tool calls, input tokens, output tokens: uvarint each
//	waiting       count uvarint, then uint64 each
//	late results  count uvarint, then for each: uint64, failed flag, interrupted flag
//	cached input tokens: uvarint, from version 2 on
//	started       like waiting, from version 3 on
//	tools         from version 4 on: uint64 for each waiting call, and then for each started one
const (
	summaryVersion        = 1
	summaryVersionCached  = 2 // only clusters of command.LevelRetries have it
	summaryVersionStarted = 3 // only the search index of earlier versions has it
	summaryVersionTools   = 4 // only the search index has it
	summaryVersionGaps    = 5 // the pointers of archived runs have it from command.LevelSafeDefaults on
)

// maxLinkedCalls limits each list of calls in an encoded summary. The calls nearest to the other run are kept. A summary without
// started calls is then smaller than 2 KiB.
const maxLinkedCalls = 48

func newestCalls[T any](list []T) []T { return list[max(0, len(list)-maxLinkedCalls):] }

func oldestCalls(list []CallKey) []CallKey { return list[:min(len(list), maxLinkedCalls)] }

func writeCallKeys(w *encoding.Writer, calls []CallKey) {
	w.Uvarint(uint64(len(calls)))
	for _, call := range calls {
		w.Uint64(uint64(call))
	}
}

func appendCallKeys(calls []CallKey, r *encoding.Reader) []CallKey {
	for range r.Count(8) { // the argument is the least size of an element
		calls = append(calls, CallKey(r.Uint64()))
	}
	return calls
}

// version returns the oldest version that can store the summary.
func (s *RunSummary) version() byte {
	switch {
	case s.TokensIncomplete:
		return summaryVersionGaps
	case len(s.Started) > 0:
		return summaryVersionTools
	case s.CachedInputTokens > 0:
		return summaryVersionCached
	}
	return summaryVersion
}

// Encode returns the summary in its stored form.
func (s *RunSummary) Encode() []byte { return s.encode(s.version()) }

func (s *RunSummary) encode(version byte) []byte {
	var w encoding.Writer
	w.Byte(version)
	w.Text(s.Title)
	w.Flag(s.threadTitle == s.Title)
	if s.threadTitle != s.Title {
		w.Text(s.threadTitle)
	}
	for _, n := range []uint64{s.ToolCalls, s.FailedToolCalls, s.InputTokens, s.OutputTokens} {
		w.Uvarint(n)
	}
	writeList(&w, newestCalls(s.waiting), func(c waitingCall) { w.Uint64(uint64(c.call)) })
	w.Uvarint(uint64(len(newestCalls(s.Late))))
	for _, late := range newestCalls(s.Late) {
		w.Uint64(uint64(late.Call))
		w.Flag(late.Failed)
		w.Flag(late.Interrupted)
	}
	if version >= summaryVersionCached {
		w.Uvarint(s.CachedInputTokens)
	}
	if version >= summaryVersionTools {
		writeCallKeys(&w, oldestCalls(s.Started))
		for _, c := range newestCalls(s.waiting) {
			w.Uint64(uint64(c.tool))
		}
		for i := range oldestCalls(s.Started) {
			w.Uint64(uint64(s.startedTool(i)))
		}
	}
	return w.B
}

// DecodeRunSummary reads what [RunSummary.Encode] returned. The error is [ErrVersion] or [ErrCorrupt].
func DecodeRunSummary(data []byte) (*RunSummary, error) {
	r := encoding.Read(data)
	version := r.Byte()
	if r.Err() == nil && (version < summaryVersion || version > summaryVersionGaps) {
		return nil, ErrVersion
	}
	s := new(RunSummary)
	s.TokensIncomplete = version == summaryVersionGaps
	s.Title = r.Text()
	s.threadTitle = s.Title
	if sameTitle := r.Flag(); !sameTitle {
		s.threadTitle = r.Text()
	}
	s.ToolCalls, s.FailedToolCalls, s.InputTokens, s.OutputTokens = r.Uvarint(), r.Uvarint(), r.Uvarint(), r.Uvarint()
	s.waiting = readList(&r, func() waitingCall { return waitingCall{call: CallKey(r.Uint64())} })
	for range r.Count(10) {
		s.Late = append(s.Late, LateResult{Call: CallKey(r.Uint64()), Failed: r.Flag(), Interrupted: r.Flag()})
	}
	if version >= summaryVersionCached {
		s.CachedInputTokens = r.Uvarint()
	}
	if version >= summaryVersionStarted {
		s.Started = appendCallKeys(nil, &r)
	}
	if version >= summaryVersionTools {
		for i := range s.waiting {
			s.waiting[i].tool = toolKey(r.Uint64())
		}
		for range s.Started {
			s.startedTools = append(s.startedTools, toolKey(r.Uint64()))
		}
	}
	if r.Err() != nil || len(r.Rest()) > 0 {
		return nil, ErrCorrupt
	}
	return s, nil
}

// WithSummary returns a decoded tally with the titles and sums that its counts lack.
func (t *Tally) WithSummary(s *RunSummary) *Tally {
	whole := *t
	whole.Summary, whole.threadTitle, whole.Untitled = s.Summary, s.threadTitle, false
	return &whole
}

// Tally returns what the summary tells about the run's calls, for an archived run whose tally the node lacks. Only the calls
// without a result have ids, so no later run changes the others.
func (s *RunSummary) Tally() *Tally {
	t := &Tally{RunSummary: *s}
	t.Started, t.Late = nil, slices.Clone(s.Late)
	for _, c := range s.waiting {
		t.Started, t.Calls = append(t.Started, c.call), append(t.Calls, TalliedCall{Waiting: c.call})
	}
	for n := uint64(0); uint64(len(t.Calls)) < s.ToolCalls; n++ {
		t.Calls = append(t.Calls, TalliedCall{result: kindOfMarks(n < s.FailedToolCalls, false)})
	}
	for i, late := range t.Late {
		t.Late[i].kind = kindOfMarks(late.Failed, late.Interrupted)
	}
	return t
}

func kindOfMarks(failed, interrupted bool) resultKind {
	switch {
	case interrupted:
		return resultInterrupted
	case failed:
		return resultFailed
	}
	return resultSucceeded
}
