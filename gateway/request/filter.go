package request

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/gateway/internal/names"
	"github.com/runlog/runlog/gateway/response"
)

// This file reads the filters of lists from the query. It also rejects parameters that look like filters but that a route
// does not apply, because an ignored filter would select too much.

// LabelFilter stands for all parameters of the form metadata.NAME.
const LabelFilter = names.Label + ".NAME"

// filterWords are the names of the filters of all routes, and names that programs try instead. They are in lower case,
// and have no "_" and no "-".
var filterWords = []string{
	"agent", "caller", "callerrun", "children", "expireswithinms", "filter", "holder", "id", "interrupt", "label", "lease", "meta", "mindurationms", "name",
	"parent", "parentrun", "prefix", "q", "query", "run", "search", "since", "status", "tenant", "thread", "tool", "type", "until", "user", "wait", "where",
}

var separators = strings.NewReplacer("_", "", "-", "", " ", "")

// isFilter reports whether a parameter looks like a filter, also in the forms that libraries give to lists and objects.
// Examples are thread_id, statuses, user.name and filter[agent].
func isFilter(parameter string) bool {
	name := strings.ToLower(separators.Replace(parameter))
	if strings.Contains(name, "[") || strings.HasPrefix(name, "metadata") {
		return true
	}
	name, _, _ = strings.Cut(name, ".")
	return slices.ContainsFunc(filterWords, func(word string) bool {
		suffix, ok := strings.CutPrefix(name, word)
		return ok && slices.Contains([]string{"", "s", "es", "id", "ids", "name", "prefix", "idprefix"}, suffix)
	})
}

// Filters returns the filters among the parameters of a route.
func Filters(parameters []string) (filters []string) {
	for _, name := range parameters {
		if isFilter(name) {
			filters = append(filters, name)
		}
	}
	return filters
}

// RefuseFilters returns an error for a parameter that looks like a filter, unless it is one of those that the route applies.
func RefuseFilters(c *gin.Context, applied []string) error {
	if c.Request.URL.RawQuery == "" {
		return nil
	}
	q := NewQuery(c.Request)
	// A query that cannot be parsed could hide a filter. That is an error only on a route that has filters.
	if q.Err != nil && applied != nil {
		return q.Err
	}
	for _, name := range slices.Sorted(maps.Keys(q.values)) {
		switch {
		// The parameter is no filter, or the route applies it, or it is harmless.
		case !isFilter(name), slices.Contains(applied, name), namesObject(c, name, q.values[name]):
		// A filter such as metadata.user, on a route that filters by metadata.
		case strings.HasPrefix(name, names.Label+".") && slices.Contains(applied, names.Label):
		case applied == nil:
			return response.Invalid("query", name, "looks like a filter, and this route has none")
		default:
			return response.Invalid("query", name, "is not a filter of this route; its filters are "+strings.Join(applied, ", "))
		}
	}
	return nil
}

// namesObject reports whether a parameter only tells about the one object in the path, as some clients do. It then selects
// nothing, so ignoring it is safe.
func namesObject(c *gin.Context, name string, values []string) bool {
	// Clients of Durable Streams send the parameters of their applications. Only on the change feed _runs, which has many runs,
	// could a parameter be meant as a filter.
	if stream := c.Param("name"); stream != "" {
		return stream != "/_runs"
	}
	if name == "threadId" && c.Param("runId") != "" {
		return true
	}
	// The parameter repeats an id of the path, as in /v1/runs/a?runId=a.
	id, err := PathID(c, name)
	return err == nil && slices.Equal(values, []string{id})
}

// Prefix reads the beginning of an id.
func (q *Query) Prefix(name string) string {
	prefix := q.Text(name)
	if len(prefix) > event.MaxIDBytes {
		q.Fail(name, "is longer than any id")
	}
	return prefix
}

// maxLabels limits the filters for metadata in one request.
const maxLabels = 16

// Labels reads the filters for metadata. They have two forms: metadata.user=ana, and metadata=user=ana for generated clients,
// because OpenAPI has no way to describe the first one that their generators agree on.
func (q *Query) Labels() event.Labels {
	labels := make(map[string]string)
	add := func(parameter, name, value string) {
		_, repeated := labels[name]
		labels[name] = value
		switch {
		case repeated:
			q.Fail(parameter, "names a field more than once")
		case len(name) > event.MaxLabelNameBytes:
			q.Fail(names.Label, fmt.Sprintf("filters find only names of at most %d bytes", event.MaxLabelNameBytes))
		case len(value) > event.MaxLabelValueBytes:
			q.Fail(parameter, fmt.Sprintf("is too long: filters find only values of at most %d bytes", event.MaxLabelValueBytes))
		case len(labels) > maxLabels:
			q.Fail(names.Label, fmt.Sprintf("can have at most %d filters", maxLabels))
		}
	}
	for _, parameter := range slices.Sorted(maps.Keys(q.values)) {
		if name, isLabel := strings.CutPrefix(parameter, names.Label+"."); isLabel {
			add(parameter, name, q.Text(parameter))
		}
	}
	for _, pair := range q.values[names.Label] {
		name, value, isPair := strings.Cut(pair, "=")
		if !isPair || name == "" {
			q.Fail(names.Label, "must be a name and a value, as in metadata=user=ana")
		}
		add(names.Label, name, value)
	}
	return event.NewLabels(labels)
}

// Time reads a time in milliseconds since 1970. It is nil if the parameter is absent.
func (q *Query) Time(name string) *event.Time {
	ms := q.Number(name)
	if ms == nil {
		return nil
	}
	// From one minute up to 10^10 ms, the time is in the first months of 1970. The client has then probably sent a duration, a date
	// or seconds. A smaller number can mean "from the beginning".
	if *ms >= leastDuration && *ms < mostSeconds {
		q.Fail(name, misreadReason(int64(*ms)))
	}
	return new(event.Time(*ms))
}
