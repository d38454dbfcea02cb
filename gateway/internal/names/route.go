package names

import (
	"net/http"
	"slices"
	"strings"
)

// Route has the names that a route knows. The zero value is a route without parameters and without a body.
type Route struct {
	// Query has the query parameters.
	Query []string
	// Fields has the top-level fields of the body. The handler must check them before it has any effect: see [Pending].
	Fields []string
	// ReadOnly has the fields that only the response has. They are ignored, so that a client can send back what it has read.
	ReadOnly []string
	// Instead says what to send for a field that users of other systems try.
	Instead map[string]string
	// FreeBody says that the body has events or other data of the user, which is not checked.
	FreeBody bool
	// OpenFields lets an unknown field pass, unless it nearly matches a known one.
	OpenFields bool
	// Resumes says that the route reads Last-Event-ID, and so also knows [LastEventIDs].
	Resumes bool
	// Allowed has the parameters and fields that the operator lets pass on all routes.
	Allowed []string
}

// Label is the filter for metadata, as in metadata=user=ana. It also stands for the other form, metadata.user=ana.
const Label = "metadata"

// LastEventIDs are the parameters with which EventSource polyfills send the last event id. They use them if
// they cannot set headers, or to avoid a preflight request.
var LastEventIDs = []string{"lastEventId", "last-event-id", "last_event_id", "evs_last_event_id"}

// allows reports whether a name passes although no route reads it. Libraries send "_" to get past caches.
func (r *Route) allows(name string) bool { return name == "_" || slices.Contains(r.Allowed, name) }

// HasField reports whether a top-level field of the body passes.
func (r *Route) HasField(name string) bool {
	return slices.Contains(r.Fields, name) || slices.Contains(r.ReadOnly, name) || r.allows(name)
}

// hasParameter reports whether a query parameter passes.
func (r *Route) hasParameter(method, name string) bool {
	switch {
	case r.allows(name):
		return true
	case name == "ticket": // the credential of a read
		return method == http.MethodGet || method == http.MethodHead
	case name == "clientLevel": // the level of the client's package; any route accepts it instead of the header
		return true
	case strings.HasPrefix(name, Label+"."):
		return slices.Contains(r.Query, Label)
	}
	return slices.Contains(r.Query, name) || r.Resumes && slices.Contains(LastEventIDs, name)
}
