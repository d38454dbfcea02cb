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
	others, err := gometricsprom.NewPrometheusSinkFrom(gometricsprom.PrometheusOpts{Registerer: reg})
	if err != nil {
		return fmt.Errorf("register raft metrics: %w", err)
	}
	s := &sink{MetricSink: others, summaries: map[string]prometheus.Summary{}}
	if err := reg.Register(s); err != nil {
		return fmt.Errorf("register raft metrics: %w", err)
	}
	cfg := gometrics.DefaultConfig("")
	cfg.EnableHostname, cfg.EnableRuntimeMetrics = false, false
	if _, err := gometrics.NewGlobal(cfg, s); err != nil {
		return fmt.Errorf("register raft metrics: %w", err)
	}
	return nil
}
