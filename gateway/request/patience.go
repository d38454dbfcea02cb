package request

import (
	"strconv"
	"strings"
	"time"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/internal/detour"
)

// LimitDetours follows the header "Prefer: wait=N" (RFC 7240), with which a client says that it waits N seconds for an
// answer. A wait for the archive then ends a little earlier, so that the client learns the cause. So does a long poll.
// As the RFC requires, a preference that is not understood is ignored.
func LimitDetours(c *gin.Context) {
	for _, header := range c.Request.Header["Prefer"] {
		for preference := range strings.SplitSeq(header, ",") {
			preference, _, _ = strings.Cut(preference, ";")
			name, value, _ := strings.Cut(preference, "=")
			seconds, err := strconv.ParseUint(strings.Trim(value, " \t\""), 10, 16)
			if err == nil && seconds > 0 && strings.EqualFold(strings.TrimSpace(name), "wait") {
				patience := time.Duration(seconds)*time.Second - answerMargin
				c.Request = c.Request.WithContext(detour.WithPatience(c.Request.Context(), patience))
				return
			}
		}
	}
}

// answerMargin is the part of a client's patience that is left for the network and the rest of the request.
const answerMargin = 250 * time.Millisecond
