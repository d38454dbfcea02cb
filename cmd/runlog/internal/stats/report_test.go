package stats

import (
	"context"
	"encoding/csv"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/runlog/runlog/cmd/runlog/internal/cli"
	"github.com/runlog/runlog/event"
)

// reportOf reads pages that are given as JSON. It also returns the requests for them.
func reportOf(t *testing.T, q event.StatsQuery, pages ...string) (report *Report, requests []event.StatsQuery) {
	t.Helper()
	report = &Report{Query: q, Zone: time.UTC}
	err := report.Read(t.Context(), func(_ context.Context, q event.StatsQuery) (page event.Stats, err error) {
		requests = append(requests, q)
		return page, json.Unmarshal([]byte(pages[len(requests)-1]), &page)
	})
	if err != nil {
		t.Fatal(err)
	}
	return report, requests
}

func TestPagesAddUp(t *testing.T) {
	t.Parallel()
	const (
		day     = 24 * 60 * 60 * 1000
		figures = `"runs":{"failed":1},"toolCalls":2,"failedToolCalls":1,"inputTokens":10,"outputTokens":3,"cachedInputTokens":4,"p50Ms":7,"p99Ms":9`
		priced  = `"cost":{"usd":0.1,"complete":true}`
		lacking = `"cost":{"usd":0.2,"complete":false,"unpricedModels":["x"]}`
		doubled = `"runs":{"failed":2},"toolCalls":4,"failedToolCalls":2,"inputTokens":20,"outputTokens":6,"cachedInputTokens":8,` +
			`"cost":{"usd":0.3,"complete":false,"unpricedModels":["x"]}`
	)
	report, requests := reportOf(t, event.StatsQuery{Until: new(event.Time(day + 5)), By: event.ByCause},
		`{"since":25,"runs":{"failed":2},"tools":[{"name":"a","calls":1,"p50Ms":5},{"name":"b","calls":1,"denied":1,"p50Ms":5}],`+priced+`,
		"usage":[{"model":"m","inputTokens":10,"priceKey":"m",`+priced+`}],"archivedRuns":1,
		"intervals":[{"start":20,"end":30,`+figures+`,`+priced+`},{"start":30,"end":40,`+figures+`}],"groupsComplete":true,
		"groups":[{"value":"",`+figures+`},{"latestAt":28,"cause":":","hiddenRuns":1,"example":{"runId":"new"},`+figures+`,`+priced+`}]}`,
		`{"since":5,"complete":true,"runs":{"failed":1},"waits":{"host":1},"tools":[{"name":"b","calls":2,"failed":1,"p50Ms":6}],`+lacking+`,
		"usage":[{"model":"m","inputTokens":5}],"archivedRuns":2,
		"intervals":[{"start":10,"end":20,`+figures+`},{"start":20,"end":30,`+figures+`,`+lacking+`}],"groupsComplete":true,
		"groups":[{"latestAt":35,"cause":":","hiddenRuns":1,"example":{"runId":"slow"},`+figures+`,`+lacking+`}]}`)
	if next := requests[1]; *next.Since != 5 || *next.Until != 25 || next.By != event.ByCause {
		t.Errorf("the second request is %+v", next)
	}
	want, _ := reportOf(t, event.StatsQuery{}, `{"since":5,"complete":true,"runs":{"failed":3},"waits":{"host":1},"archivedRuns":3,
		"tools":[{"name":"b","calls":3,"failed":1,"denied":1},{"name":"a","calls":1,"p50Ms":5}],
		"usage":[{"model":"m","inputTokens":15,"priceKey":"m","cost":{"usd":0.1,"complete":false}}],
		"cost":{"usd":0.3,"complete":false,"unpricedModels":["x"]},
		"intervals":[{"start":10,"end":20,`+figures+`},{"start":20,"end":30,`+doubled+`},{"start":30,"end":40,`+figures+`}],"groupsComplete":true,
		"groups":[{"latestAt":35,"cause":":","hiddenRuns":2,"example":{"runId":"slow"},`+doubled+`},{"value":"",`+figures+`}]}`)
	gotJSON, _ := json.Marshal(report.Stats)
	wantJSON, _ := json.Marshal(want.Stats)
	if string(gotJSON) != string(wantJSON) {
		t.Errorf("the sum is\n%s, want\n%s", gotJSON, wantJSON)
	}
}

