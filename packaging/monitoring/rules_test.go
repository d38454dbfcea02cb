package monitoring

import (
	"context"
	"encoding/json"
	"log/slog"
	"net/url"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/rulefmt"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/template"
)

const docs = "../../docs"

func loadRules(t *testing.T) []rulefmt.Rule {
	t.Helper()
	groups, errs := rulefmt.ParseFile(docs+"/howto/alarms/rules.yml", false, model.UTF8Validation, parser.NewParser(parser.Options{}), slog.New(slog.DiscardHandler))
	if len(errs) > 0 {
		t.Fatal(errs)
	}
	return groups.Groups[0].Rules
}

// TestRules: Prometheus accepts the rules, and the link of each alarm leads to its page on a node that is up.
func TestRules(t *testing.T) {
	query := func(context.Context, string, time.Time) (promql.Vector, error) {
		return promql.Vector{{Metric: labels.FromStrings("instance", "n2:4437"), F: 1}}, nil
	}
	for _, r := range loadRules(t) {
		link, err := template.NewTemplateExpander(t.Context(), r.Annotations["runbook_url"], r.Alert, nil, 0, query, new(url.URL), nil).Expand()
		if err != nil {
			t.Errorf("%s: %v", r.Alert, err)
			continue
		}
		page, found := strings.CutPrefix(link, "http://n2:4437/docs/")
		page, _, _ = strings.Cut(page, "#")
		if _, err := os.Stat(docs + "/" + page); !found || err != nil {
			t.Errorf("%s links to %s: %v", r.Alert, link, err)
		}
	}
}

// TestDashboard: each query is valid. A test in server checks that its metrics exist.
func TestDashboard(t *testing.T) {
	b, err := os.ReadFile("grafana.json")
	if err != nil {
		t.Fatal(err)
	}
	var board struct {
		Panels []struct {
			Title   string
			Type    string
			Targets []struct{ Expr string }
		}
	}
	if err := json.Unmarshal(b, &board); err != nil {
		t.Fatal(err)
	}
	queries := 0
	for _, p := range board.Panels {
		if p.Type != "row" && len(p.Targets) == 0 {
			t.Errorf("%s has no query", p.Title)
		}
		for _, target := range p.Targets {
			queries++
			expr := strings.NewReplacer("$__rate_interval", "5m", "$__range", "1h").Replace(target.Expr)
			if _, err := parser.NewParser(parser.Options{}).ParseExpr(expr); err != nil {
				t.Errorf("%s: %v", p.Title, err)
			}
		}
	}
	if queries < 20 {
		t.Errorf("only %d queries found", queries)
	}
}
