package request

import (
	"strconv"
	"time"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/gateway/internal/prefer"
	"github.com/runlog/runlog/internal/remotewait"
)

// LimitDetours applies the header "Prefer: wait=N" (RFC 7240), with which a client says that it waits N seconds for the response.
// The request's waits for the archive ("detours") and its long polls then end a little before that time. So the client gets a
// response with the cause, instead of its own timeout. As the RFC requires, a preference that is not understood is ignored.
func LimitDetours(c *gin.Context) {
	for value := range prefer.Values(c.Request.Header, "wait") {
		if seconds, err := strconv.ParseUint(value, 10, 16); err == nil && seconds > 0 {
			maxWait := time.Duration(seconds)*time.Second - responseMargin
			c.Request = c.Request.WithContext(remotewait.WithPatience(c.Request.Context(), maxWait))
			return
		}
	}
}

// responseMargin is the part of a client's timeout that is left for the network and the rest of the request.
const responseMargin = 250 * time.Millisecond
