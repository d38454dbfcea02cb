package manual

import (
	"fmt"
	"strings"
	"testing"

	"github.com/runlog/runlog/docs"
)

func TestSharedRows(t *testing.T) {
	t.Parallel()
	server, own := []string{"server", "URL"}, []string{"limit", "bytes"}
	runs, threads := []string{"limit", "runs"}, []string{"limit", "threads"}
	var shared docs.SharedRows
	sections := [][][]string{{server, threads}, {server, threads}, {server, threads}, {server, runs}, {runs}, {own}}
	for i, rows := range sections {
		shared.Add(fmt.Sprint(i), rows)
	}
	for _, c := range []struct{ got, want string }{
		{fmt.Sprintf("%q", shared.Common()), `[["server" "URL" "4, 5"]]`},
		{fmt.Sprintf("%q", shared.Shared()), `[["limit" "threads" ""] ["limit" "runs" "3, 4"]]`},
		{fmt.Sprint(shared.Split([][]string{server, runs})), "[] [limit]"},
		{fmt.Sprint(shared.Split([][]string{own})), "[[limit bytes]] []"},
	} {
		if c.got != c.want {
			t.Errorf("got %s, want %s", c.got, c.want)
		}
	}
}

func TestFlagsAndParametersStandOnce(t *testing.T) {
	t.Parallel()
	seen := map[string]bool{}
	for line := range strings.Lines(page(t, "reference/flags.md") + page(t, "reference/routes.md")) {
		isParameter := strings.Contains(line, " | query | ") || strings.Contains(line, " | header | ")
		if isParameter || strings.HasPrefix(line, "| `-") {
			if seen[line] {
				t.Errorf("this row is repeated: %s", line)
			}
			seen[line] = true
		}
	}
	if len(seen) < 100 {
		t.Errorf("only %d rows found", len(seen))
	}
}
