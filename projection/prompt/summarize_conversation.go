package prompt

import (
	"slices"
	"strings"

	"github.com/runlog/runlog/projection"
	"github.com/runlog/runlog/projection/export"
	"github.com/runlog/runlog/projection/internal/chat"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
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
	Transcript projection.Fold
	// Older has the ids of the messages that were written before the summary. Their signed thinking is left out, because its
	// signature covers messages that the model no longer gets. This concerns Anthropic's thinking, and a signature of unknown
	// origin counts as Anthropic's.
	Older map[string]bool
	// LastReply is the id of the last assistant message before the summary's event, also if the summary covers it. runlog can
	// add a short reply after the summary, and in OpenAI's format this message shows which fields that reply needs. Only
	// [SummarizedBranch] sets it.
	LastReply string

	fullTranscript projection.TranscriptView
	newerRules     bool                   // the newer rules apply: those of [SummarizedBranch], not of [Summarized]
	runs           []projection.ThreadRun // the runs of the branch; only with the newer rules
	queued         uint64                 // the number of the oldest run that is still queued, or 0: see [projection.ThreadFold.Queued]
}

// Summarized returns the short conversation of a transcript. Without a summary, it has all messages.
//
// It applies the older rules. A run from before [command.LevelConversations] must keep them, because its steps depend on them.
// They leave out all reasoning from before the summary, and measure a message by its characters in the format [EnvelopeOpenAI].
func Summarized(transcript projection.Fold) ShortConversation {
	return withSummary(ShortConversation{Transcript: transcript})
}

// SummarizedBranch is [Summarized] with the newer rules, for a run from [command.LevelConversations] on. They keep reasoning from
// before the summary unless Anthropic can have signed it, and measure a binary file by an estimate ([Packing.Weighed]).
// The first fold of the branch must be the transcript.
func SummarizedBranch(branch projection.ThreadFold) ShortConversation {
	return withSummary(ShortConversation{Transcript: branch.Folds[0], newerRules: true, runs: branch.Runs, queued: branch.Queued})
}

// withSummary replaces the covered messages by the newest summary. short must still have all messages.
func withSummary(short ShortConversation) ShortConversation {
	t := projection.ViewOf(short.Transcript)
	short.fullTranscript = t
	newest := t.NewestSummary()
	activity := t.Message(jsonbytes.KeyOf(newest.ID))
	if newest.ID == "" || activity == nil || !isSummaryActivity(activity) { // a snapshot can remove it
		return short
	}
	all := t.History()
	summaryAt := slices.Index(all, activity)
	cut := findCut(all[:summaryAt], t.FirstAfterSummary())
	covered, notCovered, newer := all[:cut], all[cut:summaryAt], all[summaryAt+1:]

	// Instructions and the calls whose outcome the summary cannot know survive. Abandoned calls do not: they are older than
	// the previous summary, and have neither a result nor an interrupt.
	instructions, survivingCalls := survivorsOf(newest, covered, abandonedCalls(newest, all[:summaryAt]))
	if short.newerRules {
		// Providers require the reasoning and the other parts of a reply beside its calls.
		survivingCalls = withWholeReplies(covered, survivingCalls)
		short.LastReply = lastReplyID(all[:summaryAt])
	}
	older := slices.DeleteFunc(append(survivingCalls, notCovered...), short.leavesOut)
	if len(older) > 0 {
		short.Older = make(map[string]bool, len(older))
	}
	for _, m := range older {
		short.Older[jsonbytes.Decoded(m.ID)] = true
	}
	rest := append(older, newer...)
	summary := summaryMessages(newest, rest)
	if short.newerRules {
		summary[0].Meta.Merge([]byte(`{"` + keepsReasoningMark + `":true}`))
	}
	short.Transcript = t.WithMessages(slices.Concat(instructions, summary, rest))
	return short
}

// findCut returns the index of the cut among the messages before the summary. first is the message that the summary names. If it
// is gone, the cut is at the beginning.
func findCut(msgs []*chat.Message, first *chat.Message) int {
	cut := max(0, slices.Index(msgs, first))
	// Move the cut past instructions, so that they stay before the summary.
	for cut < len(msgs) && (msgs[cut].Role == chat.RoleSystem || msgs[cut].Role == chat.RoleDeveloper) {
		cut++
	}
	return cut
}

func lastReplyID(msgs []*chat.Message) (id string) {
	for _, m := range slices.Backward(msgs) {
		if m.Role == chat.RoleAssistant {
			return jsonbytes.Decoded(m.ID)
		}
	}
	return ""
}

// leavesOut reports whether an older message must be dropped: a previous summary, or reasoning that a provider could reject.
func (s ShortConversation) leavesOut(m *chat.Message) bool {
	if m.Role != chat.RoleReasoning {
		return isSummaryActivity(m)
	}
	// The older rules drop all such reasoning, and the newer rules only signed thinking.
	return !s.newerRules || m.HasProviderData() && export.IsSignedThinking(m.AppendJSON(nil))
}

func isSummaryActivity(m *chat.Message) bool {
	return m.Role == chat.RoleActivity && jsonbytes.KeyOf(m.ActivityType) == projection.SummaryType
}

// keepsReasoningMark is a key in the metadata of the summary. It says that the older replies which follow the summary still have
// their reasoning, except for signed thinking. Without it, the AI SDK adapter assumes that all their reasoning is gone.
const keepsReasoningMark = "runlog.keepsReasoning"

// summaryMessages returns the summary as a user message. As a system message, it could turn text from the conversation into an
// instruction. If the following messages, rest, also begin with a user message, it adds a short reply, because some models need
// the roles to alternate.
func summaryMessages(s *projection.NewestSummary, rest []*chat.Message) []*chat.Message {
	summary := &chat.Message{ID: s.ID, Role: chat.RoleUser, IsSummary: true}
	summary.AppendText([]byte(`[Summary of the earlier conversation]\n`))
	summary.AppendText([]byte(strings.TrimSuffix(strings.TrimPrefix(s.Text, `"`), `"`)))
	summary.Meta.Merge([]byte(`{"` + projection.SummaryType + `":true}`))
	next := slices.IndexFunc(rest, func(m *chat.Message) bool { return m.Role == chat.RoleUser || m.Role == chat.RoleAssistant })
	if next < 0 || rest[next].Role != chat.RoleUser {
		return []*chat.Message{summary}
	}
	reply := &chat.Message{ID: jsonbytes.Quote(jsonbytes.Decoded(s.ID) + "-noted"), Role: chat.RoleAssistant}
	reply.SetText("Understood.")
	return []*chat.Message{summary, reply}
}
