package gateway

import (
	"encoding/json"
	"net/http"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/gateway/access"
	"github.com/runlog/runlog/gateway/admin"
	"github.com/runlog/runlog/gateway/response"
	"github.com/runlog/runlog/gateway/streams"
)

// unavailableNode is the API of a node that has closed its data files, because it repairs them or its disk is full. The
// node is alive but not ready, and clients must send their requests to another node.
type unavailableNode struct {
	health  string        // the status in /healthz
	check   string        // the name of the failed check in /readyz
	why     func() string // the reason of the failed check
	refusal func() response.Problem
	metrics http.Handler
	access  *access.Checker // nil: everybody may do everything
}

// Repairing is the API of a node that replaces damaged data with another node's. why names the damage.
func Repairing(why func() string, metrics prometheus.Gatherer, checker *access.Checker) http.Handler {
	return &unavailableNode{
		health: "ok", check: "repair", why: why,
		refusal: func() response.Problem {
			return response.NewProblem(response.CodeUnavailable, "this node repairs damaged data from the other nodes; ask one of them", nil)
		},
		metrics: promhttp.HandlerFor(metrics, promhttp.HandlerOpts{}), access: checker,
	}
}

// Suspended is the API of a node whose disk is full. why returns how much space is missing.
func Suspended(why func() string, metrics prometheus.Gatherer, checker *access.Checker) http.Handler {
	return &unavailableNode{
		health: "suspended", check: "disk", why: why,
		refusal: func() response.Problem {
			return response.NewProblem(response.CodeNoSpace, "this node is suspended: "+why()+"; nothing was done, and other nodes may do it", nil)
		},
		metrics: promhttp.HandlerFor(metrics, promhttp.HandlerOpts{}), access: checker,
	}
}

// ServeHTTP implements http.Handler.
func (n *unavailableNode) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	switch {
	case r.URL.Path == "/healthz":
		writeJSON(w, http.StatusOK, map[string]string{"status": n.health})
	case r.URL.Path == "/readyz":
		w.Header().Set("Retry-After", "1")
		check := Check{Name: n.check}
		if n.access.Check(r, event.MayObserve) == nil {
			check.Detail = n.why()
		}
		writeJSON(w, http.StatusServiceUnavailable, admin.Readiness{Checks: []Check{check}})
	case r.URL.Path == "/metrics":
		if err := n.access.Check(r, event.MayObserve); err != nil {
			p := response.ProblemOf(err)
			p.Send(w, r)
			return
		}
		n.metrics.ServeHTTP(w, r)
	default:
		if streams.IsPath(r.URL.Path) {
			streams.BrowserHeaders(w.Header())
		}
		p := n.refusal()
		// The empty permission accepts any valid credential. A caller without one gets that error instead of the node's problem.
		if err := n.access.Check(r, ""); err != nil {
			p = response.ProblemOf(err)
		}
		p.Send(w, r)
	}
}

func writeJSON(w http.ResponseWriter, status int, v any) {
	body, _ := json.Marshal(v) // strings and booleans always have an encoding
	w.Header()["Content-Type"] = response.ContentTypeJSON
	w.WriteHeader(status)
	_, _ = w.Write(body)
}
