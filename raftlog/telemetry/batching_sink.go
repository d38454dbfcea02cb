package telemetry

import (
	"sync"

	gometrics "github.com/hashicorp/go-metrics/compat"
	"github.com/prometheus/client_golang/prometheus"
)

// batchSize is how many measurements can wait.
const batchSize = 1024

// collectingSink takes measurements and shows them to Prometheus.
type collectingSink interface {
	gometrics.MetricSink
	prometheus.Collector
}

// batch passes measurements to another sink when it has many, and before each scrape. Raft measures each step of an
// entry while the writer waits. One by one, these measurements are slow, because the data of their metrics is no longer
// in the processor's cache.
//
// It keeps names and labels without a copy. Raft does not change them.
type batch struct {
	collectingSink

	mu      sync.Mutex
	waiting []measurement
}

// measurement is a call of a sink's method.
type measurement struct {
	method func(gometrics.MetricSink, []string, float32, []gometrics.Label)
	name   []string
	value  float32
	labels []gometrics.Label
}

// AddSampleWithLabels implements gometrics.MetricSink. The library uses only the methods with labels.
func (b *batch) AddSampleWithLabels(name []string, value float32, labels []gometrics.Label) {
	b.add(measurement{gometrics.MetricSink.AddSampleWithLabels, name, value, labels})
}

// IncrCounterWithLabels implements gometrics.MetricSink.
func (b *batch) IncrCounterWithLabels(name []string, value float32, labels []gometrics.Label) {
	b.add(measurement{gometrics.MetricSink.IncrCounterWithLabels, name, value, labels})
}

// SetGaugeWithLabels implements gometrics.MetricSink.
func (b *batch) SetGaugeWithLabels(name []string, value float32, labels []gometrics.Label) {
	b.add(measurement{gometrics.MetricSink.SetGaugeWithLabels, name, value, labels})
}

func (b *batch) add(m measurement) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.waiting = append(b.waiting, m)
	if len(b.waiting) == batchSize {
		b.pass()
	}
}

// pass gives the waiting measurements to the sink, in their order. The caller holds mu.
func (b *batch) pass() {
	for _, m := range b.waiting {
		m.method(b.collectingSink, m.name, m.value, m.labels)
	}
	b.waiting = b.waiting[:0]
}

// Collect implements prometheus.Collector.
func (b *batch) Collect(to chan<- prometheus.Metric) {
	b.mu.Lock()
	b.pass()
	b.mu.Unlock()
	b.collectingSink.Collect(to)
}