func TestCountsOfPagesSayIfTheyAreIncomplete(t *testing.T) {
	t.Parallel()
	report, _ := reportOf(t, event.StatsQuery{By: event.ByCause},
		`{"since":9,"groups":[{"cause":":","runs":{"failed":7},"messages":{"top":[{"text":"a","runs":4},{"text":"b","runs":2}],"otherRuns":1}}]}`,
		`{"since":5,"groups":[{"cause":":","runs":{"failed":4},"messages":{"top":[{"text":"c","runs":3},{"text":"a","runs":1}]}}]}`,
		`{"complete":true,"groups":[{"cause":":","runs":{"failed":1},"messages":{"top":[{"text":"b","runs":1}]}}]}`)
	want := "5 × a|3 × b|at least 3 × c|1 more"
	if got := strings.Join(frequentLines(&report.Stats.Groups[0]), "|"); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestCauseCountsTheStepsThatItLeavesOut(t *testing.T) {
	t.Parallel()
	report, _ := reportOf(t, event.StatsQuery{By: event.ByCause},
		`{"complete":true,"groups":[{"cause":":","runs":{"failed":15},"messages":{"top":[{"text":"m","runs":15}]},"steps":{"otherRuns":1,
		"top":[{"text":"a","runs":5},{"text":"b","runs":4},{"text":"c","runs":3},{"text":"d","runs":2}]}}]}`)
	want := "15 × m|5 × in the step a|4 × in the step b|3 × in the step c|3 more"
	if got := strings.Join(frequentLines(&report.Stats.Groups[0]), "|"); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestRestIsNoRowWithoutAName(t *testing.T) {
	t.Parallel()
	const rows = `"runs":{},"tools":[{"calls":1},{"calls":5,"rest":true}],"usage":[{"inputTokens":1},{"inputTokens":5,"rest":true}]}`
	report, _ := reportOf(t, event.StatsQuery{}, `{"since":9,`+rows, `{"complete":true,`+rows)
	tools, usage := report.Stats.Tools, report.Stats.Usage
	if len(tools) != 2 || !tools[1].Rest || tools[1].Calls != 10 || len(usage) != 2 || !usage[1].Rest || usage[1].InputTokens != 10 {
		t.Errorf("the sums are %+v and %+v", tools, usage)
	}
	var tables strings.Builder
	if err := report.PrintTables(&tables); err != nil || strings.Count(tables.String(), "(the rest)") != 2 {
		t.Errorf("%v:\n%s", err, &tables)
	}
}

func TestPagesKeepTheLimitOfGroups(t *testing.T) {
	t.Parallel()
	page := func(fields string, first, tokens int) string {
		var groups []string
		for n := range event.MaxGroups {
			groups = append(groups, fmt.Sprintf(`{"value":"%d","runs":{"completed":1},"inputTokens":%d}`, first+n, tokens))
		}
		return `{` + fields + `,"runs":{},"groupsComplete":true,"groups":[` + strings.Join(groups, ",") + `]}`
	}
	report, _ := reportOf(t, event.StatsQuery{By: event.ByTenant}, page(`"since":9`, 0, 1), page(`"complete":true`, 2, 5))
	groups := report.Stats.Groups
	if rest := groups[len(groups)-1]; len(groups) != event.MaxGroups+1 || !rest.Rest || rest.Value != nil || rest.InputTokens != 2 {
		t.Errorf("%d groups end with %+v", len(groups), rest)
	}
	var notes strings.Builder
	if report.PrintNotes(&notes); !strings.Contains(notes.String(), "The ranking is incomplete") {
		t.Errorf("the notes are %q", notes.String())
	}
}

func TestTextsStayTextInCSV(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"=1+1": "'=1+1", " @x": "' @x", "-5": "'-5", "＝1": "'＝1", "a;=1": "a;'=1", "a\t\"+1": "a\t'\"+1", "a,\"b\"\nc": "a,\"b\"\nc", "a=b": "a=b",
		"a\rb": "a\rb",
	} {
		quoted, _ := json.Marshal(text)
		report, _ := reportOf(t, event.StatsQuery{By: event.ByCause}, strings.ReplaceAll(`{"complete":true,"groups":[{"value":T,"exception":T,
			"cost":{"unpricedModels":[T]},"cause":":","messages":{"top":[{"text":T}]},"steps":{"top":[{"text":T}]},"example":{"runId":T,"step":T,"message":T}}]}`, "T", string(quoted)))
		var out strings.Builder
		if err := report.PrintCSV(&cli.Terminal{Out: &out}); err != nil {
			t.Fatal(err)
		}
		rows, err := csv.NewReader(strings.NewReader(out.String())).ReadAll()
		if err != nil || strings.Count("|"+strings.Join(rows[1], "||")+"|", "|"+want+"|") != 8 {
			t.Errorf("%q gives %q, %v", text, rows, err)
		}
	}
}
