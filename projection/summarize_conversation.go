package projection

import (
	"slices"
	"strings"

	"github.com/runlog/runlog/projection/export"
)

// In a long chat, a model writes a summary of the older messages, and the run stores it as an activity message. The summary names
// the first message that it does not cover: that position is the cut. This file builds the conversation that later prompts get.
// With the user messages u1 to u3, their replies a1 to a3, and a cut at u2:
//
//	transcript:  system u1 a1 u2 a2 summary u3 a3
//	result:      system summary "Understood." u2 a2 u3 a3
//
// u2 and a2 are "older": they were written before the summary, but now follow it.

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
// It applies the older rules. A run from before [command.LevelConversations] must keep them, because its steps depend on them.
// They leave out all reasoning from before the summary, and measure a message by its characters in the format [EnvelopeOpenAI].
func Summarized(transcript Fold) ShortConversation {
	return withSummary(ShortConversation{Transcript: transcript})
}

// SummarizedBranch is [Summarized] with the newer rules, for a run from [command.LevelConversations] on. They keep reasoning from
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
	summaryAt := slices.Index(all, summaryEntry.msg)
	cut := findCut(all[:summaryAt], firstAfterCut(t))
	covered, notCovered, newer := all[:cut], all[cut:summaryAt], all[summaryAt+1:]

	// Instructions and the calls whose outcome the summary cannot know survive. Abandoned calls do not: they are older than
	// the previous summary, and have neither a result nor an interrupt.
	instructions, survivingCalls := t.summary.survivors(covered, t.summary.abandonedCalls(all[:summaryAt]))
	if short.newerRules {
		// Providers require the reasoning and the other parts of a reply beside its calls.
		survivingCalls = withWholeReplies(covered, survivingCalls)
		short.LastAnswer = lastReplyID(all[:summaryAt])
	}
	older := slices.DeleteFunc(append(survivingCalls, notCovered...), short.leavesOut)
	for _, m := range older {
		put(&short.Older, decoded(m.id), true) // put creates the map if it is nil
	}
	rest := append(older, newer...)
	view, summary := newTranscript(), t.summary.asMessages(rest)
	if short.newerRules {
		summary[0].meta.merge([]byte(`{"` + keepsReasoningMark + `":true}`))
	}
	for _, m := range slices.Concat(instructions, summary, rest) {
		view.push(m)
	}
	short.Transcript, view.outcomes = view, t.outcomes
	return short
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

// findCut returns the index of the cut among the messages before the summary. first is the message that the summary names. If it
// is gone, the cut is at the beginning.
func findCut(msgs []*message, first *message) int {
	cut := max(0, slices.Index(msgs, first))
	// Move the cut past instructions, so that they stay before the summary.
	for cut < len(msgs) && (msgs[cut].role == roleSystem || msgs[cut].role == roleDeveloper) {
		cut++
	}
	return cut
}

func lastReplyID(msgs []*message) (id string) {
	for _, m := range slices.Backward(msgs) {
		if m.role == roleAssistant {
			return decoded(m.id)
		}
	}
	return ""
}

// leavesOut reports whether an older message must be dropped: a previous summary, or reasoning that a provider could reject.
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

// keepsReasoningMark is a key in the metadata of the summary. It says that the older replies which follow the summary still have
// their reasoning, except for signed thinking. Without it, the AI SDK adapter assumes that all their reasoning is gone.
const keepsReasoningMark = "runlog.keepsReasoning"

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
