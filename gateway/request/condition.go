package request

import (
	"context"
	"net/http"
	"strings"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/gateway/response"
)

// This file reads the headers of conditional writes, and carries the condition from the request to its commands.

// IsConditional reports whether a request is a write with If-Match, If-None-Match or Expected-Offset.
func IsConditional(r *http.Request) bool {
	return (r.Header["If-Match"] != nil || r.Header["If-None-Match"] != nil || r.Header["Expected-Offset"] != nil) &&
		r.Method != http.MethodGet && r.Method != http.MethodHead && r.Method != http.MethodOptions
}

// maxETags limits the ETags in a header.
const maxETags = 64

// ReadCondition reads the three headers. The result does not say which run or stream it is about: the caller must set that.
// The function version parses an ETag without its quotes. It is nil for an object that has no ETag.
func ReadCondition(h http.Header, version func(etag string) (command.StreamVersion, bool)) (command.Condition, error) {
	tail, err := NumberHeader(h, "Expected-Offset")
	c := command.Condition{Tail: (*event.Offset)(tail), Exists: h["If-Match"] != nil}
	if err != nil {
		return c, err
	}
	excluded, canMatch, err := readVersions(h, "If-None-Match", version)
	if err != nil {
		return c, err
	}
	// An If-None-Match that can match nothing excludes nothing, so it is dropped. An If-Match that can match nothing fails.
	if canMatch {
		c.Unless = &command.Exclusion{Versions: excluded}
	}
	c.Versions, canMatch, err = readVersions(h, "If-Match", version)
	if err == nil && c.Exists && !canMatch {
		err = event.ErrPreconditionFailed
	}
	return c, err
}

// readVersions reads the ETags in the header with this name. canMatch says that the header is *, or that it has an ETag that
// the function version understands. For *, versions is nil.
func readVersions(h http.Header, name string, version func(string) (command.StreamVersion, bool)) (versions []command.StreamVersion, canMatch bool, err error) {
	list := strings.Join(h[name], ",")
	if strings.Count(list, ",") >= maxETags {
		return nil, false, response.Invalid("header", name, "has too many ETags")
	}
	for etag := range strings.SplitSeq(list, ",") {
		etag = strings.TrimPrefix(strings.TrimSpace(etag), "W/") // proxies add it
		// Remove the quotes, and the suffix that the ETag of a compressed response has.
		for _, end := range encodedETags {
			if bare, ok := strings.CutSuffix(strings.TrimPrefix(etag, `"`), end); ok && version != nil {
				if v, ok := version(bare); ok {
					versions = append(versions, v)
				}
			}
		}
	}
	return versions, list == "*" || versions != nil, nil
}

// RefuseCondition is for a write that has no run or stream to compare. It returns an error for a condition that cannot be
// checked there: Expected-Offset, or If-Match with ETags. It accepts If-Match: *, and ignores If-None-Match.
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
func SetCondition(c *gin.Context, condition command.Condition) {
	c.Request = c.Request.WithContext(context.WithValue(c.Request.Context(), conditionKey{}, condition))
}

// WithCondition returns the command under the condition of its request, if that has one.
func WithCondition(ctx context.Context, cmd command.Command) command.Command {
	if condition, ok := ctx.Value(conditionKey{}).(command.Condition); ok {
		if creation, ok := cmd.(command.CreateRun); ok && condition.Run == "" {
			condition.Run = creation.Run // its id is not in the path
		}
		return &command.Conditional{If: condition, Command: cmd}
	}
	return cmd
}
