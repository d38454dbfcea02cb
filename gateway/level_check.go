package gateway

import (
	"fmt"
	"net/http"
	"strconv"
	"strings"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/gateway/request"
	"github.com/runlog/runlog/gateway/response"
)

// withLevelCheck wraps the handler of a route, so that it meets neither a package nor a state below [event.LevelFloor]. The
// status of the cluster is exempt, because an operator needs it to find out why there is no leader.
func withLevelCheck(r *route, log Log, handler request.Handler) request.Handler {
	if !strings.HasPrefix(r.path, "/v1/") || r.path == "/v1/cluster" {
		return handler
	}
	return func(c *gin.Context) error {
		if level := packageLevel(c.Request); level != 0 && level < event.LevelFloor {
			return packageOutdated(level)
		}
		if err := log.AwaitFloor(c.Request.Context()); err != nil {
			return err
		}
		return handler(c)
	}
}

// packageLevel returns the level that one of runlog's packages has sent with a request. It is 0 for other clients. A frontend on
// another origin sends it as a query parameter, because a header would need a CORS preflight request.
func packageLevel(r *http.Request) event.Level {
	text := r.Header.Get("Runlog-Client-Level")
	if text == "" && strings.Contains(r.URL.RawQuery, "clientLevel") { // most queries need not be parsed for this
		text = r.URL.Query().Get("clientLevel")
	}
	if text == "" {
		return 0
	}
	level, _ := strconv.ParseUint(text, 10, 64) // 0 if it is no number
	return event.Level(level)
}

// packageOutdated is the error for a package of this level.
type packageOutdated event.Level

func (e packageOutdated) Error() string {
	return fmt.Sprintf("this program has a runlog package of level %d, and this node needs level %d or later: "+
		"upgrade the package to the version of the nodes; nothing was done", event.Level(e), event.LevelFloor)
}

// Problem returns the problem's code and fields.
func (packageOutdated) Problem() (code string, fields any) { return response.CodePackageOutdated, nil }
