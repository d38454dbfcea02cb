package prompt

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/projection"
)

// chatEvents has the events for the words of [chatOf], by their first letter. ID is the word, and ARG the rest of it.
var chatEvents = map[byte]string{
	'u': `{"type":"RUN_STARTED","input":{"messages":[{"id":"ID","role":"user","content":"?"}]}}`,
	'v': `{"type":"RUN_STARTED","input":{"messages":[{"id":"ID","role":"user","content":"?"},{"id":"ID+","role":"user","content":"?"}]}}`,
	'p': `{"type":"RUN_STARTED","input":{"messages":[{"id":"page","role":"system","content":"!","metadata":{"runlog.untrusted":true}},` +
		`{"id":"ID","role":"user","content":[{"type":"image","source":{"type":"data","mimeType":"image/png","value":"iVBORw0KGgoA` + strings.Repeat("AAAA", 9000) + `"}}]}]}}`,
	'i': `{"type":"TEXT_MESSAGE_CHUNK","messageId":"ID","role":"system","delta":"!"}`,
	'a': `{"type":"TEXT_MESSAGE_CHUNK","messageId":"ID","delta":"` + strings.Repeat("é", 1000) + `"}`,
	't': `{"type":"REASONING_MESSAGE_CHUNK","messageId":"ID","delta":"hm"}`,
	'T': `{"type":"REASONING_ENCRYPTED_VALUE","subtype":"message","entityId":"tARG","encryptedValue":"EqQB` + strings.Repeat("A", 3000) + `"}`,
	'x': `{"type":"REASONING_MESSAGE_CHUNK","messageId":"ID","delta":"hm","metadata":{"ai-sdk":{"step":"s"}}}`,
	'X': `{"type":"TOOL_CALL_CHUNK","toolCallId":"cARG","toolCallName":"pay","delta":"{}","metadata":{"ai-sdk":{"step":"s"}}}`,
	'c': `{"type":"TOOL_CALL_CHUNK","toolCallId":"ID","toolCallName":"pay","delta":"{}"}`,
	'r': `{"type":"TOOL_CALL_RESULT","messageId":"ID","toolCallId":"cARG","content":"paid"}`,
	'R': `{"type":"RUN_STARTED","input":{"messages":[{"id":"ID","role":"tool","toolCallId":"cARG","content":"shown"}]}}`,
	'f': `{"type":"TOOL_CALL_RESULT","messageId":"ID","toolCallId":"cARG","content":"no","metadata":{"failed":true}}`,
	'?': `{"type":"RUN_FINISHED","outcome":{"type":"interrupt","interrupts":[{"id":"q","reason":"r","toolCallId":"cARG"}]}}`,
	'y': `{"type":"RUN_STARTED","input":{"resume":[{"interruptId":"q","status":"resolved"}]}}`,
	'S': `{"type":"ACTIVITY_SNAPSHOT","messageId":"ID","activityType":"runlog.summary","content":{"text":"12345678901234567890 \ud83d","before":"ARG"}}`,
	'C': `{"type":"RUN_STARTED","input":{"messages":[{"id":"ID","role":"activity","activityType":"runlog.summary","content":{"text":"x","before":"ARG"}}]}}`,
	'M': `{"type":"MESSAGES_SNAPSHOT","messages":[{"id":"u1","role":"user","content":"?"},{"id":"u2","role":"user","content":"?"},` +
		`{"id":"ARG","role":"activity","activityType":"runlog.summary","content":{"text":"x","before":"u1"}}]}`,
}

// chatOf returns the short conversation of a chat, for a run from before level 14.
func chatOf(t *testing.T, words string) ShortConversation {
	return Summarized(branchOf(t, words).Folds[0])
}

