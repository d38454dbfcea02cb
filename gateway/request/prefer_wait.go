package request

import (
	"strconv"
	"time"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/gateway/internal/prefer"
	"github.com/runlog/runlog/internal/detour"
)

// LimitDetours follows the header "Prefer: wait=N" (RFC 7240), with which a client says that it waits N seconds for an
// answer. A wait for the archive then ends a little earlier, so that the client learns the cause. So does a long poll.
// As the RFC requires, a preference that is not understood is ignored.
func LimitDetours(c *gin.Context) {
	for value := range prefer.Values(c.Request.Header, "wait") {
		if seconds, err := strconv.ParseUint(value, 10, 16); err == nil && seconds > 0 {
			patience := time.Duration(seconds)*time.Second - answerMargin
			c.Request = c.Request.WithContext(detour.WithPatience(c.Request.Context(), patience))
			return
		}
	}
}

// answerMargin is the part of a client's patience that is left for the network and the rest of the request.
const answerMargin = 250 * time.Millisecond
