package web

import (
	"bytes"
	"encoding/json"
	"net/http"
	"sync"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/docs"
	"github.com/runlog/runlog/gateway/access"
	"github.com/runlog/runlog/gateway/request"
	"github.com/runlog/runlog/gateway/response"
)

// API serves the files that are part of the binary. Everybody may read them.
type API struct{}

// Routes registers the handlers of this package.
func (API) Routes(route request.Router) {
	route(http.MethodGet, "/", access.Nothing, getLinks)
	route(http.MethodGet, "/openapi.json", access.Nothing, getOpenAPI)
	route(http.MethodGet, "/js/client.tgz", access.Nothing, getNPMPackage)
	route(http.MethodGet, "/python/", access.Nothing, getWheelIndex)
	route(http.MethodGet, "/python/:file", access.Nothing, getWheel)
	route(http.MethodGet, "/ui", access.Nothing, getWebUI)
	route(http.MethodGet, "/ui/*path", access.Nothing, getWebUI)
	route(http.MethodGet, "/docs", access.Nothing, func(c *gin.Context) error {
		return redirect(c, http.StatusFound, "docs/README.md")
	})
	route(http.MethodGet, "/docs/*page", access.Nothing, getManual)
	route(http.MethodGet, "/llms.txt", access.Nothing, getManualIndex)
}

// compactOpenAPI returns the description of the API without the indentation of its file.
var compactOpenAPI = sync.OnceValues(func() ([]byte, error) {
	var b bytes.Buffer
	err := json.Compact(&b, docs.OpenAPI)
	return b.Bytes(), err
})

// getOpenAPI is GET /openapi.json.
func getOpenAPI(c *gin.Context) error {
	description, err := compactOpenAPI()
	if err != nil {
		return err
	}
	return response.JSON(c, http.StatusOK, description)
}

// getLinks is GET /. It lists the first useful links for a person with curl.
func getLinks(c *gin.Context) error {
	return response.JSON(c, http.StatusOK, []byte(`{"name":"runlog","links":{`+
		`"runs":"/v1/runs","run":"/v1/runs/{runId}","events":"/v1/runs/{runId}/events",`+
		`"transcript":"/v1/runs/{runId}/transcript","tools":"/v1/runs/{runId}/tools","state":"/v1/runs/{runId}/state",`+
		`"lease":"/v1/runs/{runId}/lease","lock":"/v1/locks/{name}","stream":"/v1/stream/{name}",`+
		`"threads":"/v1/threads","thread":"/v1/threads/{threadId}","search":"/v1/search","stats":"/v1/stats","changes":"/v1/changes","cluster":"/v1/cluster","backup":"/v1/backup",`+
		`"page":"/ui","docs":"/docs","llms":"/llms.txt","openapi":"/openapi.json","javascript":"/js/client.tgz","python":"/python/`+currentWheel().name+`",`+
		`"healthz":"/healthz","readyz":"/readyz","metrics":"/metrics"}}`))
}