// branchOf passes the transcript through a checkpoint after each event. The word "..." leaves a run open.
func branchOf(t *testing.T, words string) projection.ThreadFold {
	fold, runs := projection.New(projection.KindTranscript), []projection.ThreadRun{}
	for word := range strings.FieldsSeq(words) {
		if word == "..." {
			runs[len(runs)-1].Ended = false
			continue
		}
		raw := strings.NewReplacer("ID", word, "ARG", word[1:]).Replace(chatEvents[word[0]])
		if strings.Contains(raw, "RUN_STARTED") {
			number := uint64(len(runs) + 2) // events can precede the first run
			runs = append(runs, projection.ThreadRun{Number: number, Ended: true})
			projection.BeginRun(fold, "r")
			projection.NumberRun(fold, number)
		}
		fold.Apply(event.Record{Raw: json.RawMessage(raw)})
		checkpoint, _ := fold.MarshalBinary()
		if err := fold.UnmarshalBinary(checkpoint); err != nil {
			t.Fatal(err)
		}
	}
	return projection.ThreadFold{Folds: []projection.Fold{fold}, Runs: runs}
}

func idsAt(raw []byte, path string) string {
	return strings.Trim(fmt.Sprint(gjson.GetBytes(raw, path).Array()), "[]")
}

func TestShortConversation(t *testing.T) {
	for name, c := range map[string]struct{ chat, want string }{
		"no summary":                 {"u1 t1 a1 u2", "u1 t1 a1 u2"},
		"instructions stay":          {"i1 u1 a1 i2 u2 a2 u3 Su2", "i1 i2 Su2 Su2-noted u2 a2 u3"},
		"the newest counts":          {"u1 u2 u3 Su2 a3 u4 Su3 a4", "Su3 Su3-noted u3 a3 u4 a4"},
		"older reasoning goes":       {"u1 u2 t2 a2 u3 Su2 t3 a3", "Su2 Su2-noted u2 a2 u3 t3 a3"},
		"an open call stays":         {"u1 c1 r1 t1 c2 u2 Su2", "Su2 c2 u2"},
		"with its late result":       {"u1 c1 ?1 u2 Su2 y r1 a2 u3", "Su2 c1 r1 u2 a2 u3"},
		"until the next summary":     {"u1 c1 ?1 u2 Su2 y r1 a2 u3 Su3", "Su3 Su3-noted u3"},
		"a failed call is covered":   {"u1 c1 ?1 y f1 u2 Su2", "Su2 Su2-noted u2"},
		"until it is approved again": {"u1 c1 ?1 y f1 u2 Su2 y", "Su2 c1 f1 u2"},
		"or gets another result":     {"u1 c1 f1 u2 Su2 r1", "Su2 c1 r1 u2"},
		"an abandoned call goes":     {"u1 c1 u2 Su2 c2 u3 Su3", "Su3 c2 u3"},
		"unless it has a question":   {"u1 c1 ?1 u2 Su2 u3 Su3", "Su3 c1 u3"},
		"or a host sends its result": {"u1 c1 u2 Su2 u3 Su3 r1", "Su3 c1 r1 u3"},
		"or a page does":             {"u1 c1 u2 Su2 u3 Su3 R1", "Su3 c1 R1 u3"},
		"the cut is gone":            {"u3 a3 u4 Su2", "Su2 Su2-noted u3 a3 u4"},
		"no cut":                     {"u1 u2 S", "u1 u2 S"},
		"a copy in an input":         {"u1 u2 Cu2", "u1 u2 Cu2"},
		"a snapshot replaces it":     {"u1 u2 Su2 Mcopy", "u1 u2 copy"},
		"a snapshot repeats it":      {"u1 u2 Su2 MSu2", "Su2 Su2-noted u2"},
	} {
		if got := idsAt(projection.AppendHistory(nil, chatOf(t, c.chat).Transcript), "#.id"); got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
	const want = `{"id":"Su2","role":"user","content":"[Summary of the earlier conversation]\n12345678901234567890 \ud83d","metadata":{"runlog.summary":true}}`
	if got := projection.History(chatOf(t, "u1 u2 Su2").Transcript)[0]; string(got) != want {
		t.Errorf("got %s", got)
	}
}

func TestNextSummary(t *testing.T) {
	for name, c := range map[string]struct {
		chat            string
		above, keep     int
		covered, before string
	}{
		"it fits":                  {"u1 a1 u2 a2 u3", 2500, 0, "", ""},
		"the newest turns stay":    {"u1 t1 a1 u2 a2 u3 a3 u4", 2500, 1500, "u1 a1 u2 a2", "u3"},
		"the question stays":       {"u1 a1 u2 a2 u3", 2300, 0, "u1 a1 u2 a2", "u3"},
		"with all of its messages": {"u1 a1 v2", 1220, 0, "u1 a1", "v2"},
		"at most aboveChars":       {"u1 a1 u2 a2 u3 a3 u4 a4 u5", 2500, 0, "u1 a1 u2 a2", "u3"},
		"at least one turn":        {"i1 u1 u2 c2 r2 u3 a3 u4 Su2", 1, 0, "i1 Su2 Su2-noted u2 c2 r2", "u3"},
		"turns without answers":    {"u1 u2 u3", 1, 0, "u1", "u2"},
		"the middle of a turn":     {"u1 a1 u2 t2 c2 R2", 1, 0, "", ""},
		"no older turn":            {"u1 c1 u2 Su2", 1, 0, "", ""},
		"an image counts little":   {"p1 u2", 5000, 0, "", ""},
		"but it counts":            {"p1 u2", 3000, 0, "p1", "u2"},
	} {
		for _, short := range []ShortConversation{chatOf(t, c.chat), SummarizedBranch(branchOf(t, c.chat))} {
			next := short.NextSummary(SummaryLimits{c.above, c.keep})
			if covered, before := idsAt(next, "messages.#.id"), idsAt(next, "before"); covered != c.covered || before != c.before {
				t.Errorf("%s: it covers %q before %q", name, covered, before)
			}
		}
	}
	if next := chatOf(t, "p1 u2").NextSummary(SummaryLimits{AboveChars: 1}); gjson.GetBytes(next, "messages.0.content").Str != "[image left out]" {
		t.Errorf("no note in %.200s", next)
	}
}

func TestKeptTurnsKeepTheirReasoning(t *testing.T) {
	for name, c := range map[string]struct{ chat, want string }{
		"without a signature":   {"u1 t1 a1 u2 t2 a2 u3 Su2", "Su2 Su2-noted u2 t2 a2 u3"},
		"signed thinking goes":  {"u1 u2 t2 T2 a2 u3 Su2 t3 T3 a3", "Su2 Su2-noted u2 a2 u3 t3 a3"},
		"before an open call":   {"u1 t1 c1 r1 t2 c2 u2 Su2", "Su2 t2 c2 u2"},
		"with the whole answer": {"u1 t0 c0 r0 x1 X1 r1 x2 X2 u2 Su2", "Su2 x1 c1 r1 x2 c2 u2"},
	} {
		if got := idsAt(projection.AppendHistory(nil, SummarizedBranch(branchOf(t, c.chat)).Transcript), "#.id"); got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}

func TestWhereASummaryEnds(t *testing.T) {
	for name, c := range map[string]struct{ chat, before string }{
		"reasoning counts":                {"u1 t1 T1 a1 u2", "u2"},
		"also without an answer":          {"u1 t1 T1 u2", "u2"},
		"only its own run is open":        {"u1 a1 u2 a2 p3 ...", "p3"},
		"before an open run":              {"u1 a1 u2 ... u3 p4", "u2"},
		"the first run is open":           {"u1 a1 ... u2 p3", ""},
		"an open run without messages":    {"u1 u2 a2 y ... u3 p4", "u2"},
		"an old call is being approved":   {"u1 u2 c2 ?2 u3 y ... p4", "u2"},
		"or approved again":               {"u1 u2 c2 ?2 y f2 u3 y ... p4", "u2"},
		"after a summary of its own run":  {"u1 u2 u3 ... p4 Su2", "u3"},
		"nothing more until the run ends": {"u1 u2 ... u3 p4 Su2", ""},
	} {
		if got := idsAt(SummarizedBranch(branchOf(t, c.chat)).NextSummary(SummaryLimits{AboveChars: 3000}), "before"); got != c.before {
			t.Errorf("%s: it ends before %q, want %q", name, got, c.before)
		}
	}
}
