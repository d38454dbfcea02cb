package apitest

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/accesskey"
	"github.com/runlog/runlog/event/reads"
	"github.com/runlog/runlog/gateway/attachment"
	"github.com/runlog/runlog/internal/test/tier"
	"github.com/runlog/runlog/projection"
)

// frontendCopy is what a frontend has of a branch.
type frontendCopy struct {
	Messages                 []json.RawMessage
	RunIDs                   []event.RunID
	MessagesKept, RunIDsKept int
	Known                    string
	MissingRunID             event.RunID
}

// update reads what the frontend lacks of a transcript.
func (p *frontendCopy) update(h *harness, path string) {
	h.t.Helper()
	got := decodeResponse[frontendCopy](h.t.(*testing.T), h.must(200, "GET", path+"&known="+p.Known, ""))
	got.Messages, got.RunIDs = slices.Concat(p.Messages[:got.MessagesKept], got.Messages), slices.Concat(p.RunIDs[:got.RunIDsKept], got.RunIDs)
	*p = got
}

func TestAFrontendGetsOnlyNewMessages(t *testing.T) {
	t.Parallel()
	h := start(t)
	var branch, thread frontendCopy
	for i := range 10 {
		id := fmt.Sprint("r", i)
		h.enqueue(id, "t", "")
		h.append(id, said(id+"-answer", "text"), finished())
		branch.update(h, "/v1/runs/"+id+"/transcript?scope=branch")
		thread.update(h, "/v1/threads/t?limit=1")
		if got := []int{branch.MessagesKept, thread.MessagesKept, 2 * branch.RunIDsKept, len(branch.Messages) - 2}; slices.Max(got) != 2*i || slices.Min(got) != 2*i {
			t.Errorf("turn %d: %v", i, got)
		}
	}
	h.enqueue("edit", "t", `,"parentRunId":"r7"`)
	if branch.update(h, "/v1/runs/edit/transcript?scope=branch"); branch.MessagesKept != 16 || len(branch.Messages) != 17 {
		t.Errorf("after an edit, %d of %d messages were kept", branch.MessagesKept, len(branch.Messages))
	}
	h.has(h.get("/v1/threads/t?known=-1.0-99.x-y"), "messagesKept", "0", "messages.#", "21")
	h.problem(400, "bad_request", "GET", "/v1/threads/t?known=&messages=2", "")
	h.problem(400, "bad_request", "GET", "/v1/runs/r1/transcript?known=", "")
}

// The branch that a node keeps and the copy of a frontend are equal to a branch that is computed anew, whatever happens to the thread.
func TestKeptBranches(t *testing.T) {
	tier.Large(t)
	t.Parallel()
	h := start(t)
	const circleOfParents = 639343282
	seeds := tier.Seeds(8, 8)
	if !slices.Contains(seeds, circleOfParents) {
		seeds = append(seeds, circleOfParents)
	}
	for _, seed := range seeds {
		random, thread := rand.New(rand.NewPCG(seed, 0)), fmt.Sprint("t", seed, ":")
		var page frontendCopy
		runs := []string{thread + "0"}
		h.enqueue(runs[0], thread, "")
		recent := func() string { return runs[len(runs)-1-min(len(runs)-1, int(random.ExpFloat64()))] }
		for step := range 80 {
			if created := changeThread(h, random, thread, fmt.Sprint(thread, len(runs)), recent(), step); created != "" {
				runs = append(runs, created)
			}
			id := event.RunID(recent())
			run, err := h.node.RunHead(t.Context(), id)
			if err != nil {
				continue // it was deleted
			}
			at := min(run.Tail, []event.Offset{1, run.Tail, run.Tail}[random.IntN(3)])
			want, err := h.node.FoldBranch(t.Context(), id, projection.KindTranscript, &at)
			if err != nil {
				t.Fatal(err)
			}
			page.update(h, fmt.Sprintf("/v1/runs/%s/transcript?scope=branch&at=%d", url.PathEscape(string(id)), at))
			sameRuns := slices.EqualFunc(page.RunIDs, want.Runs, func(id event.RunID, r projection.ThreadRun) bool { return id == r.RunID })
			if got, wanted := fmt.Sprintf("%s", page.Messages), fmt.Sprintf("%s", projection.History(want.Folds[0])); got != wanted || !sameRuns || page.MissingRunID != want.Missing {
				t.Fatalf("seed %d, step %d: the branch of %s has %v, lacks %q, and has %s, want %v, %q and %s",
					seed, step, id, page.RunIDs, page.MissingRunID, got, want.Runs, want.Missing, wanted)
			}
		}
	}
}

// changeThread tries one random change, which the node may refuse. It returns the run that it has created, if any.
func changeThread(h *harness, random *rand.Rand, thread, next, other string, step int) string {
	path := "/v1/runs/" + url.PathEscape(other)
	var r httpResponse
	switch n := random.IntN(20); {
	case n < 6:
		position := []string{"", "", enqueue, enqueue, enqueue, `,"newBranch":true`, `,"parentRunId":"` + other + `"`, fmt.Sprintf(`,"parentRunId":"%s%d"`, thread, step/2)}
		r = h.do("POST", "/v1/runs", fmt.Sprintf(`{"runId":%q,"threadId":%q,"input":{"messages":[{"id":%[1]q,"role":"user","content":"hi"}]}%[3]s}`, next, thread, position[random.IntN(len(position))]))
	case n < 8:
		r = h.do("POST", path+"/retry", "")
	case n == 8:
		h.do("DELETE", path, "")
	case n == 9:
		h.do("POST", path+"/cancel", "")
	default:
		view, err := h.node.Thread(h.t.Context(), event.ThreadID(thread), reads.ThreadQuery{Limit: 1})
		if err == nil && view.ActiveRun != nil {
			end := []string{"", finished(), finished(), `{"type":"RUN_ERROR","message":"no"}`}[random.IntN(4)]
			h.do("POST", "/v1/runs/"+url.PathEscape(string(view.ActiveRun.RunID))+"/events", said(fmt.Sprint("a", step%7), fmt.Sprint(step))+"\n"+end)
		}
	}
	if r.status != 201 {
		return ""
	}
	return r.json(h.t, "runId").(string)
}

