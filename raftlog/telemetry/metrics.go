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

// registerSink returns a sink whose metrics are in reg.
func registerSink(reg prometheus.Registerer) (*batch, error) {
	// The library's sink always registers itself. But reg must ask it through the batch, which has the last measurements.
	library, err := gometricsprom.NewPrometheusSinkFrom(gometricsprom.PrometheusOpts{Registerer: prometheus.NewRegistry()})
	if err != nil {
		return nil, err
	}
	b := &batch{collectingSink: &sink{collectingSink: library, summaries: map[string]prometheus.Summary{}}}
	return b, reg.Register(b)
}
