package telemetry

import (
	"fmt"

	gometrics "github.com/hashicorp/go-metrics/compat"
	gometricsprom "github.com/hashicorp/go-metrics/compat/prometheus"
	"github.com/prometheus/client_golang/prometheus"
)

// RegisterMetrics adds the metrics of hashicorp/raft and its stores, with names raft_…, to reg. They are global for
// the process, so only the registry of the last call gets them. Call it before Raft starts.
func RegisterMetrics(reg prometheus.Registerer) error {
	s, err := registerSink(reg)
	if err != nil {
		return fmt.Errorf("register raft metrics: %w", err)
	}
	cfg := gometrics.DefaultConfig("")
	cfg.EnableHostname, cfg.EnableRuntimeMetrics = false, false
	if _, err := gometrics.NewGlobal(cfg, s); err != nil {
		return fmt.Errorf("register raft metrics: %w", err)
	}
	return nil
}

// registerSink returns the sink to which Raft sends its measurements, and registers its metrics in reg. It has three layers:
//
//   - [batch] buffers the measurements, and passes them on when it has many, and before each scrape;
//   - [sink] records the samples, such as durations, at less cost than the library;
//   - the Prometheus sink of the library go-metrics gets the counters and gauges.
func registerSink(reg prometheus.Registerer) (*batch, error) {
	// The library's sink always registers itself, so it gets a registry that nobody reads. reg must scrape the batch instead, or
	// it would miss the buffered measurements.
	library, err := gometricsprom.NewPrometheusSinkFrom(gometricsprom.PrometheusOpts{Registerer: prometheus.NewRegistry()})
	if err != nil {
		return nil, err
	}
	b := &batch{collectingSink: &sink{collectingSink: library, summaries: map[string]prometheus.Summary{}}}
	return b, reg.Register(b)
}
