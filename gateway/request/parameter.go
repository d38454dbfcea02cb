package request

import (
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/gateway/response"
)

// This file reads and checks the parameters in a request's path and query string.

// MaxNumber is the largest number in a header, path or query. JSON readers can represent it exactly.
const MaxNumber = uint64(event.MaxOffset)

// NumberReason is the error text for numbers that [ParseNumber] rejects.
const NumberReason = "must be a decimal number without a sign, at most 9007199254740991"

// ParseNumber reads a decimal number without a sign, at most 2^53-1.
func ParseNumber(s string) (uint64, bool) {
	if s == "" || len(s) > 20 {
		return 0, false
	}
	var n uint64
	for i := range len(s) {
		d := uint64(s[i]) - '0'
		if d > 9 || n > MaxNumber/10 {
			return 0, false
		}
		n = n*10 + d
	}
	return n, n <= MaxNumber
}

// PathID returns the id in a path segment. Gin passes the segment as it was sent.
func PathID(c *gin.Context, name string) (string, error) {
	s := c.Param(name)
	if strings.IndexByte(s, '%') >= 0 {
		var err error
		if s, err = url.PathUnescape(s); err != nil {
			return "", response.Invalid("path", name, "is not percent-encoded correctly")
		}
	}
	return s, CheckID("path", name, s)
}

// RunID returns the run in the path.
func RunID(c *gin.Context) (event.RunID, error) {
	s, err := PathID(c, "runId")
	return event.RunID(s), err
}

// CheckID rejects a value that cannot be an id. in and name tell where the value was.
func CheckID(in, name, s string) error {
	if err := event.CheckID(name, s); err != nil {
		reason, _ := strings.CutPrefix(err.Error(), name+" ")
		return response.Invalid(in, name, reason)
	}
	return nil
}

// Query reads the parameters of the query string. It keeps the first error, so that a handler checks only
// once. Parameters that the handler does not read are ignored.
type Query struct {
	values url.Values
	Err    error
}

// NewQuery reads the query string of r.
func NewQuery(r *http.Request) *Query {
	v, err := url.ParseQuery(r.URL.RawQuery)
	q := &Query{values: v}
	if err != nil {
		q.Err = response.Invalid("query", "", "is not percent-encoded correctly")
	}
	return q
}

// Fail records an error about a parameter, unless there is an earlier error.
func (q *Query) Fail(name, reason string) {
	if q.Err == nil {
		q.Err = response.Invalid("query", name, reason)
	}
}

// Has reports whether a parameter was given.
func (q *Query) Has(name string) bool { return len(q.values[name]) > 0 }

// Text returns the only value of a parameter, or "" if it is missing.
func (q *Query) Text(name string) string {
	switch v := q.values[name]; len(v) {
	case 0:
		return ""
	case 1:
		return v[0]
	}
	q.Fail(name, "was given more than once")
	return ""
}

// Number returns a parameter that is a number, or nil if it is missing.
func (q *Query) Number(name string) *uint64 {
	if !q.Has(name) {
		return nil
	}
	n, ok := ParseNumber(q.Text(name))
	if !ok {
		q.Fail(name, NumberReason)
	}
	return &n
}

// Offset returns a parameter that is an offset, or nil if it is missing.
func (q *Query) Offset(name string) *event.Offset { return (*event.Offset)(q.Number(name)) }

// Count returns a number from low to high. If the parameter is missing, it returns absent.
func (q *Query) Count(name string, absent, low, high int) int {
	n := q.Number(name)
	if n == nil {
		return absent
	}
	if *n < uint64(low) || *n > uint64(high) {
		q.Fail(name, "must be between "+strconv.Itoa(low)+" and "+strconv.Itoa(high))
		return absent
	}
	return int(*n)
}

// Flag returns a parameter that is true or false. If it is missing, Flag returns absent.
func (q *Query) Flag(name string, absent bool) bool {
	return q.OneOf(name, map[bool]string{true: "true", false: "false"}[absent], "true", "false") == "true"
}

// OneOf returns a parameter that is one of the given words. If it is missing, OneOf returns absent.
func (q *Query) OneOf(name, absent string, words ...string) string {
	if !q.Has(name) {
		return absent
	}
	s := q.Text(name)
	if !slices.Contains(words, s) {
		q.Fail(name, "must be one of "+strings.Join(words, ", "))
	}
	return s
}

// ID returns a parameter that is an id, or "" if it is missing.
func (q *Query) ID(name string) string {
	if !q.Has(name) {
		return ""
	}
	s := q.Text(name)
	if err := CheckID("query", name, s); err != nil && q.Err == nil {
		q.Err = err
	}
	return s
}

// Scope returns the parameter scope. If it is missing, Scope returns absent.
func (q *Query) Scope(absent event.Scope) event.Scope {
	switch q.OneOf("scope", "", "run", "thread", "branch") {
	case "run":
		return event.ScopeRun
	case "thread":
		return event.ScopeThread
	case "branch":
		return event.ScopeBranch
	}
	return absent
}
