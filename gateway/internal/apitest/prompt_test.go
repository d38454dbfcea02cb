package apitest

import (
	"context"
	"crypto/sha256"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/accesskey"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/event/reads"
	"github.com/runlog/runlog/gateway"
	"github.com/runlog/runlog/gateway/attachment"
	"github.com/runlog/runlog/projection"
)

// userMessageIn begins a run of the thread acme:t.
func userMessageIn(id, content string) string {
	return fmt.Sprintf(`{"type":"RUN_STARTED","threadId":"acme:t","input":{"messages":[{"id":%q,"role":"user","content":%s}]}}`, id, content)
}

func chatValue(id, reasoning string) string {
	return fmt.Sprintf(`{"format":"chat","model":"m","messageId":%q,"body":{"choices":[{"message":{"content":"Hi","reasoning":%s}}]}}`, id, reasoning)
}

// storedReply says "Hi". Only its record has the reasoning.
func storedReply(id, reasoning string) string {
	return said(id+"-1", "Hi") + stepRecord("model:x#1", chatValue(id, `"`+reasoning+`"`))
}

const promptPath = "/v1/threads/acme:t/prompt?head="

func TestPromptFindsModelReplies(t *testing.T) {
	t.Parallel()
	h := start(t)
	shared := `{"type":"CUSTOM","name":"n","value":["own-shared"]}{"type":"RAW","source":"runlog.record","event":{"step":"model:x#1","emitted":1,` +
		`"value":{"runlog.shared":` + chatValue("r-2-1-1", `{"runlog.textAt":[0,"value",0]}`) + `}}}`
	h.append("r", userMessageIn("u1", `"Q"`), storedReply("r-1-1", "own-first"), finished())
	h.append("r-2", userMessageIn("u2", `"Q"`), said("r-2-1-1-1", "Hi"), shared, finished())
	h.append("copy", userMessageIn("u3", `"Q"`), storedReply("original-1-1", "own-copy"), finished())
	h.append("last", userMessageIn("u4", `"Q"`), storedReply("last-1-1", "own-later"))
	check := func(query string, want int) {
		t.Helper()
		if r := h.must(200, "GET", promptPath+query, ""); strings.Count(string(r.body), `"reasoning":"own-`) != want {
			t.Errorf("%s: want %d answers in %s", query, want, r.body)
		}
	}
	for query, want := range map[string]int{"copy&model=m": 2, "last&model=m": 3, "last": 0, "last&model=other": 0, "last&model=m&format=gemini": 0} {
		check(query, want)
	}
	h.must(204, "DELETE", "/v1/runs/r", "")
	check("last&model=m", 2)

	h.must(201, "POST", "/v1/runs", `{"runId":"empty","threadId":"new","started":false}`)
	h.must(416, "GET", "/v1/threads/new/prompt?head=empty", "")
	h.append("foreign", `{"type":"RUN_STARTED","threadId":"other"}`)
	for _, query := range []string{"foreign", "r", "last&resultsHead=foreign&resultsAt=1"} {
		h.problem(404, "run_not_found", "GET", promptPath+query, "")
	}
	for _, query := range []string{"", "last&format=agui", "last&resultsHead=last", "last&leftOut=u1", "last&maxChars=1"} {
		h.problem(400, "bad_request", "GET", promptPath+query, "")
	}
}

// searchCounter counts the searches for step records.
type searchCounter struct {
	gateway.Reader
	searches atomic.Int32
}

func (c *searchCounter) StepRecords(ctx context.Context, id event.RunID, from event.Offset, maxRecords, maxBytes int) (reads.StepRecordPage, error) {
	c.searches.Add(1)
	return c.Reader.StepRecords(ctx, id, from, maxRecords, maxBytes)
}

