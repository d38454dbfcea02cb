package monitoring

import (
	"context"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/template"
	"github.com/prometheus/prometheus/util/annotations"
)

// TestAlertsOnKubernetes: with the annotations of the manifest, the nodes share a job with other pods, and a missing pod is no target.
func TestAlertsOnKubernetes(t *testing.T) {
	const silent, manual = `runlog_raftlog_member_unreachable{member="runlog-0"} 1`, " http://10.0.0.4:4437/docs/howto/monitor.md#"
	foreign := slices.Concat(scraped(t, "10.0.0.1:80", "up 1", "process_start_time_seconds 1"), scraped(t, "10.0.0.2:80", "up 0"))
	leader := func(more ...string) samples {
		return scraped(t, "10.0.0.4:9437", append(more, "up 1", "runlog_raftlog_term 2", "runlog_raftlog_leader 1")...)
	}
	const down = "runlog-0 does not answer, or is under repair" + manual + "runlognodedown"
	for name, c := range map[string]struct {
		nodes samples
		want  string
	}{
		"all is well":        {leader(`runlog_raftlog_member_unreachable{member="runlog-0"} 0`), ""},
		"a target vanishes":  {slices.Concat(leader(silent), scraped(t, "10.0.0.5:9437", silent)), down},
		"a pod crashes":      {slices.Concat(scraped(t, "10.0.0.3:9437", "up 0"), leader(silent)), down},
		"all targets vanish": {nil, "No node leads; nothing can be written http:///docs/howto/monitor.md#runlognoleader"},
		"no scrub has ended": {
			leader("process_start_time_seconds 1", "runlog_scrubbed_timestamp_seconds 0"),
			"10.0.0.4:9437 has not checked its disk for three days" + manual + "runlogscruboverdue",
		},
	} {
		if got := strings.Join(alerts(t, slices.Concat(foreign, c.nodes)), "\n"); got != c.want {
			t.Errorf("%s:\ngot  %s\nwant %s", name, got, c.want)
		}
	}
}

// alerts returns the summary and the link of each alert that the samples raise.
func alerts(t *testing.T, present samples) (raised []string) {
	for _, rule := range loadRules(t) {
		found, err := present.query(t.Context(), rule.Expr, now)
		if err != nil {
			t.Fatalf("%s: %v", rule.Alert, err)
		}
		for _, sample := range found {
			text := "{{$labels := .Labels}}{{$value := .Value}}" + rule.Annotations["summary"] + " " + rule.Annotations["runbook_url"]
			data := template.AlertTemplateData(sample.Metric.Map(), nil, "", sample)
			alert, err := template.NewTemplateExpander(t.Context(), text, rule.Alert, data, 0, present.query, new(url.URL), nil).Expand()
			if err != nil {
				t.Fatalf("%s: %v", rule.Alert, err)
			}
			raised = append(raised, alert)
		}
	}
	return raised
}

var now = time.Unix(1_000_000, 0)

// samples is what Prometheus knows now. Its own store for tests would need the libraries of three clouds.
type samples []promql.Series

// scraped returns the samples of a pod.
func scraped(t *testing.T, instance string, lines ...string) (all samples) {
	for _, line := range lines {
		metric, values, err := parser.NewParser(parser.Options{}).ParseSeriesDesc(line)
		if err != nil {
			t.Fatal(err)
		}
		metric = labels.NewBuilder(metric).Set("job", "kubernetes-pods").Set("instance", instance).Labels()
		all = append(all, promql.Series{Metric: metric, Floats: []promql.FPoint{{T: now.UnixMilli(), F: values[0].Value}}})
	}
	return all
}

// query evaluates an expression with the engine of Prometheus.
func (s samples) query(ctx context.Context, expr string, _ time.Time) (promql.Vector, error) {
	engine := promql.NewEngine(promql.EngineOpts{MaxSamples: 1000, Timeout: time.Minute})
	store := &storage.MockQueryable{MockQuerier: &storage.MockQuerier{SelectMockFunction: s.matching}}
	query, err := engine.NewInstantQuery(ctx, store, nil, expr, now)
	if err != nil {
		return nil, err
	}
	return query.Exec(ctx).Vector()
}

func (s samples) matching(_ bool, _ *storage.SelectHints, matchers ...*labels.Matcher) storage.SeriesSet {
	differs := func(series promql.Series) bool { return !labels.Selector(matchers).Matches(series.Metric) }
	return &seriesSet{all: slices.DeleteFunc(slices.Clone(s), differs)}
}

type seriesSet struct {
	all  samples
	read int
}

func (s *seriesSet) Next() bool {
	s.read++
	return s.read <= len(s.all)
}

func (s *seriesSet) At() storage.Series                { return promql.NewStorageSeries(s.all[s.read-1]) }
func (s *seriesSet) Err() error                        { return nil }
func (s *seriesSet) Warnings() annotations.Annotations { return nil }
