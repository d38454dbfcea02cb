package request

import (
	"net/http"
	"strconv"

	"github.com/runlog/runlog/event"
)

// ClientLevel returns the compatibility level that one of runlog's client packages has sent with a request. It is 0 for other
// clients, and for packages before [event.LevelConversations]. A frontend on another origin sends it as a query parameter,
// because a header would need a CORS preflight request.
func ClientLevel(r *http.Request) event.Level {
	text := r.Header.Get("Runlog-Client-Level")
	if text == "" {
		text = r.URL.Query().Get("clientLevel")
	}
	level, err := strconv.ParseUint(text, 10, 8)
	if err != nil {
		return 0
	}
	return event.Level(level)
}

// IsFromPython reports whether a request comes from the Python package of any release.
func IsFromPython(r *http.Request) bool { return r.UserAgent() == "runlog-python" }
