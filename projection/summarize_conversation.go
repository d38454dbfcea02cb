package projection

import (
	"slices"
	"strings"

	"github.com/runlog/runlog/event/scan"
	"github.com/runlog/runlog/projection/export"
)

// In a long chat, a model writes a summary of the older messages, and the run stores it as an activity message. The summary names
// the first message that it does not cover: that position is the cut. This file builds the conversation that later prompts get,
// in which the summary replaces the messages before the cut.
//
// Some messages before the cut survive: the instructions (system and developer messages), and the "uncovered" tool calls. A call
// is uncovered if the summary cannot know its outcome, for example because the result came later.

// ShortConversation is a conversation in which the newest summary replaces the messages that it covers. It is valid until its
// transcript changes.
//
// Only the event of a summary counts. If a run's input or a snapshot has a copy of the summary's message, that copy is an
// ordinary activity.
type ShortConversation struct {
	// Transcript can only be read. It has, in this order: the older instructions, the summary, the older calls whose outcome the
	// summary cannot know, and the messages from the cut on.
	Transcript Fold
	// Older has the ids of the messages that were written before the summary. Their signed thinking is left out, because its
	// signature covers messages that the model no longer gets. This concerns Anthropic's thinking, and a signature of unknown
	// origin counts as Anthropic's.
	Older map[string]bool
	// LastAnswer is the id of the last assistant message before the summary's event, also if the summary covers it. runlog can
	// add a short reply after the summary, and in OpenAI's format this message shows which fields that reply needs. Only
	// [SummarizedBranch] sets it.
	LastAnswer string

	fullTranscript *transcriptFold
	newerRules     bool        // the newer rules apply: those of [SummarizedBranch], not of [Summarized]
	runs           []ThreadRun // the runs of the branch; only with the newer rules
	queued         uint64      // the number of the oldest run that is still queued, or 0: see [ThreadFold.Queued]
}

// Summarized returns the short conversation of a transcript. Without a summary, it has all messages.
//
// It applies the older rules. A run from before [event.LevelConversations] must keep them, because its steps depend on them.
// They leave out all reasoning from before the summary, and measure a message by its characters in the format [EnvelopeOpenAI].
func Summarized(transcript Fold) ShortConversation {
	return withSummary(ShortConversation{Transcript: transcript})
}

// SummarizedBranch is [Summarized] with the newer rules, for a run from [event.LevelConversations] on. They keep reasoning from
// before the summary unless Anthropic can have signed it, and measure a binary file by an estimate ([Packing.Weighed]).
// The first fold of the branch must be the transcript.
func SummarizedBranch(branch ThreadFold) ShortConversation {
	return withSummary(ShortConversation{Transcript: branch.Folds[0], newerRules: true, runs: branch.Runs, queued: branch.Queued})
}

// withSummary replaces the covered messages by the newest summary. short must still have all messages.
func withSummary(short ShortConversation) ShortConversation {
	t := short.Transcript.(*transcriptFold)
	short.fullTranscript = t
	summaryEntry := t.conv.byID[keyOf(t.summary.id)]
	if t.summary.id == "" || summaryEntry == nil || !summaryEntry.msg.isSummaryActivity() { // a snapshot can remove it
		return short
	}
	all := t.history()
	// The conversation has three parts: all[:cut] is covered by the summary, all[cut:summaryAt] is older than the summary but
	// not covered, and all[summaryAt+1:] is newer. If the message at the cut is gone, the cut is at the beginning.
	summaryAt := slices.Index(all, summaryEntry.msg)
	cut := max(0, slices.Index(all[:summaryAt], firstAfterCut(t)))
	// Move the cut past instructions, so that they stay before the summary. The loop stops at the summary at the latest.
	for all[cut].role == roleSystem || all[cut].role == roleDeveloper {
		cut++
	}
	// rest collects all messages that will follow the summary. It begins with the uncovered calls.
	instructions, rest := t.summary.survivors(all[:cut], t.summary.abandonedCalls(all[:summaryAt]))
	if short.newerRules {
		rest, short.LastAnswer = withWholeReplies(all[:cut], rest), lastReplyID(all[:summaryAt])
	}
	rest = slices.DeleteFunc(append(rest, all[cut:summaryAt]...), short.leavesOut)
	for _, m := range rest {
		put(&short.Older, decoded(m.id), true) // put creates the map if it is nil
	}
	rest = append(rest, all[summaryAt+1:]...)
	view, summary := newTranscript(), t.summary.asMessages(rest)
	if short.newerRules {
		summary[0].meta.merge([]byte(`{"` + keepsReasoningMark + `":true}`))
	}
	for _, m := range slices.Concat(instructions, summary, rest) {
		view.push(m)
	}
	short.Transcript = view
	return short
}

func lastReplyID(msgs []*message) (id string) {
	for _, m := range slices.Backward(msgs) {
		if m.role == roleAssistant {
			return decoded(m.id)
		}
	}
	return ""
}

// keepsReasoningMark is a key in the metadata of the summary. It says that the older replies which follow the summary still have
// their reasoning, except for signed thinking. Without it, the AI SDK adapter assumes that all their reasoning is gone.
const keepsReasoningMark = "runlog.keepsReasoning"

