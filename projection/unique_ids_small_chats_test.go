package projection

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/runlog/runlog/event/scan"
	"github.com/runlog/runlog/internal/test/tier"
)

// If calls share an id, the transcript and the tool history still say what the chat did.
func TestSmallChats(t *testing.T) {
	t.Parallel()
	eachSmallChat(t, isQuick, checkSmallChat)
}

func TestMoreSmallChats(t *testing.T) {
	tier.Large(t)
	t.Parallel()
	eachSmallChat(t, func(calls int, style resultStyle) bool { return !isQuick(calls, style) }, checkSmallChat)
}

func isQuick(calls int, style resultStyle) bool { return calls < 3 && style == ownID }

func checkSmallChat(plan chatPlan) error {
	runs := playChat(plan, KindTranscript)
	return cmp.Or(checkChat(runs, KindTranscript), checkRunsAlone(runs))
}

// The inputs of a stored chat have the ids that its client has read at that time. If the chat was right then, it stays right.
func TestStoredSmallChats(t *testing.T) {
	tier.Large(t)
	tier.Broad(t)
	t.Parallel()
	eachSmallChat(t, func(int, resultStyle) bool { return true }, func(plan chatPlan) error {
		runs := playChat(plan, KindLevel18Transcript)
		if checkChat(runs, KindLevel18Transcript) != nil {
			return nil
		}
		return checkChat(runs, KindTranscript)
	})
}

// eachSmallChat checks the chosen chats with up to three calls. All of them together take minutes, so a narrow run leaves
// out those that have a third call and results without their own ids.
func eachSmallChat(t *testing.T, isChosen func(calls int, style resultStyle) bool, check func(chatPlan) error) {
	for _, style := range resultStyles {
		for calls := 1; calls <= 3; calls++ {
			if !isChosen(calls, style) {
				continue
			}
			t.Run(fmt.Sprintf("%s/%d calls", style, calls), func(t *testing.T) {
				if calls == 3 && style != ownID {
					tier.Broad(t)
				}
				t.Parallel()
				for plan := range smallChats(calls, style) {
					if err := check(plan); err != nil {
						t.Fatalf("%+v: %v", plan, err)
					}
				}
			})
		}
	}
}

// checkChat compares a kind of transcript and the tool history with what has happened, after each run.
func checkChat(runs []playedRun, kind Kind) error {
	transcript, tools := New(kind), newTools()
	tools.ids.olderRules = olderRulesOf(kind)
	for i, run := range runs {
		for _, r := range run.events {
			transcript.Apply(r)
			tools.Apply(r)
		}
		messages := chatMessages(transcript)
		err := checkMessages(messages, run.history)
		if err == nil {
			err = checkToolHistory(tools, messages)
		}
		if err != nil {
			return fmt.Errorf("%w\nafter these events:\n%s", err, linesOfRuns(runs[:i+1]))
		}
	}
	return nil
}

// checkMessages accepts any ids that are unique, and that join each result to its call. The chat answers its calls in their order.
func checkMessages(got, history []chatMessage) error {
	calls, isTaken := callsIn(got), make(map[idKey]bool)
	for _, m := range got {
		isTaken[idKey{messageIDs, m.id}] = true
	}
	for _, c := range calls {
		isTaken[idKey{callIDs, c.id}] = true
	}
	var err error
	if len(isTaken) < len(got)+len(calls) {
		err = errors.New("an id is not unique")
	} else if !slices.EqualFunc(got, history, equalWithoutIDs) {
		err = fmt.Errorf("it must have the messages %s", chatJSON(history))
	} else if !resultsInOrder(got, calls) {
		err = errors.New("a result belongs to another call")
	}
	if err != nil {
		return fmt.Errorf("the transcript is %s:\n%w", chatJSON(got), err)
	}
	return nil
}

func equalWithoutIDs(a, b chatMessage) bool {
	equalArguments := func(a, b chatCall) bool { return a.arguments == b.arguments }
	return a.role == b.role && a.content == b.content && slices.EqualFunc(a.calls, b.calls, equalArguments)
}

func resultsInOrder(messages []chatMessage, calls []chatCall) bool {
	for i, result := range resultsIn(messages) {
		if result.resultOf != calls[i].id {
			return false
		}
	}
	return true
}

func resultsIn(list []chatMessage) []chatMessage {
	return slices.DeleteFunc(slices.Clone(list), func(m chatMessage) bool { return m.role != "tool" })
}

// checkToolHistory expects the calls and results of messages that [checkMessages] has accepted.
func checkToolHistory(tools Fold, messages []chatMessage) error {
	if got, want := usesInTools(tools), usesInMessages(messages); !slices.Equal(got, want) {
		return fmt.Errorf("the tool history is %v, want %v", got, want)
	}
	return nil
}

// checkRunsAlone reads each run without its thread, as the statistics do. Its tool history has the calls that it has streamed.
func checkRunsAlone(runs []playedRun) error {
	for i, run := range runs {
		events := linesOfRuns(runs[i : i+1])
		got, all := usesInTools(foldAll(KindTools, run.events)), usesInMessages(run.history)
		want := all[len(all)-bytes.Count(events, []byte("TOOL_CALL_START")):]
		if !slices.EqualFunc(got, want, func(a, b toolUse) bool { return a.arguments == b.arguments && a.result == b.result }) {
			return fmt.Errorf("the tool history is %v, want %v, for this run alone:\n%s", got, want, events)
		}
	}
	return nil
}

// toolUse is a call with its result.
type toolUse struct{ id, arguments, resultID, result string }

func usesInTools(tools Fold) (uses []toolUse) {
	calls := scan.Elements(tools.AppendJSON(nil))
	for c, ok := calls.Next(); ok; c, ok = calls.Next() {
		use := toolUse{id: textField(c, "toolCallId"), arguments: textField(c, "arguments")}
		use.resultID, use.result = textField(c, "resultMessageId"), textField(c, "result")
		uses = append(uses, use)
	}
	return uses
}

func usesInMessages(messages []chatMessage) (uses []toolUse) {
	for _, c := range callsIn(messages) {
		uses = append(uses, toolUse{id: c.id, arguments: c.arguments})
	}
	for i, m := range resultsIn(messages) {
		uses[i].resultID, uses[i].result = m.id, m.content
	}
	return uses
}

func linesOfRuns(runs []playedRun) (lines []byte) {
	for _, run := range runs {
		for _, r := range run.events {
			lines = append(append(lines, r.Raw...), '\n')
		}
	}
	return lines
}
