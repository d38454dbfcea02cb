package access

import (
	"errors"
	"log/slog"
	"net/http"
	"sync/atomic"

	"github.com/gin-gonic/gin"
	"golang.org/x/time/rate"

	"github.com/runlog/runlog/gateway/response"
)

// audit writes the audit log: one line for each rejected caller, and for each change that an operator must be able to
// trace. A line never contains a payload.
type audit struct {
	log        *slog.Logger
	rejections *rate.Limiter
	dropped    *atomic.Int64 // rejections that the rate limit has dropped since the last line
}

// rejectionsPerSecond limits the lines about rejected callers.
const rejectionsPerSecond = 10

func newAudit(log *slog.Logger) audit {
	return audit{log, rate.NewLimiter(rejectionsPerSecond, rejectionsPerSecond), new(atomic.Int64)}
}

// Audited makes the audit log record a request also if it succeeds. Handlers call it for changes such as a deletion or a
// new key. target is the id of the changed object, or "". Without access control, Audited does nothing.
func Audited(c *gin.Context, target string) {
	if s, _ := c.Request.Context().Value(sessionKey{}).(*session); s != nil {
		s.audited, s.target = true, target
	}
}

// setAuditTarget records the id that a request is about, for the audit line in case the request is rejected.
func setAuditTarget(c *gin.Context, target string) {
	if s, _ := c.Request.Context().Value(sessionKey{}).(*session); s != nil {
		s.target = target
	}
}

// record writes the line of a finished request, if the request was rejected or is marked by [Audited]. A session is the
// context of one request, with its caller.
func (a *audit) record(s *session, c *gin.Context, err error) {
	status, code := c.Writer.Status(), ""
	if err != nil {
		p := response.ProblemOf(err)
		status, code = p.Status(), p.Code
	}
	rejected := status == http.StatusUnauthorized || status == http.StatusForbidden
	if !rejected && !s.audited {
		return
	}
	if rejected && !a.rejections.Allow() {
		a.dropped.Add(1)
		return
	}
	attrs := []any{"route", s.route, "status", status, "from", c.Request.RemoteAddr}
	attrs = appendCallerAttrs(attrs, s)
	for name, value := range map[string]string{"on": s.target, "code": code} {
		if value != "" {
			attrs = append(attrs, name, value)
		}
	}
	if dropped := a.dropped.Swap(0); dropped > 0 {
		attrs = append(attrs, "leftOut", dropped)
	}
	if reason := (*Unauthenticated)(nil); errors.As(err, &reason) {
		attrs = append(attrs, "reason", reason.Reason)
	}
	a.log.Info("access", attrs...)
}

// appendCallerAttrs appends the log attributes that say who has sent a request.
func appendCallerAttrs(attrs []any, s *session) []any {
	if s.caller == nil {
		return attrs
	}
	if s.caller.Key != "" {
		attrs = append(attrs, "key", s.caller.Key)
		if s.caller.Subject != "" {
			attrs = append(attrs, "sub", s.caller.Subject)
		}
	}
	if s.caller.Node != "" {
		attrs = append(attrs, "peer", s.caller.Node)
	}
	return attrs
}
