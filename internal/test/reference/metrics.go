package reference

import (
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/runlog/runlog/docs"
)

const metricsHead = `# Metrics

Each node serves these metrics for [Prometheus](../howto/monitor.md). [A few more](../howto/monitor.md#metrics) exist only with certain flags, or during a repair.

`

// described finds the name, the help and the labels in the text of a [prometheus.Desc], which has no other accessor.
var described = regexp.MustCompile(`fqName: "(runlog_\w+)", help: ("(?:[^"\\]|\\.)*").*constLabels: \{(\w*).*variableLabels: \{(.*)\}\}`)

// Metrics returns the page with runlog's own metrics. It reads their descriptions, because a new node lacks some series.
func Metrics(metrics prometheus.Collector) string {
	descriptions := make(chan *prometheus.Desc)
	go func() {
		defer close(descriptions)
		metrics.Describe(descriptions)
	}()
	rows := map[string][]string{}
	for d := range descriptions {
		if m := described.FindStringSubmatch(d.String()); m != nil {
			help, _ := strconv.Unquote(m[2]) // the text was quoted with %q
			labels := strings.Fields(m[3] + " " + strings.ReplaceAll(m[4], ",", " "))
			rows[m[1]] = []string{"`" + m[1] + "`", strings.Join(labels, ", "), docs.Text(help)}
		}
	}
	return metricsHead + docs.Table([]string{"metric", "labels", "meaning"}, slices.SortedFunc(maps.Values(rows), slices.Compare))
}