func TestPromptSearchesAnEndedRunOnce(t *testing.T) {
	t.Parallel()
	var reader searchCounter
	h := start(t, func(c *gateway.Config) { reader.Reader, c.Reader = c.Reader, &reader })
	check := func(query string, searches int32, replies int) {
		t.Helper()
		got := string(h.must(200, "GET", promptPath+query+"&model=m", "").body)
		if n := reader.searches.Swap(0); n != searches || strings.Count(got, `"reasoning":"own-`) != replies {
			t.Errorf("%s: %d searches, want %d, and %d answers in %.500s", query, n, searches, replies, got)
		}
	}
	unseen := stepRecord("tool#1/model:x#1", chatValue("a-1-3", `"own-unseen"`))
	h.append("a", userMessageIn("u1", `"Q"`), storedReply("a-1-1", "own-1"), said("long", strings.Repeat("x", 5000)), storedReply("a-1-2", "own-2"), unseen, finished())
	h.append("b", userMessageIn("u2", `"Q"`), said("b-1-1-1", "Hi"))
	check("b&maxChars=1100", 1, 1)
	check("b", 1, 2) // the first search has skipped a reply
	check("b", 0, 2)
	check("b&maxChars=1100", 0, 1)
	h.append("c", userMessageIn("u3", `"Q"`))
	check("c", 1, 2)
	h.append("b", stepRecord("model:x#1", chatValue("b-1-1", `"own-3"`)), finished())
	check("c", 1, 3)
	check("c", 0, 3)
}

// Both runs have the same id, thread and number of events.
func TestCachesOfAForgottenRun(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.node.commit(command.SetRetention{ForgetAfterMs: new(int64)})
	for _, head := range []string{"first", "again"} {
		own := "own-" + head
		h.append("r", userMessageIn("u-"+head, `"Q"`), storedReply("r-1-1", own), `{"type":"RUN_FINISHED","result":"`+own+`"}`)
		h.append(head, userMessageIn(head, `"Q"`), finished())
		check := func(want int) {
			t.Helper()
			for _, path := range []string{promptPath + head + "&model=m", "/v1/threads/acme:t"} {
				if got := string(h.must(200, "GET", path, "").body); strings.Count(got, own) != want || strings.Count(got, "own-") != want {
					t.Errorf("%s: want %s %d times in %s", path, own, want, got)
				}
			}
		}
		check(1)
		check(1) // from the caches
		h.must(204, "DELETE", "/v1/runs/r", "")
		check(0)
		h.node.commit(command.ForgetRun{Run: "r"})
	}
}

func TestStoredRepliesNeedWrite(t *testing.T) {
	t.Parallel()
	root := accesskey.New()
	h := start(t, secured(root))
	h.must(200, "POST", "/v1/runs/acme:r1/events", userMessageIn("u1", `"Q"`)+storedReply("acme:r1-1-1", "SECRET")+finished(), bearer(root.Text())...)
	h.must(200, "POST", "/v1/runs/acme:r2/events", userMessageIn("u2", `"Q"`), bearer(root.Text())...)
	h.must(200, "GET", promptPath+"acme:r2&model=m", "", bearer(root.Text())...) // the cache now has the reply
	for grant, want := range map[string]int{
		`{"may":["write"],"thread":"acme:t"}`:          200,
		`{"may":["write"],"prefix":"acme:"}`:           200,
		`{"may":["create","delete"],"prefix":"acme:"}`: 403,
		`{"may":["write"],"run":"acme:r2"}`:            403,
		`{"may":["write"],"thread":"acme:other"}`:      403,
		`{"may":["write"],"prefix":"globex:"}`:         403,
	} {
		as := bearer(ticketOf(t, root, `[{"may":["read"],"thread":"acme:t"},`+grant+`]`))
		own, plain := h.must(want, "GET", promptPath+"acme:r2&model=m", "", as...), h.must(200, "GET", promptPath+"acme:r2", "", as...)
		if strings.Contains(string(own.body), "SECRET") != (want == 200) || strings.Contains(string(plain.body), "SECRET") {
			t.Errorf("%s: %s and %s", grant, own, plain)
		}
	}
}

// The prompt spells the second photo in another way than the thread. So a mark for it would lead nowhere.
func TestAttachmentsOfAPrompt(t *testing.T) {
	t.Parallel()
	h := start(t)
	const mark, image = "0123456789abcdef", `{"type":"image","source":{"type":"data","mimeType":"image/png","value":%q}}`
	photo := strings.Repeat("AAAA", 2000)
	h.append("r", userMessageIn("u", fmt.Sprintf("["+image+","+image+"]", photo, strings.Repeat("BBB_", 2000))))
	digest := sha256.Sum256([]byte("u"))
	for _, format := range []string{"openai", "responses", "anthropic", "gemini"} {
		path := promptPath + "r&attachmentMark=" + mark + "&format=" + format
		for query, second := range map[string]string{"": "BBB/BBB/", fmt.Sprintf("&leftOut=%x.1", digest[:4]): "could not be read"} {
			if got := string(h.must(200, "GET", path+query, "").body); !strings.Contains(got, mark+attachment.Digest([]byte(photo))) || !strings.Contains(got, second) {
				t.Errorf("%s%s: %.500s", format, query, got)
			}
		}
	}
}

