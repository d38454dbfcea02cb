package main

import (
	"bytes"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/runlog/runlog/cmd/runlog/internal/cli"
	"github.com/runlog/runlog/internal/test/mocknode"
)

// TestRetentionAfterRestore: a restored cluster purges nothing until the retention is set again. The command that sets
// it must not say that it is still suspended.
func TestRetentionAfterRestore(t *testing.T) {
	t.Parallel()
	response := `{"maxAgeMs":86400000,"maxRuns":null,"suspended":true}`
	server := httptest.NewServer(mocknode.WithLevel(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPut {
			response = `{"maxAgeMs":172800000,"maxRuns":null}`
		}
		w.Header().Set("Content-Type", "application/json")
		io.WriteString(w, response)
	}))
	defer server.Close()
	for _, c := range []struct {
		flags []string
		want  string
	}{
		{nil, "ended runs: max age 1d, max runs none\nsuspended because the cluster was restored or recovered; set the retention again to continue\n"},
		{[]string{"--max-age", "2d"}, "ended runs: max age 2d, max runs none\n"},
	} {
		var out, errs bytes.Buffer
		args := append([]string{"cluster", "retention", "--server", server.URL}, c.flags...)
		if code := run(t.Context(), args, &cli.Terminal{In: nil, Out: &out, Err: &errs}); code != 0 || out.String() != c.want {
			t.Errorf("%q: exit code %d, output %q, errors %q", c.flags, code, out.String(), errs.String())
		}
	}
}
