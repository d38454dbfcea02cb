package admin

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/runlog/runlog/event"
)

// ArchiveMetrics is a prometheus.Collector for the numbers of [Archive.Local].
type ArchiveMetrics struct{ Archive Archive }

func archiveGauge(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc("runlog_archive_"+name, help, labels, nil)
}

// archiveGauges are the metrics without labels. A "base" is a copy of the state in the archive, from which the backup continues.
var archiveGauges = []struct {
	desc  *prometheus.Desc
	value func(*event.ArchiveStatus) float64
}{
	{archiveGauge("enabled", "1 if the archive is on."),
		func(s *event.ArchiveStatus) float64 { return oneIf(s.Enabled) }},
	{archiveGauge("keep_local_seconds", "How long a node keeps its copy of an archived run; -1: for ever."),
		func(s *event.ArchiveStatus) float64 {
			if s.KeepLocalMs == event.KeepLocalForever {
				return -1
			}
			return float64(s.KeepLocalMs) / 1000
		}},
	{archiveGauge("backed_up_index", "The last log entry that the archive has. Only the leader knows it."),
		func(s *event.ArchiveStatus) float64 { return float64(s.BackedUpIndex) }},
	{archiveGauge("backup_lag_seconds", "The age of the oldest write that the archive does not have. Only the leader knows it."),
		func(s *event.ArchiveStatus) float64 { return float64(s.BackupLagMs) / 1000 }},
	{archiveGauge("base_timestamp_seconds", "When the newest base was written; 0: there is none. Only the leader knows it."),
		func(s *event.ArchiveStatus) float64 { return unixSeconds(s.BaseAt) }},
	{archiveGauge("archived_runs", "Runs in the archive."),
		func(s *event.ArchiveStatus) float64 { return float64(s.ArchivedRuns) }},
	{archiveGauge("waiting_runs", "Ended runs that are not in the archive yet."),
		func(s *event.ArchiveStatus) float64 { return float64(s.WaitingRuns) }},
	{archiveGauge("packs", "Objects that contain the archived runs."),
		func(s *event.ArchiveStatus) float64 { return float64(s.Packs) }},
	{archiveGauge("bytes", "The size of the packs."),
		func(s *event.ArchiveStatus) float64 { return float64(s.Bytes) }},
	{archiveGauge("damaged_packs", "Packs that were found missing or changed."),
		func(s *event.ArchiveStatus) float64 { return float64(s.DamagedPacks) }},
	{archiveGauge("inherited_packs", "Packs that are still read in the folder of an earlier cluster."),
		func(s *event.ArchiveStatus) float64 { return float64(s.InheritedPacks) }},
	{archiveGauge("oldest_erasure_timestamp_seconds", "The time of the oldest deletion whose content the archive may still have; 0: there is none."),
		func(s *event.ArchiveStatus) float64 { return unixSeconds(s.OldestErasureAt) }},
}

var (
	archiveProblem  = archiveGauge("problem", "1 while the archive has this problem.", "code")
	archiveProblems = []string{event.CodeArchiveUnavailable, event.CodeArchiveDamaged, event.CodeArchiveMismatch, event.CodeArchiveConflict}
)

// Describe implements prometheus.Collector.
func (ArchiveMetrics) Describe(to chan<- *prometheus.Desc) {
	for _, g := range archiveGauges {
		to <- g.desc
	}
	to <- archiveProblem
}

// Collect implements prometheus.Collector.
func (m ArchiveMetrics) Collect(to chan<- prometheus.Metric) {
	status := m.Archive.Local()
	for _, g := range archiveGauges {
		to <- prometheus.MustNewConstMetric(g.desc, prometheus.GaugeValue, g.value(&status))
	}
	for _, code := range archiveProblems {
		to <- prometheus.MustNewConstMetric(archiveProblem, prometheus.GaugeValue, oneIf(status.Problem == code), code)
	}
}

func oneIf(is bool) float64 {
	if is {
		return 1
	}
	return 0
}

func unixSeconds(t *event.Time) float64 {
	if t == nil {
		return 0
	}
	return float64(*t) / 1000
}
