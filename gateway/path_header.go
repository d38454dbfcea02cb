package gateway

import (
	"net/http"
	"net/url"
	"path"
	"strings"
)

// pathHeader repeats the path of a request as its client has written it.
const pathHeader = "Runlog-Path"

// withSentPath returns the request with the path that its client has sent. Some proxies decode the "%2F" in an id, as nginx
// does if it removes a prefix. The id would then be several segments, and could name another route.
//
// The header is used only if decoding it gives the request's path. So a client cannot use it to bypass a proxy's path rules.
func withSentPath(w http.ResponseWriter, r *http.Request) *http.Request {
	sent := r.Header[pathHeader]
	// If the path still has a "%2F", no proxy has decoded it, and the header is not needed.
	if len(sent) != 1 || strings.Contains(strings.ToUpper(r.URL.RawPath), "%2F") {
		return r
	}
	decoded, err := url.PathUnescape(sent[0])
	if err != nil || !strings.HasPrefix(decoded, "/v1/") || path.Clean(decoded) != path.Clean(r.URL.Path) {
		return r
	}
	w.Header().Add("Vary", pathHeader)
	restored, u := *r, *r.URL
	u.Path, u.RawPath, restored.URL = decoded, sent[0], &u
	return &restored
}
