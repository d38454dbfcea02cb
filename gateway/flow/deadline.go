package flow

import (
	"errors"
	"net/http"
	"time"

	"github.com/gin-gonic/gin"
)

// LiftDeadlines removes the server's time limits from a request that may take long.
func LiftDeadlines(c *gin.Context) error {
	rc := http.NewResponseController(c.Writer)
	return errors.Join(
		IgnoreUnsupported(rc.SetReadDeadline(time.Time{})),
		IgnoreUnsupported(rc.SetWriteDeadline(time.Time{})),
	)
}

// RestoreDeadline is called at the end of a response whose writes have set their own deadlines. The last of these would
// stay on the connection and could end the next request, so it is removed. A server with a WriteTimeout needs no help,
// because it sets a new deadline for each request.
func RestoreDeadline(c *gin.Context) {
	if s, ok := c.Request.Context().Value(http.ServerContextKey).(*http.Server); ok && s.WriteTimeout > 0 {
		return
	}
	_ = http.NewResponseController(c.Writer).SetWriteDeadline(time.Time{})
}

// IgnoreUnsupported ignores the error of response writers without deadlines, such as those in tests.
func IgnoreUnsupported(err error) error {
	if errors.Is(err, http.ErrNotSupported) {
		return nil
	}
	return err
}

// Unwrap returns the server's own ResponseWriter.
func Unwrap(w http.ResponseWriter) http.ResponseWriter {
	for {
		u, ok := w.(interface{ Unwrap() http.ResponseWriter })
		if !ok {
			return w
		}
		w = u.Unwrap()
	}
}
