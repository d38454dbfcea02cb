package apitest

import (
	"regexp"
	"strings"
	"testing"

	"github.com/runlog/runlog/internal/test/tier"
)

// Every address of the web UI returns the same HTML. Its files have addresses with the hash of all files.
func TestWebUI(t *testing.T) {
	t.Parallel()
	h := start(t)
	shell := h.must(200, "GET", "/ui", "")
	for _, path := range []string{"/ui/", "/ui/runs/a%2Fb?at=7", "/ui/threads/<b>", "/ui/anything/else"} {
		if r := h.must(200, "GET", path, ""); string(r.body) != string(shell.body) || r.header.Get("Content-Type") != "text/html; charset=utf-8" {
			t.Errorf("%s: %s", path, r)
		}
	}
	files := regexp.MustCompile(`/ui/assets/[0-9a-f]+/[^"]+`).FindAllString(string(shell.body), -1)
	if len(files) < 3 {
		t.Fatalf("the page names only %q", files)
	}
	for _, file := range files {
		r := h.must(200, "GET", file, "")
		if !strings.Contains(r.header.Get("Cache-Control"), "immutable") || len(r.body) == 0 {
			t.Errorf("%s: %v", file, r.header)
		}
	}
	h.problem(404, "not_found", "GET", "/ui/assets/0123456789abcdef/app.js", "")
	h.problem(404, "not_found", "GET", files[0]+"x", "")
}

// The web UI can load files only from its node, can run no script in its markup, and no other page can frame it.
func TestWebUIPolicy(t *testing.T) {
	t.Parallel()
	rules := start(t).must(200, "GET", "/ui", "").header.Get("Content-Security-Policy")
	for _, want := range []string{"default-src 'none'", "script-src 'self';", "style-src 'self';", "connect-src 'self';", "frame-ancestors 'none'"} {
		if !strings.Contains(rules, want) {
			t.Errorf("%q does not have %q", rules, want)
		}
	}
	if strings.Contains(rules, "unsafe") {
		t.Error(rules)
	}
}

// The node serves its manual as web pages, and no other files.
func TestManual(t *testing.T) {
	tier.Large(t)
	t.Parallel()
	h := start(t)
	page := string(h.must(200, "GET", "/docs/howto/monitor.md", "").body)
	page += string(h.must(200, "GET", "/docs/reference/metrics.md", "").body)
	for _, part := range []string{"<title>Monitor a cluster – runlog</title>", `<h3 id="runlognoleader">`, `aria-current="page">Metrics<`, "<td><code>runlog_gateway_request_seconds</code></td>\n<td>route, status</td>"} {
		if !strings.Contains(page, part) {
			t.Errorf("the page has no %s:\n%s", part, page)
		}
	}
	h.must(200, "GET", "/docs", "")
	h.must(200, "GET", "/docs/howto/alarms/rules.yml", "")
	h.must(404, "GET", "/docs/nowhere.md", "")
	h.must(404, "GET", "/docs/../go.mod", "")
	h.must(404, "GET", "/docs/source/go.mod", "")
}
