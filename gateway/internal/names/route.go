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
	// Fields has the top-level fields of the body. The handler must call [CheckFields] before it has any effect.
	Fields []string
	// FreeBody says that the body has events or other data of the user, which is not checked.
	FreeBody bool
	// FreeQuery says that the query is not meant for this route, and is not checked.
	FreeQuery bool
	// Resumes says that the route reads Last-Event-ID, and so also knows [LastEventIDs].
	Resumes bool
}

// Label is the filter for metadata, as in metadata=user=ana. It also stands for the other form, metadata.user=ana.
const Label = "metadata"

// LastEventIDs are the parameters with which EventSource polyfills send the last event id. They use them if
// they cannot set headers, or to avoid a preflight request.
var LastEventIDs = []string{"lastEventId", "last-event-id", "last_event_id", "evs_last_event_id"}

// hasParameter reports whether the route knows a query parameter.
func (r *Route) hasParameter(method, name string) bool {
	switch {
	case name == "ticket": // the credential of a read
		return method == http.MethodGet || method == http.MethodHead
	case name == "clientLevel": // the level of the client's package; any route accepts it instead of the header
		return true
	case strings.HasPrefix(name, Label+"."):
		return slices.Contains(r.Query, Label)
	}
	return slices.Contains(r.Query, name) || r.Resumes && slices.Contains(LastEventIDs, name)
}

// describe lists the names of the route, for an error.
func (r *Route) describe() string {
	text := "It has no query parameters."
	if r.Query != nil {
		text = "Its query parameters are " + strings.Join(r.Query, ", ") + "."
	}
	switch {
	case r.Fields != nil:
		text += " Its fields are " + strings.Join(r.Fields, ", ") + "."
	case !r.FreeBody:
		text += " It has no fields."
	}
	return text
}
