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
	s := &sink{summaries: map[string]prometheus.Summary{}}
	ours.MustRegister(s)
	library, err := gometricsprom.NewPrometheusSinkFrom(gometricsprom.PrometheusOpts{Registerer: theirs})
	if err != nil {
		t.Fatal(err)
	}
	got, want := sampled(t, s, ours), sampled(t, library, theirs)
	if len(got) != 2 || !slices.EqualFunc(got, want, func(a, b *dto.MetricFamily) bool { return proto.Equal(a, b) }) {
		t.Errorf("got  %v\nwant %v", got, want)
	}
}

// sampled gives samples to a sink, and returns its metrics without their time of creation.
func sampled(t *testing.T, s gometrics.MetricSink, reg *prometheus.Registry) []*dto.MetricFamily {
	for i := range 100 {
		s.AddSample([]string{"raft", "fsm.apply-batch"}, float32(i))
		peer := gometrics.Label{Name: "peer_id", Value: []string{"n1", "n-2"}[i%2]}
		s.AddSampleWithLabels([]string{"raft", "replication"}, float32(i), []gometrics.Label{peer})
	}
	families, err := reg.Gather()
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range families {
		for _, m := range f.Metric {
			m.Summary.CreatedTimestamp = nil
		}
	}
	return families
}
