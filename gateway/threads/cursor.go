package threads

import (
	"strconv"
	"strings"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/gateway/response"
)

// cursorMark is the first character of a thread's cursor. Without it, software could read a cursor as a number
// and change 0.10 to 0.1.
const cursorMark = "c"

// cursorForm writes the thread cursors of one answer.
type cursorForm struct{ mark string }

// cursorsFor returns the form for a request. Nodes of older versions and Go programs with an older package
// client read only cursors without the mark.
func (api *API) cursorsFor(c *gin.Context) cursorForm {
	if api.Threads.Roster().Level < event.LevelAgentStreams || strings.HasPrefix(c.Request.UserAgent(), "Go-http-client/") {
		return cursorForm{}
	}
	return cursorForm{cursorMark}
}

// append appends a cursor.
func (f cursorForm) append(dst []byte, c event.ThreadCursor) []byte {
	dst = strconv.AppendUint(append(dst, f.mark...), uint64(c.Ordinal), 10)
	return response.AppendOffset(append(dst, '.'), c.Offset)
}

// parseThreadCursor reads a cursor with or without the mark.
func parseThreadCursor(text string) (event.ThreadCursor, error) {
	return event.ParseThreadCursor(strings.TrimPrefix(text, cursorMark))
}