func TestPromptCountsTheReasoningThatItSends(t *testing.T) {
	t.Parallel()
	h := start(t)
	long := strings.Repeat("hm ", 1000)
	for _, run := range []string{"a", "b", "c"} {
		thought := fmt.Sprintf(`{"type":"REASONING_MESSAGE_CHUNK","messageId":"%s-1-1-0","delta":%q}`, run, long)
		h.append(run, userMessageIn(run, `"Q"`), thought, storedReply(run+"-1-1", long), finished())
	}
	h.append("resumed", `{"type":"RUN_STARTED","threadId":"acme:t"}`, finished())
	h.append("d", userMessageIn("d", `"Q"`))
	for query, want := range map[string][2]int{ // replies, and those with reasoning
		"d&maxChars=5000":               {3, 0},
		"d&maxChars=5000&model=other":   {3, 0},
		"d&maxChars=5000&model=m":       {1, 1},
		"d&maxChars=20000&model=m":      {3, 3},
		"resumed&maxChars=1000&model=m": {1, 1},
	} {
		body := string(h.get(promptPath + query).body)
		if got := [2]int{strings.Count(body, `"Hi"`), strings.Count(body, long)}; got != want {
			t.Errorf("%s: got %v, want %v", query, got, want)
		}
	}
}

func TestAShortenedPromptRestoresNoThinking(t *testing.T) {
	t.Parallel()
	n := newNode(t, command.LevelLifetimes)
	h := serve(t, n)
	reply := `{"format":"anthropic","model":"m","messageId":"b-1-1","body":{"content":[` +
		`{"type":"thinking","thinking":"hm","signature":"SIGNED"},{"type":"text","text":"Hi","note":"OWN"}]}}`
	h.append("a", userMessageIn("a", `"`+strings.Repeat("long ", 1000)+`"`), finished())
	h.append("b", userMessageIn("b", `"Q"`), said("b-1-1-1", "Hi"), stepRecord("model:x#1", reply), finished())
	h.append("older", userMessageIn("c", `"Q"`))
	n.commit(command.RaiseLevel{Level: command.LevelConversations})
	h.append("newer", userMessageIn("d", `"Q"`))
	for query, want := range map[string]bool{"newer&maxChars=2000": false, "newer&maxChars=20000": true, "older&maxChars=2000": true} {
		got := string(h.get(promptPath + query + "&format=anthropic&model=m").body)
		if strings.Contains(got, "SIGNED") != want || !strings.Contains(got, "OWN") {
			t.Errorf("%s: want thinking: %t, got %s", query, want, got)
		}
	}
}

// foldCounter counts the projections that bypass the kept transcripts.
type foldCounter struct {
	gateway.Reader
	folds atomic.Int32
}

func (c *foldCounter) Fold(ctx context.Context, id event.RunID, kind projection.Kind, at *event.Offset, scope event.Scope) (projection.Fold, event.Offset, error) {
	c.folds.Add(1)
	return c.Reader.Fold(ctx, id, kind, at, scope)
}

func TestPromptReadsTheBranchAgainOnlyForLaterEvents(t *testing.T) {
	t.Parallel()
	var reader foldCounter
	h := start(t, func(c *gateway.Config) { reader.Reader, c.Reader = c.Reader, &reader })
	h.append("r", userMessageIn("u", `"Q"`), `{"type":"STEP_STARTED","stepName":"s"}`, stepRecord("s#1", "1"), said("a", "Hi"))
	for at, want := range map[string]int32{"1": 0, "3": 0, "4": 1} {
		if h.get(promptPath + "r&resultsAt=" + at); reader.folds.Swap(0) != want {
			t.Errorf("at %s: want %d folds", at, want)
		}
	}
}
