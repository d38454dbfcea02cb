package telemetry

import (
	"slices"
	"testing"

	gometrics "github.com/hashicorp/go-metrics/compat"
	gometricsprom "github.com/hashicorp/go-metrics/compat/prometheus"
	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
	"google.golang.org/protobuf/proto"
)

// Dashboards that were made for the library's sink keep working.
func TestSinkAgreesWithTheLibrary(t *testing.T) {
	ours, theirs := prometheus.NewRegistry(), prometheus.NewRegistry()
	s, err := registerSink(ours)
	if err != nil {
		t.Fatal(err)
	}
	library, err := gometricsprom.NewPrometheusSinkFrom(gometricsprom.PrometheusOpts{Registerer: theirs})
	if err != nil {
		t.Fatal(err)
	}
	got, want := sampled(t, s, ours), sampled(t, library, theirs)
	if len(got) != 4 || !slices.EqualFunc(got, want, func(a, b *dto.MetricFamily) bool { return proto.Equal(a, b) }) {
		t.Errorf("got  %v\nwant %v", got, want)
	}
}

// sampled gives more measurements to a sink than one batch has. It returns the metrics without their time of creation.
func sampled(t *testing.T, s gometrics.MetricSink, reg *prometheus.Registry) []*dto.MetricFamily {
	for i := range batchSize/3 + 10 {
		s.AddSample([]string{"raft", "fsm.apply-batch"}, float32(i))
		peer := gometrics.Label{Name: "peer_id", Value: []string{"n1", "n-2"}[i%2]}
		s.AddSampleWithLabels([]string{"raft", "replication"}, float32(i), []gometrics.Label{peer})
		s.IncrCounterWithLabels([]string{"raft", "apply"}, float32(i), nil)
		s.SetGaugeWithLabels([]string{"raft", "commitNumLogs"}, float32(i), nil)
	}
	families, err := reg.Gather()
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range families {
		for _, m := range f.Metric {
			if m.Summary != nil {
				m.Summary.CreatedTimestamp = nil
			}
			if m.Counter != nil {
				m.Counter.CreatedTimestamp = nil
			}
		}
	}
	return families
}
