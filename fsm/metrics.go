package fsm

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/runlog/runlog/fsm/internal/search"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
)

// metrics are the metrics of this node. None has a run id as label, because there would be too many series.
type metrics struct {
	applySeconds prometheus.Histogram
	commands     prometheus.Counter
	stalls       prometheus.Counter
	flushSeconds prometheus.Histogram
	flushBytes   prometheus.Histogram
	merged       prometheus.Counter
	checkpoints  prometheus.Counter
	scrubbed     prometheus.Counter
	dropped      prometheus.Counter
}

func newMetrics(reg prometheus.Registerer, s *state.State, index *search.Index) *metrics {
	m := &metrics{
		applySeconds: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name: "runlog_apply_seconds", Help: "Time to apply one Raft entry.", Buckets: prometheus.ExponentialBuckets(10e-6, 4, 8)}),
		commands: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "runlog_apply_commands_total", Help: "Commands applied."}),
		stalls: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "runlog_apply_stalls_total", Help: "Times Apply waited because the limit for unflushed state in memory was reached."}),
		flushSeconds: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name: "runlog_flush_seconds", Help: "Time to write one overlay to Badger.", Buckets: prometheus.ExponentialBuckets(1e-3, 2, 12)}),
		flushBytes: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name: "runlog_flush_bytes", Help: "Estimated size of one overlay.", Buckets: prometheus.ExponentialBuckets(1<<10, 4, 8)}),
		merged: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "runlog_merged_runs_total", Help: "Ended runs whose segments were merged."}),
		checkpoints: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "runlog_checkpoints_total", Help: "Projection checkpoints written."}),
		dropped: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "runlog_dropped_packs_total", Help: "Packs of the archive of whose runs this node has dropped its copies."}),
		scrubbed: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "runlog_scrubbed_bytes_total", Help: "Bytes of the stored state that scrubs have read."}),
	}
	if reg != nil {
		reg.MustRegister(m.applySeconds, m.commands, m.stalls, m.flushSeconds, m.flushBytes, m.merged, m.checkpoints, m.scrubbed, m.dropped)
		reg.MustRegister(
			prometheus.NewGaugeFunc(prometheus.GaugeOpts{
				Name: "runlog_schedules_skipping", Help: "Schedules that have skipped their last three times, because their last run is open or their key has expired.",
			}, func() float64 {
				s.Mu.RLock()
				defer s.Mu.RUnlock()
				return float64(s.Schedules.Skipping())
			}),
			prometheus.NewGaugeFunc(prometheus.GaugeOpts{
				Name: "runlog_index_pending_runs", Help: "Ended runs that the search index does not have yet. Searches and statistics read their events.",
			}, func() float64 { return float64(search.UnindexedRuns(s, index)) }),
			prometheus.NewGaugeFunc(prometheus.GaugeOpts{
				Name: "runlog_index_bytes", Help: "Size of the files of the search index.",
			}, func() float64 { return float64(search.IndexBytes(index)) }))
	}
	return m
}

// applyStart and applied measure the time for one entry. The time is used only for metrics, never for state.
func (m *metrics) applyStart() time.Time { return time.Now() }

func (m *metrics) applied(start time.Time, commands int) {
	m.applySeconds.Observe(time.Since(start).Seconds())
	m.commands.Add(float64(commands))
}

func (m *metrics) flushed(start time.Time, o *stored.Overlay) {
	m.flushSeconds.Observe(time.Since(start).Seconds())
	m.flushBytes.Observe(float64(o.Bytes))
}
