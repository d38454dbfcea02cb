package telemetry

import (
	"strings"
	"sync"
	"time"

	gometrics "github.com/hashicorp/go-metrics/compat"
	"github.com/prometheus/client_golang/prometheus"
)

// sink turns the samples of Raft, such as durations, into Prometheus summaries. It leaves counters and gauges to the embedded
// sink, which is that of the library go-metrics. That one could take the samples, too, but it is too slow: Raft makes some dozen
// for each entry, and it builds a name and copies its summary for each of them. The summaries here have the same names, labels
// and quantiles as the library's.
type sink struct {
	collectingSink

	mu        sync.RWMutex
	summaries map[string]prometheus.Summary // by the parts of name and labels, each followed by a zero byte
}

// AddSample implements gometrics.MetricSink.
func (s *sink) AddSample(name []string, value float32) { s.AddSampleWithLabels(name, value, nil) }

// AddSampleWithLabels implements gometrics.MetricSink.
func (s *sink) AddSampleWithLabels(name []string, value float32, labels []gometrics.Label) {
	key := make([]byte, 0, 128)
	for _, part := range name {
		key = append(append(key, part...), 0)
	}
	for _, l := range labels {
		key = append(append(key, l.Name...), 0)
		key = append(append(key, l.Value...), 0)
	}
	s.mu.RLock()
	summary := s.summaries[string(key)]
	s.mu.RUnlock()
	if summary == nil {
		summary = s.add(string(key), name, labels)
	}
	summary.Observe(float64(value))
}

var underscores = strings.NewReplacer(" ", "_", ".", "_", "=", "_", "-", "_", "/", "_")

// add returns the summary for a key. It makes a new one unless another goroutine was faster.
func (s *sink) add(key string, name []string, labels []gometrics.Label) prometheus.Summary {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.summaries[key] == nil {
		joined := underscores.Replace(strings.Join(name, "_"))
		opts := prometheus.SummaryOpts{
			Name: joined, Help: joined, ConstLabels: prometheus.Labels{},
			Objectives: map[float64]float64{0.5: 0.05, 0.9: 0.01, 0.99: 0.001},
			// Each bucket sorts every sample. With two, the quantiles are those of the last 5 to 10 seconds.
			MaxAge: 10 * time.Second, AgeBuckets: 2,
		}
		for _, l := range labels {
			opts.ConstLabels[l.Name] = l.Value
		}
		s.summaries[key] = prometheus.NewSummary(opts)
	}
	return s.summaries[key]
}

// Describe implements prometheus.Collector. The names are not known in advance.
func (s *sink) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (s *sink) Collect(to chan<- prometheus.Metric) {
	s.collectingSink.Collect(to)
	s.mu.RLock()
	defer s.mu.RUnlock()
	for _, summary := range s.summaries {
		summary.Collect(to)
	}
}
