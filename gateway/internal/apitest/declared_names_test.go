package apitest

import (
	"context"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/gateway/attachment"
	"github.com/runlog/runlog/gateway/internal/names"
	"github.com/runlog/runlog/gateway/response"
)

// A handler refuses a repeated parameter only if it reads it. So each handler gets the parameters of all other routes twice.
// A test of package names finds the parameters that no route declares.
func TestHandlersReadNoParametersOfOtherRoutes(t *testing.T) {
	t.Parallel()
	routes := start(t).checkedRoutes()
	var all []string
	for _, r := range routes {
		all = append(all, names.Of(r.method, r.path).Query...)
	}
	for _, r := range routes {
		own := names.Of(r.method, r.path).Query
		if own == nil && r.method != http.MethodGet {
			continue
		}
		foreign := slices.DeleteFunc(slices.Clone(all), func(name string) bool {
			return slices.Contains(own, name) || slices.Contains(own, readWith[name])
		})
		if err := callWithRepeated(t, r, foreign); response.IsInvalid(err) {
			t.Errorf("%s %s: %v. Declare what the route reads in internal/names/table.go and docs/openapi.yaml", r.method, r.path, err)
		}
		if own == nil || slices.Equal(own, []string{"minToken", "consistency"}) {
			continue // a route that is always fresh need not read its query
		}
		if err := callWithRepeated(t, r, own); !response.IsInvalid(err) {
			t.Errorf("%s %s: the test's request does not reach the query: %v", r.method, r.path, err)
		}
	}
}

// readWith has the parameters that a shared function reads together with another one, also for routes that have no use for them.
var readWith = map[string]string{"minOffset": "minToken", "atSummary": "aboveChars"}

// callWithRepeated calls a handler with a request that is valid but for the repeated parameters. It leaves out the gateway's
// checks, which would refuse an undeclared parameter first. The client has left, so that no handler waits.
func callWithRepeated(t *testing.T, r route, repeated []string) error {
	query := url.Values{"q": {"word"}, "head": {"x"}, "digests": {strings.Repeat("0", attachment.DigestBytes)}}
	for _, name := range repeated {
		query[name] = []string{"1", "1"}
	}
	ctx, leave := context.WithCancel(t.Context())
	leave()
	c, _ := gin.CreateTestContext(httptest.NewRecorder())
	c.Request = httptest.NewRequestWithContext(ctx, r.method, "/?"+query.Encode(), strings.NewReader(`{"holder":"h"}`))
	c.Request.Header.Set("Run-Epoch", "1")
	for _, match := range pathParameter.FindAllStringSubmatch(r.path, -1) {
		c.AddParam(match[1], "x")
	}
	return r.handler(c)
}
