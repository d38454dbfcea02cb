package names

import (
	"bytes"
	"encoding/json"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/gateway/response"
)

// pendingKey is the context key of a route whose fields are still to be checked.
type pendingKey struct{}

// Check rejects a request with a query parameter that the route does not know, or with a body that it does not read. If the
// route has fields, the handler checks them when it parses the body, so that it is parsed only once.
func (r *Route) Check(c *gin.Context) error {
	if err := r.checkQuery(c); err != nil {
		return err
	}
	if r.Fields != nil || r.FreeBody || c.Request.ContentLength == 0 {
		r.CheckFieldsLater(c)
		return nil
	}
	return r.checkUnreadBody(c.Request)
}

// CheckFieldsLater makes this the route that [Pending] returns, if it has fields.
func (r *Route) CheckFieldsLater(c *gin.Context) {
	if r.Fields != nil {
		c.Set(pendingKey{}, r)
	}
}

// Pending returns the route whose fields the handler must check, or nil.
func Pending(c *gin.Context) *Route {
	pending, _ := c.Get(pendingKey{})
	r, _ := pending.(*Route)
	return r
}

// checkQuery does not use url.ParseQuery, which allocates, and which drops the pairs that it cannot decode.
func (r *Route) checkQuery(c *gin.Context) error {
	for pair := range strings.SplitSeq(c.Request.URL.RawQuery, "&") {
		name, value, _ := strings.Cut(pair, "=")
		if name = decoded(name); pair != "" && !r.hasParameter(c.Request.Method, name) && !repeatsPath(c, name, decoded(value)) {
			return unknown("query", name, "parameters", r.Query)
		}
	}
	return nil
}

func decoded(text string) string {
	if plain, err := url.QueryUnescape(text); err == nil {
		return plain
	}
	return text
}

// repeatsPath reports whether a parameter only tells about the one object in the path, as some clients of AG-UI do. It then
// selects nothing.
func repeatsPath(c *gin.Context, name, value string) bool {
	if name == "threadId" && c.Param("runId") != "" {
		return true
	}
	id, isInPath := c.Params.Get(name)
	inPath, err := url.PathUnescape(id)
	return isInPath && err == nil && inPath == value
}

// maxUnreadBytes is how much of a body is read only for its names. It is small, because it has no share in the node's
// budget for bodies, and some routes need no credential.
const maxUnreadBytes = 16 << 10

// checkUnreadBody checks a body that no handler reads.
func (r *Route) checkUnreadBody(req *http.Request) error {
	body, err := io.ReadAll(io.LimitReader(req.Body, maxUnreadBytes))
	body = bytes.TrimSpace(bytes.TrimPrefix(body, []byte("\ufeff")))
	var fields map[string]json.RawMessage
	if err != nil || len(body) > 0 && json.Unmarshal(body, &fields) != nil {
		return response.Invalid("body", "", "must be empty for this route")
	}
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		if !r.HasField(name) {
			return r.UnknownField(name)
		}
	}
	return nil
}

// UnknownField returns the error for a field that the route does not have.
func (r *Route) UnknownField(name string) error { return unknown("body", name, "fields", r.Fields) }

// maxNameBytes limits an unknown name in an error.
const maxNameBytes = 96

// unknown returns the error for a name in a part of a request. kind is the word for the known names.
func unknown(in, name, kind string, known []string) error {
	if len(name) > maxNameBytes {
		name = name[:maxNameBytes] + "…"
	}
	if name == "" {
		name = `""`
	}
	reason := "is not known; this route has no " + kind
	if known != nil {
		reason = "is not known; the " + kind + " are " + strings.Join(known, ", ")
	}
	return response.Invalid(in, strings.ToValidUTF8(name, "\uFFFD"), reason)
}