func TestAClaimHasALongHistory(t *testing.T) {
	t.Parallel()
	h, long := start(t), strings.Repeat("word ", 100_000)
	for _, thread := range []string{"a", "b"} {
		h.append(thread+"1", startIn(thread), said("m", long), finished())
		h.enqueue(thread+"2", thread, "")
	}
	h.has(h.claim(""), "runs.#.messages.#.id", `[["m","a2"],["m","b2"]]`, "runs.1.messages.0.content", `"`+long+`"`)
}

func TestAClaimCanLeaveOutALongHistory(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.append("a1", startIn("a"), said("m", strings.Repeat("word ", 1000)), finished())
	h.enqueue("a2", "a", "")
	h.enqueue("b1", "b", "")
	h.problem(400, "bad_request", "POST", "/v1/claims?messageBytes=-1", `{"holder":"h"}`)
	got := h.must(200, "POST", "/v1/claims?messageBytes=2000", `{"holder":"h","max":2}`)
	h.has(got, "runs.#.messages.0.id", `["b1"]`, "runs.#.input.messages.0.id", `["a2","b1"]`, "runs.#.records", "[[],[]]")
}

const pageMark = "a-mark-of-this-page"

func askWithFile(run, file string) string {
	return fmt.Sprintf(`{"runId":%q,"threadId":"t","onBusy":"enqueue","input":{"messages":[{"id":%[1]q,"role":"user","content":[`+
		`{"type":"document","source":{"type":"data","value":%q,"mimeType":"application/pdf"},"metadata":{"filename":"a.pdf"}}]}]}}`, run, file)
}

func TestAttachmentMarks(t *testing.T) {
	t.Parallel()
	root := accesskey.New()
	h := start(t, secured(root))
	with := func(grants string) []string {
		return []string{"Authorization", "Bearer " + ticketOf(t, root, grants), "Accept", "text/event-stream"}
	}
	all, page := []string{"Authorization", "Bearer " + root.Text()}, with(`[{"may":["read"],"thread":"t"}]`)
	files := map[string]string{"open": strings.Repeat("AAAA", 2000), "queued": strings.Repeat("BBBB", 100_000)}
	digest := func(run string) string { return attachment.Digest([]byte(files[run])) }
	for _, run := range []string{"open", "queued"} {
		h.must(201, "POST", "/v1/runs", askWithFile(run, files[run]), all...)
	}
	for path, run := range map[string]string{
		"/v1/threads/t?": "queued", "/v1/threads/t?known=": "open", "/v1/threads/t/events?live=false": "open",
		"/v1/runs/open/transcript?scope=branch": "open", "/v1/runs/open/events?live=false": "open", "/v1/runs/queued/events?live=false": "queued",
	} {
		whole, marked := string(h.must(200, "GET", path, "", page...).body), string(h.must(200, "GET", path+"&attachmentMark="+pageMark, "", page...).body)
		if !strings.Contains(whole, files[run]) || !strings.Contains(marked, `"value":"`+pageMark+digest(run)+`"`) || len(marked) > 4000 {
			t.Errorf("%s: %.2000s", path, marked)
		}
	}
	path := "/v1/threads/t/attachments?digests=" + digest("open") + "," + digest("queued") + "," + digest("none")
	got := decodeResponse[struct{ Attachments map[string]string }](t, h.must(200, "GET", path, "", page...)).Attachments
	if len(got) != 2 || got[digest("open")] != files["open"] || got[digest("queued")] != files["queued"] {
		t.Errorf("%d attachments", len(got))
	}
	h.has(h.must(200, "GET", strings.Replace(path, "/t/", "/other/", 1), "", all...), "attachments", "{}")
	onlyRun := with(`[{"may":["read"],"run":"open"}]`)
	h.must(403, "GET", path, "", onlyRun...)
	if r := h.must(200, "GET", "/v1/runs/open/events?live=false&attachmentMark="+pageMark, "", onlyRun...); !strings.Contains(string(r.body), files["open"]) {
		t.Errorf("a reader that cannot get the attachment has got %s", r)
	}
	for _, path := range []string{"/v1/threads/t/attachments", "/v1/threads/t?attachmentMark=short", "/v1/runs/open/events?attachmentMark=" + pageMark} {
		h.problem(400, "bad_request", "GET", path, "", all...)
	}
}

func TestTheRefusalNamesALargeAttachment(t *testing.T) {
	tier.Large(t)
	h := start(t)
	for size, want := range map[int]string{17_000_004: `the attachment "a.pdf" has 12.8 MB`, 18_000_000: "the request has 18.0 MB"} {
		r := h.problem(413, "too_large", "POST", "/v1/runs", askWithFile("r", strings.Repeat("A", size)))
		if detail := r.json(t, "detail").(string); !strings.Contains(detail, want) || r.json(t, "limit") == nil {
			t.Errorf("%s does not say %s", r, want)
		}
	}
}
