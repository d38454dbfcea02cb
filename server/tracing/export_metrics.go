package tracing

import (
	"errors"

	"github.com/prometheus/client_golang/prometheus"
)

// exportMetrics say how the export of runs as traces is doing.
type exportMetrics struct {
	exported prometheus.Counter
	dropped  *prometheus.CounterVec
	behind   prometheus.Gauge // the age of the change at which the export is, in seconds; 0 after a round without an error
}

// The reasons for which a run is dropped.
const (
	droppedLate       = "late"
	droppedRefused    = "refused"
	droppedUnreadable = "unreadable"
)

func newExportMetrics() exportMetrics {
	m := exportMetrics{
		exported: prometheus.NewCounter(prometheus.CounterOpts{Name: "runlog_traces_exported_runs_total", Help: "Runs whose spans the collector has accepted."}),
		dropped: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "runlog_traces_dropped_runs_total", Help: "Runs that were not exported: late after ten minutes, refused if the collector has rejected spans of their request, or unreadable because they were deleted.",
		}, []string{"reason"}),
		behind: prometheus.NewGauge(prometheus.GaugeOpts{Name: "runlog_traces_behind_seconds", Help: "How long ago the runs have ended that the leader tries to export."}),
	}
	// Create each series now, so that it shows 0 before the first run is dropped.
	for _, reason := range []string{droppedLate, droppedRefused, droppedUnreadable} {
		m.dropped.WithLabelValues(reason)
	}
	return m
}

func (m exportMetrics) register(r prometheus.Registerer) error {
	return errors.Join(r.Register(m.exported), r.Register(m.dropped), r.Register(m.behind))
}
