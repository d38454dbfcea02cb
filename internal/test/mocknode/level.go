package mocknode

import (
	"fmt"
	"io"
	"net/http"

	"github.com/runlog/runlog/event"
)

// Access is the response of an open node to GET /v1/access, which is the first request of each client.
var Access = fmt.Sprintf(`{"open":true,"level":%d}`, event.LevelCurrent)

// WithLevel responds to that request, so that h sees only the others.
func WithLevel(h http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/v1/access" {
			io.WriteString(w, Access)
		} else {
			h(w, r)
		}
	}
}
