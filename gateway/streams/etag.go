package streams

import (
	"regexp"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/gateway/request"
)

// etagOf returns the ETag for a read from start. The generation separates streams that had the same name one
// after the other. closed is included because a close without a message changes the answer but not the end.
func etagOf(s *event.Stream, start, end event.Offset, closed bool) string {
	tag := `"` + string(s.Generation) + ":" + start.String() + ":" + end.String()
	if closed {
		tag += ":c"
	}
	return tag + `"`
}

var etagForm = regexp.MustCompile(`^(.+):\d+:(\d+)(:c)?$`)

// versionOf returns how far the reader with an ETag knows its stream.
func versionOf(etag string) (event.StreamVersion, bool) {
	parts := etagForm.FindStringSubmatch(etag)
	if parts == nil {
		return event.StreamVersion{}, false
	}
	end, ok := request.ParseNumber(parts[2])
	return event.StreamVersion{Generation: event.Generation(parts[1]), Tail: event.Offset(end), Closed: parts[3] != ""}, ok
}

// setCondition makes a write depend on its If-Match and Expected-Offset.
func setCondition(c *gin.Context, s stream) (err error) {
	if !request.IsConditional(c.Request) {
		return nil
	}
	var condition event.Condition
	switch s := s.(type) {
	case plainStream:
		condition, err = request.ReadCondition(c.Request.Header, versionOf)
		condition.Stream = s.name
	case runStream:
		condition, err = request.ReadCondition(c.Request.Header, func(etag string) (event.StreamVersion, bool) {
			v, ok := versionOf(etag)
			return event.StreamVersion{Tail: v.Tail, Closed: v.Closed}, ok && v.Generation == s.generation()
		})
		condition.Run = s.id
	}
	request.SetCondition(c, condition)
	return err
}
