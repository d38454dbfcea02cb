package server_test

import (
	"context"
	"io"
	"net/http"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/docs"
	"github.com/runlog/runlog/internal/freeport"
	"github.com/runlog/runlog/server"
)

// Prometheus sees an increase only between two samples. So each counter that an alarm watches must exist on a node on
// which nothing has gone wrong yet.
func TestCountersOfAlarmsExistFromTheStart(t *testing.T) {
	t.Parallel()
	rules, err := docs.Pages.ReadFile("howto/alarms/rules.yml")
	if err != nil {
		t.Fatal(err)
	}
	counters := regexp.MustCompile(`(?:increase|rate)\((\w+)(?:\{(\w+)=~?"([\w|]+)"\})?\[`).FindAllStringSubmatch(string(rules), -1)
	if n := strings.Count(string(rules), "increase(") + strings.Count(string(rules), "rate("); n == 0 || n != len(counters) {
		t.Fatalf("the rules have %d counters, and this test understands %d", n, len(counters))
	}
	metrics := getFromNewNode(t, "/metrics")
	for _, c := range counters {
		for value := range strings.SplitSeq(c[3], "|") {
			series := `(?m)^` + c[1] + `[ {]`
			if value != "" {
				series += `.*\b` + c[2] + `="` + value + `"`
			}
			if !regexp.MustCompile(series).Match(metrics) {
				t.Errorf("a new node has no %s %s", c[1], value)
			}
		}
	}
}

// The manual of a node describes each metric that the alarms and the dashboard use.
func TestMetricsOfAlarmsAndDashboardExist(t *testing.T) {
	t.Parallel()
	page := string(getFromNewNode(t, "/docs/reference/metrics.md", "/docs/howto/monitor.md"))
	for _, file := range []string{"../docs/howto/alarms/rules.yml", "../packaging/monitoring/grafana.json"} {
		text, err := os.ReadFile(file)
		names := regexp.MustCompile(`(runlog_[a-z_]+?)(?:_bucket|_sum|_count)?\b`).FindAllStringSubmatch(string(text), -1)
		if err != nil || len(names) < 20 {
			t.Fatalf("%s has %d metrics: %v", file, len(names), err)
		}
		for _, name := range names {
			if !strings.Contains(page, "<td><code>"+name[1]+"</code></td>") {
				t.Errorf("%s uses %s, which is in no table of the manual", file, name[1])
			}
		}
	}
}

// In Kubernetes, the nodes share their job with other pods. These have the metrics of a process, too.
func TestDashboardShowsNoOtherPods(t *testing.T) {
	t.Parallel()
	board, err := os.ReadFile("../packaging/monitoring/grafana.json")
	selectors := regexp.MustCompile(`\w+\{job=[^}]*\}`).FindAllString(string(board), -1)
	if err != nil || len(selectors) < 20 {
		t.Fatalf("the dashboard has %d selectors: %v", len(selectors), err)
	}
	for _, selector := range selectors {
		if !strings.HasPrefix(selector, "runlog_") && !strings.Contains(selector, "$instance") {
			t.Errorf("%s selects every pod of the job", selector)
		}
	}
	if strings.Contains(string(board), `"allValue"`) {
		t.Error("$instance must list the nodes, and be no wildcard")
	}
}

// getFromNewNode returns the bodies of the paths, one after the other.
func getFromNewNode(t *testing.T, paths ...string) (bodies []byte) {
	t.Helper()
	me := server.Member{ID: "n1"}
	for _, addr := range []*string{&me.HTTP, &me.Raft} {
		var err error
		if *addr, err = freeport.Addr(); err != nil {
			t.Fatal(err)
		}
	}
	cfg := server.Config{ID: me.ID, Dir: t.TempDir(), HTTPAddr: me.HTTP, RaftAddr: me.Raft, Bootstrap: []server.Member{me}}
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { defer stop(); ended <- server.Run(ctx, cfg) }()
	defer func() {
		stop()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	}()
	cl, err := client.New(client.Config{Servers: []string{"http://" + me.HTTP}, RetryFor: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := cl.CreateRun(ctx, client.NewRun{RunID: "r"}); err != nil { // waits until the node serves
		t.Fatal(err)
	}
	for _, path := range paths {
		bodies = append(bodies, bodyOf(t, "http://"+me.HTTP+path)...)
	}
	return bodies
}

func bodyOf(t *testing.T, url string) []byte {
	t.Helper()
	resp, err := http.Get(url)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return body
}
