package response

import (
	"mime"
	"net/http"
	"regexp"

	"github.com/gin-gonic/gin"
)

// notInFileName matches what some file system does not accept in a name, and what could hide the name's extension.
var notInFileName = regexp.MustCompile(`[^\pL\pN._-]+|^\.`)

// Markdown responds with a document that a browser saves under the id of its subject.
func Markdown(c *gin.Context, id string, b []byte) error {
	h := c.Writer.Header()
	h.Set("Content-Type", "text/markdown; charset=utf-8")
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Content-Disposition", mime.FormatMediaType("attachment", map[string]string{"filename": notInFileName.ReplaceAllString(id, "-") + ".md"}))
	c.Writer.WriteHeader(http.StatusOK)
	_ = Write(c.Writer, http.NewResponseController(c.Writer), b, writeWithin) // the client may be gone
	return nil
}
