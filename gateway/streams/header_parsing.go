package streams

import (
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/gateway/request"
	"github.com/runlog/runlog/gateway/response"
)

// header reads the headers of a request.
type header struct{ http.Header }

func (h header) text(name string) (value string, present bool, err error) {
	return request.Header(h.Header, name)
}

// closes reports whether the request closes the stream. Only the value "true" does.
func (h header) closes() bool { return strings.EqualFold(h.Get("Stream-Closed"), "true") }

// mediaType returns the Content-Type in lower case and without parameters, or "" if it is not valid.
func (h header) mediaType() string {
	m, _, _ := strings.Cut(h.Get("Content-Type"), ";")
	m = strings.ToLower(strings.TrimSpace(m))
	kind, sub, ok := strings.Cut(m, "/")
	if !ok || !isToken(kind) || !isToken(sub) || len(m) > event.MaxIDBytes {
		return ""
	}
	return m
}

// isToken reports whether s is a token in the sense of HTTP (RFC 9110, 5.6.2).
func isToken(s string) bool {
	for i := range len(s) {
		c := s[i]
		if c <= ' ' || c >= 0x7f || strings.IndexByte(`"(),/:;<=>?@[\]{}`, c) >= 0 {
			return false
		}
	}
	return s != ""
}

// lifetime reads Stream-TTL and Stream-Expires-At. A request can have only one of them.
func (h header) lifetime() (ttlSeconds *int64, expiresAt *event.Time, err error) {
	ttl, hasTTL, err := h.text("Stream-Ttl")
	if err != nil {
		return nil, nil, err
	}
	at, hasAt, err := h.text("Stream-Expires-At")
	switch {
	case err != nil:
		return nil, nil, err
	case hasTTL && hasAt:
		return nil, nil, response.Invalid("header", "Stream-TTL", "cannot be given together with Stream-Expires-At")
	case hasTTL:
		n, ok := request.ParseNumber(ttl)
		if !ok || len(ttl) > 1 && ttl[0] == '0' {
			return nil, nil, response.Invalid("header", "Stream-TTL", "must be a number of seconds without a sign or leading zeros")
		}
		seconds := int64(n)
		return &seconds, nil, nil
	case hasAt:
		t, err := time.Parse(time.RFC3339, strings.ToUpper(at)) // the RFC also allows "t" and "z"
		if err != nil {
			return nil, nil, response.Invalid("header", "Stream-Expires-At", "is not a time as RFC 3339 writes it")
		}
		ms := event.Time(t.UnixMilli())
		return nil, &ms, nil
	}
	return nil, nil, nil
}

// maxSeqBytes is the longest Stream-Seq. The stream stores this value.
const maxSeqBytes = 256

func (h header) seq() (string, error) {
	s, _, err := h.text("Stream-Seq")
	if err == nil && len(s) > maxSeqBytes {
		err = response.Invalid("header", "Stream-Seq", "has more than 256 bytes")
	}
	return s, err
}

// prefixes are the beginnings of all stream paths.
var prefixes = [...]string{"/v1/stream/", tanstackPrefix}

// tanstackPrefix is the beginning of the paths that TanStack AI's adapter uses.
const tanstackPrefix = "/streams/"

// nameOf returns the name in a request's path. "/" in a name can be sent as it is or as %2F.
func nameOf(c *gin.Context) (event.StreamName, error) {
	s, err := url.PathUnescape(strings.TrimPrefix(c.Param("name"), "/"))
	if err != nil {
		return "", response.Invalid("path", "name", "is not percent-encoded correctly")
	}
	return event.StreamName(s), checkName("path", "name", s)
}

// checkName checks a stream's name. in and field tell the error where the request has the name, such as "path" and "name".
func checkName(in, field, streamName string) error {
	if err := event.CheckStreamName(streamName); err != nil {
		reason, _ := strings.CutPrefix(err.Error(), "stream name ")
		return response.Invalid(in, field, reason)
	}
	return nil
}

// location returns the stream's URL as the client sees it.
func location(r *http.Request) string {
	scheme, host := "http", r.Host
	if r.TLS != nil {
		scheme = "https"
	}
	if p := strings.ToLower(forwarded(r, "X-Forwarded-Proto")); p == "http" || p == "https" {
		scheme = p
	}
	if f := forwarded(r, "X-Forwarded-Host"); f != "" && !strings.ContainsAny(f, "/?#@, \\") {
		host = f
	}
	return scheme + "://" + host + r.URL.EscapedPath()
}

// forwarded returns what the proxy next to the client wrote into a header. Further proxies add their values after a comma.
func forwarded(r *http.Request, name string) string {
	first, _, _ := strings.Cut(r.Header.Get(name), ",")
	return strings.TrimSpace(first)
}
