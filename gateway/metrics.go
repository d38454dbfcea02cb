package gateway

import (
	"errors"
	"strconv"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/runlog/runlog/gateway/response"
)

// metrics are the Prometheus metrics of requests and appends. They never have run ids as labels.
type metrics struct {
	requests     *prometheus.HistogramVec // by route and class of status
	problems     *prometheus.CounterVec   // by code
	appendEvents prometheus.Histogram
}

func newMetrics(r prometheus.Registerer) (*metrics, error) {
	name := func(s string) string { return "runlog_gateway_" + s }
	m := &metrics{
		requests: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name:    name("request_seconds"),
			Help:    "Time from a request's arrival to the end of its response. For a tail, this is how long it was open.",
			Buckets: prometheus.ExponentialBuckets(0.00025, 2, 17),
		}, []string{"route", "status"}),
		problems: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: name("problems_total"), Help: "Error responses, by code.",
		}, []string{"code"}),
		appendEvents: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name: name("append_events"), Help: "Events per append.",
			Buckets: []float64{1, 2, 5, 10, 20, 50, 100, 200, 500, 1000},
		}),
	}
	for _, code := range response.Codes() {
		m.problems.WithLabelValues(code) // an alarm can only see the first increase of a counter that existed before
	}
	var errs []error
	for _, c := range []prometheus.Collector{m.requests, m.problems, m.appendEvents} {
		errs = append(errs, r.Register(c))
	}
	return m, errors.Join(errs...)
}

// request returns a function that records requests to a route. Finding a histogram by its labels costs more than
// recording a value, so each histogram is looked up once.
func (m *metrics) request(route string) func(status int, took time.Duration) {
	observers := make([]func() prometheus.Observer, 6) // by the first digit of the status; 0 is not used
	for class := range observers {
		observers[class] = sync.OnceValue(func() prometheus.Observer {
			return m.requests.WithLabelValues(route, strconv.Itoa(class)+"xx")
		})
	}
	return func(status int, took time.Duration) {
		class := status / 100
		if class < 1 || class > 5 {
			class = 5
		}
		observers[class]().Observe(took.Seconds())
	}
}