// leavesOut is for the older messages that would follow the summary. It reports whether m must be dropped: a previous summary, or
// reasoning that a provider could reject.
func (s ShortConversation) leavesOut(m *message) bool {
	if m.role != roleReasoning {
		return m.isSummaryActivity()
	}
	// The older rules drop all such reasoning, and the newer rules only signed thinking.
	return !s.newerRules || m.hasProviderData() && export.IsSignedThinking(m.appendJSON(nil))
}

func (m *message) isSummaryActivity() bool {
	return m.role == roleActivity && keyOf(m.activityType) == summaryType
}

// firstAfterCut returns the message that the summary names, or nil if it is gone.
func firstAfterCut(t *transcriptFold) *message {
	id := keyOf(t.summary.before)
	for _, key := range []string{id, t.ids.latest(messageIDs, id)} { // an id can change when earlier runs are deleted
		if e := t.conv.byID[key]; e != nil {
			return e.msg
		}
	}
	return nil
}

// abandonedCalls returns the ids of the uncovered tool calls that need not survive. They are older than the previous summary, and
// have neither a result nor an interrupt. Some frontend tools never get a result, so their calls would otherwise pile up in the
// prompt. msgs are the messages before the summary's event.
func (s *newestSummary) abandonedCalls(msgs []*message) (calls map[string]bool) {
	var open []string
	for _, m := range msgs {
		for _, c := range m.calls {
			if s.uncovered[keyOf(c.id)] {
				open = append(open, keyOf(c.id))
			}
		}
		if m.role == roleTool { // it follows the message with its call, also if it came later
			open = slices.DeleteFunc(open, func(id string) bool { return id == keyOf(m.toolCallID) })
		}
		if m.isSummaryActivity() {
			for _, id := range open {
				put(&calls, id, true)
			}
			open = nil
		}
	}
	for _, id := range s.interruptCalls {
		delete(calls, id)
	}
	return calls
}

// survivors returns the messages before the cut that the summary does not replace: the instructions, and the calls whose
// outcome it cannot know, with their results.
func (s *newestSummary) survivors(covered []*message, abandonedCalls map[string]bool) (instructions, calls []*message) {
	isUncovered := func(c *call) bool { return s.uncovered[keyOf(c.id)] && !abandonedCalls[keyOf(c.id)] }
	stays := false
	for _, m := range covered {
		if m.role != roleTool { // results follow the message with their call
			stays = slices.ContainsFunc(m.calls, isUncovered)
		}
		if stays {
			calls = append(calls, m)
		} else if m.role == roleSystem || m.role == roleDeveloper {
			instructions = append(instructions, m)
		}
	}
	return instructions, calls
}

// withWholeReplies returns the survivors with the covered messages that providers require beside them: their reasoning, and the other
// parts of their replies.
func withWholeReplies(covered, survivors []*message) (kept []*message) {
	if len(survivors) == 0 {
		return nil
	}
	survives, steps := make(map[*message]bool), make(map[string]bool)
	for _, m := range survivors {
		survives[m], steps[m.modelStep()] = true, true
	}
	delete(steps, "")
	// A message belongs to the reply of a survivor if it has the same model step. Reasoning without a model step belongs to the
	// next message that is no activity, so it waits here until that message is kept or dropped.
	var reasoning []*message
	stays := false
	for _, m := range covered {
		if m.role != roleTool { // results follow the message with their call
			stays = survives[m] || steps[m.modelStep()]
		}
		switch {
		case stays:
			kept, reasoning = append(append(kept, reasoning...), m), nil
		case m.role == roleReasoning && m.modelStep() == "":
			reasoning = append(reasoning, m)
		case m.role != roleActivity:
			reasoning = nil
		}
	}
	return kept
}

// modelStep returns a value that identifies the model reply to which m belongs, or "". Only the AI SDK adapter stores it.
func (m *message) modelStep() string {
	meta := &m.meta
	if len(m.calls) > 0 {
		meta = &m.calls[0].meta
	}
	return string(scan.Member(meta.get("ai-sdk"), "step"))
}

// asMessages returns the summary as a user message. As a system message, it could turn text from the conversation into an
// instruction. If the following messages, rest, also begin with a user message, it adds a short reply, because some models need
// the roles to alternate.
func (s *newestSummary) asMessages(rest []*message) []*message {
	summary := &message{id: s.id, role: roleUser, isSummary: true}
	summary.appendText([]byte(`[Summary of the earlier conversation]\n`))
	summary.appendText([]byte(strings.TrimSuffix(strings.TrimPrefix(s.text, `"`), `"`)))
	summary.meta.merge([]byte(`{"` + summaryType + `":true}`))
	next := slices.IndexFunc(rest, func(m *message) bool { return m.role == roleUser || m.role == roleAssistant })
	if next < 0 || rest[next].role != roleUser {
		return []*message{summary}
	}
	reply := &message{id: quote(decoded(s.id) + "-noted"), role: roleAssistant}
	reply.setText("Understood.")
	return []*message{summary, reply}
}
