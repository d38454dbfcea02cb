package request

import (
	"iter"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/internal/remotewait"
)

// LimitDetours applies the header "Prefer: wait=N" (RFC 7240), with which a client says that it waits N seconds for the response.
// The request's waits for the archive ("detours") and its long polls then end a little before that time. So the client gets a
// response with the cause, instead of its own timeout. As the RFC requires, a preference that is not understood is ignored.
func LimitDetours(c *gin.Context) {
	for value := range preferences(c.Request.Header, "wait") {
		if seconds, err := strconv.ParseUint(value, 10, 16); err == nil && seconds > 0 {
			maxWait := time.Duration(seconds)*time.Second - responseMargin
			c.Request = c.Request.WithContext(remotewait.WithPatience(c.Request.Context(), maxWait))
			return
		}
	}
}

// responseMargin is the part of a client's timeout that is left for the network and the rest of the request.
const responseMargin = 250 * time.Millisecond

// preferences yields the values that a request gives to a preference, without their quotes and parameters.
func preferences(h http.Header, name string) iter.Seq[string] {
	return func(yield func(string) bool) {
		for _, line := range h["Prefer"] {
			for line != "" {
				var preference string
				preference, line, _ = strings.Cut(line, ",")
				preference, _, _ = strings.Cut(preference, ";")
				sent, value, _ := strings.Cut(preference, "=")
				if strings.EqualFold(strings.TrimSpace(sent), name) && !yield(strings.Trim(value, " \t\"")) {
					return
				}
			}
		}
	}
}
