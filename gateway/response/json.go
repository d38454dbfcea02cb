package response

import (
	"encoding/json"
	"net/http"
	"strconv"
	"time"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/rawjson"
)

// Values of Content-Type. They are shared, so setting them allocates nothing. The last two name their charset for Python's
// library requests. Otherwise it reads server-sent events as Latin-1, and guesses the encoding of NDJSON.
var (
	ContentTypeJSON    = []string{"application/json"}
	contentTypeProblem = []string{"application/problem+json"}
	ContentTypeNDJSON  = []string{"application/x-ndjson; charset=utf-8"}
	ContentTypeSSE     = []string{"text/event-stream; charset=utf-8"}
)

// AppendString appends s as a JSON string.
func AppendString(dst []byte, s string) []byte {
	for i := range len(s) {
		if c := s[i]; c < 0x20 || c == '"' || c == '\\' || c >= 0x7f {
			b, err := json.Marshal(s)
			if err != nil { // a string always has an encoding
				return append(dst, `""`...)
			}
			return append(dst, b...)
		}
	}
	return append(append(append(dst, '"'), s...), '"')
}

// AppendOffset appends o in decimal.
func AppendOffset(dst []byte, o event.Offset) []byte {
	return strconv.AppendUint(dst, uint64(o), 10)
}

// JSON responds with the parts, which together are complete JSON.
func JSON(c *gin.Context, status int, parts ...[]byte) error {
	c.Writer.Header()["Content-Type"] = ContentTypeJSON
	c.Writer.WriteHeader(status)
	for _, b := range parts {
		// A large part is written in pieces of writeBytes, each with its own time limit.
		if len(b) <= writeBytes {
			_, _ = c.Writer.Write(b) // the client may be gone
		} else {
			_ = Write(c.Writer, http.NewResponseController(c.Writer), b, writeWithin)
		}
	}
	return nil
}

// writeWithin is how long a client can take for one piece of a large response.
const writeWithin = 15 * time.Second

// Value responds with v as JSON.
func Value(c *gin.Context, status int, v any) error {
	b, err := rawjson.Marshal(v)
	if err != nil {
		return err
	}
	return JSON(c, status, b)
}

// Private is the Cache-Control of a response to a caller with a credential: only the caller's own cache may store it.
var Private = []string{"private"}

// NoCache makes caches ask again before they repeat the response. A response that is private stays private.
func NoCache(h http.Header) {
	if v := h["Cache-Control"]; len(v) == 1 && v[0] == Private[0] {
		h["Cache-Control"] = privateNoCache
		return
	}
	h["Cache-Control"] = noCache
}

var (
	noCache        = []string{"no-cache"}
	privateNoCache = []string{"private, no-cache"}
)
