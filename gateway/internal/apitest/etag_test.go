package apitest

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
)

// A response that the client has already is not sent again, no matter which encoding the client got.
func TestCachedResponsesAreNotSentAgain(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.run("r", `{"type":"TEXT_MESSAGE_START","messageId":"m"}`, `{"type":"TEXT_MESSAGE_CONTENT","messageId":"m","delta":"`+strings.Repeat("a", 4096)+`"}`)
	h.must(201, "PUT", chat, `["`+strings.Repeat("b", 4096)+`"]`, asJSON...)
	for _, path := range []string{"/v1/runs/r/transcript", chat + "?offset=-1"} {
		tags := map[string]bool{}
		for _, encoding := range []string{"identity", "gzip", "zstd"} {
			first := h.must(200, "GET", path, "", "Accept-Encoding", encoding)
			tag := first.header.Get("ETag")
			if got := first.header.Get("Content-Encoding"); encoding != "identity" && got != encoding || tags[tag] {
				t.Errorf("%s: asked for %s, got %q with ETag %s", path, encoding, got, tag)
			}
			tags[tag] = true
			for _, sent := range []string{tag, "W/" + tag, `"other", ` + tag} { // proxies make ETags weak
				again := h.must(304, "GET", path, "", "Accept-Encoding", encoding, "If-None-Match", sent)
				if got := again.header.Get("ETag"); !strings.HasSuffix(sent, got) {
					t.Errorf("%s: sent %s, got %s", path, sent, got)
				}
			}
		}
		h.must(200, "GET", path, "", "If-None-Match", `"another"`)
	}
}

// The ETags of a run do not fit a later run with its id and its length, even if the cluster no longer forgets.
func TestETagsOfAForgottenRun(t *testing.T) {
	t.Parallel()
	h := start(t)
	const stream = "/v1/stream/runs/r"
	h.run("r", custom(1), finished())
	tags := map[string]string{}
	for _, path := range []string{"/v1/runs/r/transcript", stream} {
		tags[path] = h.must(200, "GET", path, "").header.Get("ETag")
	}
	for _, c := range []command.Command{
		command.SetRetention{ForgetAfterMs: new(int64)}, command.DeleteRun{Run: "r"}, command.ForgetRun{Run: "r"}, command.SetRetention{},
	} {
		h.node.commit(c)
	}
	h.run("r", custom(2), finished())
	for path, tag := range tags {
		if r := h.get(path, "If-None-Match", tag); r.status != 200 {
			t.Errorf("%s: %s", path, r)
		}
	}
	h.problem(412, "precondition_failed", "DELETE", stream, "", "If-Match", tags[stream])
	tag := h.get(stream).header.Get("ETag")
	h.must(204, "DELETE", stream, "", "If-Match", tag)
	h.problem(410, "run_deleted", "DELETE", stream, "", "If-Match", tag)
}

// Three clusters write other events at the same offsets: the one that is lost, and two restores of its backup.
func TestETagsAfterARestore(t *testing.T) {
	t.Parallel()
	const run = "/v1/stream/runs/r"
	lost, began := map[string][]string{}, event.Time(time.Now().UnixMilli())
	for n := range 3 {
		h := start(t)
		h.node.now = began + 60_000
		h.run("r")
		h.must(201, "PUT", chat, "", asJSON...)
		if h.node.skip(time.Duration(n) * time.Second); n > 0 {
			h.node.commit(command.Refound{ClusterID: "restored"})
			h.node.commit(command.LeaderStart{Term: 2})
		}
		h.append("r", custom(n))
		h.must(204, "POST", chat, custom(n), asJSON...)
		for _, path := range []string{"/v1/runs/r/transcript", run, chat} {
			own := h.must(200, "GET", path, "", "If-None-Match", strings.Join(lost[path], ",")).header.Get("ETag")
			h.must(304, "GET", path, "", "If-None-Match", own)
			lost[path] = append(lost[path], own)
		}
		for _, path := range []string{run, chat} {
			for _, tag := range lost[path][:n] {
				h.problem(412, "precondition_failed", "POST", path, custom(9), "Content-Type", "application/json", "If-Match", tag)
			}
			h.must(204, "POST", path, custom(9), "Content-Type", "application/json", "If-Match", lost[path][n])
		}
	}
}

// Two clusters give the same generations to their streams, and the same offsets to their changes.
func TestETagsOfAnotherCluster(t *testing.T) {
	t.Parallel()
	var clusters []*harness
	for n, id := range []string{"deleted", "new"} {
		h := start(t)
		h.node.commit(command.LeaderStart{Term: 1, ClusterID: id})
		h.must(201, "PUT", chat, custom(n), asJSON...)
		h.run("r", custom(n))
		clusters = append(clusters, h)
	}
	old, h := clusters[0], clusters[1]
	for _, path := range []string{chat, "/v1/stream/runs/r", "/v1/stream/_runs"} {
		h.must(200, "GET", path, "", "If-None-Match", old.get(path).header.Get("ETag"))
		h.must(304, "GET", path, "", "If-None-Match", h.get(path).header.Get("ETag"))
	}
	for _, method := range []string{"GET", "HEAD"} {
		h.problem(412, "precondition_failed", "DELETE", chat, "", "If-Match", old.do(method, chat, "").header.Get("ETag"))
	}
}

// During an upgrade, a program can read through one version and write through the other.
func TestETagsOfOlderNodes(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.must(201, "PUT", chat, custom(0), asJSON...)
	s, err := h.node.Stream(t.Context(), event.StreamName(strings.TrimPrefix(chat, "/v1/stream/")))
	if err != nil {
		t.Fatal(err)
	}
	olderForm := regexp.MustCompile(`^"` + string(s.Generation) + `:\d+:1"$`)
	if tag := h.get(chat).header.Get("ETag"); !olderForm.MatchString(tag) {
		t.Errorf("an older node cannot read %s", tag)
	}
	older := `"` + string(s.Generation) + `:0:1"`
	h.must(200, "GET", chat, "", "If-None-Match", older)
	h.must(204, "POST", chat, custom(1), "Content-Type", "application/json", "If-Match", older)
}
