package flow

import (
	"errors"

	"github.com/prometheus/client_golang/prometheus"
)

// Metrics count the events that clients read.
type Metrics struct {
	EventsRead   prometheus.Counter // in responses with a known length
	EventsTailed prometheus.Counter // in live responses

	openTails prometheus.Gauge
	slowTails prometheus.Counter
}

func newMetrics(r prometheus.Registerer) (Metrics, error) {
	name := func(s string) string { return "runlog_gateway_" + s }
	m := Metrics{
		EventsRead: prometheus.NewCounter(prometheus.CounterOpts{
			Name: name("events_read_total"), Help: "Events sent in JSON pages.",
		}),
		EventsTailed: prometheus.NewCounter(prometheus.CounterOpts{
			Name: name("events_tailed_total"), Help: "Events sent to tails.",
		}),
		openTails: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: name("open_tails"), Help: "Tails and long polls open now.",
		}),
		slowTails: prometheus.NewCounter(prometheus.CounterOpts{
			Name: name("slow_tails_total"), Help: "Tails cut off because their reader was too slow.",
		}),
	}
	var errs []error
	for _, c := range []prometheus.Collector{m.EventsRead, m.EventsTailed, m.openTails, m.slowTails} {
		errs = append(errs, r.Register(c))
	}
	return m, errors.Join(errs...)
}
