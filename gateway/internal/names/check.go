package names

import (
	"bytes"
	"encoding/json"
	"io"
	"iter"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/gateway/internal/prefer"
)

// pendingKey is the context key of a check that waits for the fields of the body.
type pendingKey struct{}

// Check looks for names that the route does not know, such as a misspelled query parameter or field of the body. It lists them
// in a header of the response. A request with "Prefer: handling=strict" also fails with an [*Unknown]. If the route has fields,
// [CheckFields] does all this instead, when the handler parses the body. So the body is parsed only once.
func (r *Route) Check(c *gin.Context) error {
	switch {
	case r.Fields != nil:
		c.Set(pendingKey{}, r)
		return nil
	// A free body has the user's data, such as events, whose names are not checked.
	case r.FreeBody || c.Request.ContentLength == 0:
		return r.check(c, nil)
	}
	return r.check(c, unreadFields(c.Request))
}

// CheckFields completes [Route.Check] with the fields that the request has sent. It returns the fields of the route.
func CheckFields(c *gin.Context, sent iter.Seq[string]) ([]string, error) {
	pending, ok := c.Get(pendingKey{})
	if !ok {
		return nil, nil
	}
	r := pending.(*Route)
	var unknown []string
	for name := range sent {
		if !slices.Contains(r.Fields, name) {
			unknown = append(unknown, name)
		}
	}
	slices.Sort(unknown)
	return r.Fields, r.check(c, unknown)
}

func (r *Route) check(c *gin.Context, unknownFields []string) error {
	var found list
	if c.Request.URL.RawQuery != "" && !r.FreeQuery {
		r.checkQuery(c.Request, &found)
	}
	for _, name := range unknownFields {
		found.add(inBody, name)
	}
	if found.names == nil {
		return nil
	}
	h := c.Writer.Header()
	h.Set(Header, found.String())
	h.Add("Vary", "Prefer") // a cache must not give this response to a strict request
	if prefer.Strict(c.Request.Header) {
		return &Unknown{r, found}
	}
	return nil
}

// checkQuery does not use url.ParseQuery, which allocates, and which drops the pairs that it cannot decode.
func (r *Route) checkQuery(req *http.Request, found *list) {
	for pair := range strings.SplitSeq(req.URL.RawQuery, "&") {
		name, _, _ := strings.Cut(pair, "=")
		if decoded, err := url.QueryUnescape(name); err == nil {
			name = decoded
		}
		if pair != "" && !r.hasParameter(req.Method, name) {
			found.add(inQuery, name)
		}
	}
}

// maxUnreadBytes is how much of a body is read only for its names. It is small, because it has no share in the node's
// budget for bodies, and some routes need no credential.
const maxUnreadBytes = 16 << 10

// unreadFields returns the fields of a body that no handler reads. Unless it is a small JSON object, its name is "body".
func unreadFields(req *http.Request) []string {
	body, err := io.ReadAll(io.LimitReader(req.Body, maxUnreadBytes))
	body = bytes.TrimSpace(bytes.TrimPrefix(body, []byte("\ufeff")))
	var fields map[string]json.RawMessage
	if err != nil || len(body) > 0 && json.Unmarshal(body, &fields) != nil {
		return []string{"body"}
	}
	return slices.Sorted(maps.Keys(fields))
}
