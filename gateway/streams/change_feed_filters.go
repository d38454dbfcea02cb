package streams

import (
	"maps"
	"slices"
	"strings"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/gateway/response"
)

// Clients of Durable Streams send the parameters of their applications, so a stream ignores those that it does not know. Only on
// the change feed _runs, which has many runs, could one be meant as a filter. Ignoring it would select too much.

// refuseFeedFilters rejects a parameter of the change feed that looks like a filter.
func refuseFeedFilters(c *gin.Context) error {
	if c.Param("name") != "/_runs" {
		return nil
	}
	for _, name := range slices.Sorted(maps.Keys(c.Request.URL.Query())) {
		if isFilter(name) {
			return response.Invalid("query", name, "looks like a filter, and this stream has none; use GET /v1/changes")
		}
	}
	return nil
}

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
