package admin

import (
	"log/slog"
	"net/http"

	"github.com/gin-gonic/gin"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/gateway/access"
	"github.com/runlog/runlog/gateway/flow"
	"github.com/runlog/runlog/gateway/replica"
	"github.com/runlog/runlog/gateway/request"
)

// API serves the routes for operators. Every field is required, except where it says what nil means.
type API struct {
	Cluster Cluster
	Archive Archive // nil: the routes of the archive do not exist
	State   *replica.State
	Log     replica.Log
	Checker *access.Checker // nil: there is no access control. Programs that use tickets still work, and there are no keys
	Keys    access.Keys     // can be nil without a Checker
	Metrics prometheus.Gatherer
	Drain   flow.Drain
	Logger  *slog.Logger
}

// Routes registers the handlers of this package, each with the permission that it needs:
//
//   - access.Nothing needs no credential.
//   - access.Anybody needs any valid credential. The handler can check more: addNode checks that the caller may add that node.
//   - access.Whole needs a verb for the whole cluster.
//   - access.Member needs the verb observe, or the certificate of a member.
//
// The routes with api.secured exist only with access control.
func (api *API) Routes(route request.Router) {
	metrics := promhttp.HandlerFor(api.Metrics, promhttp.HandlerOpts{})
	route(http.MethodGet, "/healthz", access.Nothing, getHealth)
	route(http.MethodGet, "/readyz", access.Nothing, api.getReady)
	route(http.MethodGet, "/metrics", access.Whole(event.MayObserve), func(c *gin.Context) error {
		metrics.ServeHTTP(c.Writer, c.Request)
		return nil
	})

	route(http.MethodGet, "/v1/cluster", access.Member, api.getCluster)
	route(http.MethodPost, "/v1/cluster/nodes", access.Anybody, api.addNode)
	route(http.MethodDelete, "/v1/cluster/nodes/:id", access.Whole(event.MayOperate), api.removeNode)
	route(http.MethodPost, "/v1/cluster/transfer-leadership", access.Whole(event.MayOperate), api.transferLeadership)
	route(http.MethodGet, "/v1/cluster/retention", access.Whole(event.MayObserve), api.getRetention)
	route(http.MethodPut, "/v1/cluster/retention", access.Whole(event.MayOperate), api.setRetention)
	route(http.MethodGet, "/v1/cluster/erasure", access.Whole(event.MayObserve), api.getErasure)
	route(http.MethodPost, "/v1/cluster/erasure", access.Whole(event.MayOperate), api.startErasure)
	if api.Archive != nil {
		route(http.MethodGet, "/v1/cluster/archive", access.Whole(event.MayObserve), api.getArchive)
		route(http.MethodPut, "/v1/cluster/archive", access.Whole(event.MayOperate), api.setArchive)
	}
	route(http.MethodGet, "/v1/backup", access.Whole(event.MayBackup), api.backup)

	route(http.MethodGet, "/v1/access", access.Anybody, api.getAccess)
	route(http.MethodPost, "/v1/tickets", access.Anybody, api.createTicket)
	route(http.MethodGet, "/v1/keys", access.ManageKeys, api.secured(api.listKeys))
	route(http.MethodPost, "/v1/keys", access.ManageKeys, api.secured(api.createKey))
	route(http.MethodPost, "/v1/keys/:id/rotate", access.ManageKeys, api.secured(api.rotateKey))
	route(http.MethodDelete, "/v1/keys/:id", access.ManageKeys, api.secured(api.revokeKey))
}
