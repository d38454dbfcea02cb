package request

import (
	"context"
	"net/http"
	"strings"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/gateway/response"
)

// IsConditional reports whether a request is a write with If-Match or Expected-Offset.
func IsConditional(r *http.Request) bool {
	return (r.Header["If-Match"] != nil || r.Header["Expected-Offset"] != nil) &&
		r.Method != http.MethodGet && r.Method != http.MethodHead && r.Method != http.MethodOptions
}

// maxETags limits the ETags in If-Match.
const maxETags = 64

// ReadCondition reads If-Match and Expected-Offset. The caller adds the run or stream. version reads an ETag without its quotes.
// It is nil for an object that has no ETag.
func ReadCondition(h http.Header, version func(etag string) (event.StreamVersion, bool)) (event.Condition, error) {
	tail, err := NumberHeader(h, "Expected-Offset")
	c := event.Condition{Tail: (*event.Offset)(tail), Exists: h["If-Match"] != nil}
	list := strings.Join(h["If-Match"], ",")
	if err != nil || !c.Exists || list == "*" {
		return c, err
	}
	if strings.Count(list, ",") >= maxETags {
		return c, response.Invalid("header", "If-Match", "has too many ETags")
	}
	for etag := range strings.SplitSeq(list, ",") {
		etag = strings.TrimPrefix(strings.TrimSpace(etag), "W/") // proxies add it
		for _, end := range encodedETags {
			if bare, ok := strings.CutSuffix(strings.TrimPrefix(etag, `"`), end); ok && version != nil {
				if v, ok := version(bare); ok {
					c.Versions = append(c.Versions, v)
				}
			}
		}
	}
	if c.Versions == nil {
		return c, event.ErrPreconditionFailed
	}
	return c, nil
}

// RefuseCondition is for a write that has no run or stream to compare. It accepts only If-Match: *.
func RefuseCondition(r *http.Request) error {
	if !IsConditional(r) {
		return nil
	}
	c, err := ReadCondition(r.Header, nil)
	if c.Tail != nil {
		return response.Invalid("header", "Expected-Offset", "cannot be checked by this route")
	}
	return err
}

type conditionKey struct{}

// SetCondition makes each command of the request depend on a condition.
func SetCondition(c *gin.Context, condition event.Condition) {
	c.Request = c.Request.WithContext(context.WithValue(c.Request.Context(), conditionKey{}, condition))
}

// WithCondition returns the command under the condition of its request, if that has one.
func WithCondition(ctx context.Context, cmd event.Command) event.Command {
	if condition, ok := ctx.Value(conditionKey{}).(event.Condition); ok {
		return &event.Conditional{If: condition, Command: cmd}
	}
	return cmd
}
