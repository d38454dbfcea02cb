package runs

import (
	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/gateway/request"
	"github.com/runlog/runlog/gateway/response"
)

// nowHeader has the time of the caller's clock when it computed startAt.
const nowHeader = "Runlog-Now"

// addCallerClock passes the caller's time to Apply. A client computes startAt from its own clock, such as "now plus one
// hour". If that clock is behind, the run would start early, and with the client's time Apply can prevent that.
func addCallerClock(c *gin.Context, cmd *command.CreateRun) error {
	sentAt, err := request.NumberHeader(c.Request.Header, nowHeader)
	switch {
	case err != nil || sentAt == nil || cmd.StartAt == 0:
		return err
	case int64(cmd.StartAt)-int64(*sentAt) > request.MaxAheadMs:
		return response.Invalid("header", nowHeader, "must be at most 400 days before startAt, in milliseconds since 1970")
	}
	cmd.SentAt = event.Time(*sentAt)
	return nil
}
