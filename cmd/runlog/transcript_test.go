package main

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/runlog/runlog/cmd/runlog/internal/cli"
	"github.com/runlog/runlog/internal/test/mocknode"
)

// TestControlCharacters: no form of output controls a terminal, and a pipe gets JSON as it is.
func TestControlCharacters(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(mocknode.WithLevel(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		io.WriteString(w, `{"runId":"r","messages":[{"id":"m","role":"user","content":"a`+"\u009b"+`b\u001bc"}]}`)
	}))
	defer server.Close()
	for _, c := range []struct{ form, screen, pipe string }{
		{"json", `a\u009bb\u001bc`, "a\u009bb\\u001bc"},
		{"openai", `a\u009bb\u001bc`, "a\u009bb\\u001bc"},
	} {
		for screen, want := range map[bool]string{true: c.screen, false: c.pipe} {
			var out strings.Builder
			run(t.Context(), []string{"transcript", "r", "-o", c.form, "--server", server.URL}, &cli.Terminal{Out: &out, Err: &out, Screen: screen})
			if !strings.Contains(out.String(), want) {
				t.Errorf("%s, screen %v: got %q, want %q", c.form, screen, out.String(), want)
			}
		}
	}
}
