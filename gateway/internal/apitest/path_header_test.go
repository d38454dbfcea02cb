package apitest

import (
	"net/url"
	"path"
	"strings"
	"testing"
)

func TestAProxyDecodesThePath(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.must(201, "POST", "/v1/runs", `{"runId":"a"}`)
	for _, id := range []string{"a/b", "a/events", "a//b", "b/../a", "a/50% ü+?"} {
		h.must(201, "POST", "/v1/runs", `{"runId":"`+id+`"}`)
		sent := "/v1/runs/" + url.PathEscape(id)
		arrives := (&url.URL{Path: path.Clean("/v1/runs/" + id)}).EscapedPath()
		if r := h.must(200, "GET", arrives, "", "Runlog-Path", sent); !strings.Contains(string(r.body), `"runId":"`+id+`"`) {
			t.Errorf("%s: %s", id, r.body)
		}
	}
	// The header cannot choose another run or route than the proxy has seen.
	for arrives, sent := range map[string]string{"/v1/runs/c": "/v1/runs/a", "/v1/runs/a%2Fstate": "/v1/runs/a/state", "/v1/runs/d": "%zz"} {
		h.must(404, "GET", arrives, "", "Runlog-Path", sent)
	}
}
