package admin

import (
	"net/http"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/gateway/access"
	"github.com/runlog/runlog/gateway/response"
)

// Check is one of the conditions that readiness depends on.
type Check struct {
	Name   string `json:"name"`
	OK     bool   `json:"ok"`
	Detail string `json:"detail,omitempty"`
}

// Readiness is the response of GET /readyz.
type Readiness struct {
	Ready  bool    `json:"ready"`
	Checks []Check `json:"checks"`
}

// getReady is GET /readyz. The status is 200 if all checks pass, else 503. The body has the same form.
func (api *API) getReady(c *gin.Context) error {
	serving := Check{Name: "serving", OK: !api.Drain.Begun(), Detail: "requests are taken"}
	if !serving.OK {
		serving.Detail = "shutting down"
	}
	r := Readiness{Ready: true, Checks: append(api.Cluster.Ready(), serving)}
	status := http.StatusOK
	for _, check := range r.Checks {
		if !check.OK {
			r.Ready, status = false, http.StatusServiceUnavailable
		}
	}
	// The route is public, but only a caller with the permission to observe gets the details.
	if !access.Observes(c) {
		for i := range r.Checks {
			r.Checks[i].Detail = ""
		}
	}
	if !r.Ready {
		c.Writer.Header().Set("Retry-After", "1")
	}
	return response.Value(c, status, r)
}

// getHealth is GET /healthz. A response shows that the process is alive.
func getHealth(c *gin.Context) error {
	return response.JSON(c, http.StatusOK, []byte(`{"status":"ok"}`))
}
