package gateway

import (
	"context"
	"slices"
	"strings"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/gateway/access"
	"github.com/runlog/runlog/gateway/internal/names"
	"github.com/runlog/runlog/gateway/replica"
	"github.com/runlog/runlog/gateway/request"
	"github.com/runlog/runlog/gateway/response"
)

// placeholderField is the field of the metadata that the parameter [request.LabelFilter] selects if it is taken literally.
const placeholderField = "NAME"

var errPlaceholder = response.Invalid("query", request.LabelFilter, "is a placeholder from an earlier /openapi.json, and no metadata with the field NAME was found; "+
	"generate the client again, or send a filter such as metadata=user=ana. For a field that is really called NAME, send metadata=NAME=ana")

// placeholderGuard rejects the parameter metadata.NAME. Earlier descriptions of the API had this placeholder, and the clients
// that were generated from them send it literally. They would get empty results. A caller whose metadata really has the
// field NAME still gets its results.
type placeholderGuard struct {
	runs    Reader
	threads Threads
	state   *replica.State
}

// metadataReader returns the metadata of the newest runs or threads with some labels, as far as the caller may read them.
type metadataReader func(context.Context, event.Labels) ([][]byte, error)

// guard adds the check to the handler of a route.
func (p *placeholderGuard) guard(r *route, handler request.Handler) request.Handler {
	if !slices.Contains(names.Of(r.method, r.path).Query, names.Label) {
		return handler
	}
	return func(c *gin.Context) error {
		q := request.NewQuery(c.Request)
		if !q.Has(request.LabelFilter) || request.ClientLevel(c.Request) != 0 { // the packages send the names that a program gives them
			return handler(c)
		}
		read := p.ofThreads
		if r.path != "/v1/threads" {
			read = p.ofRuns(event.ThreadID(q.Text("threadId")))
		}
		if err := p.check(c.Request.Context(), read, q.Text(request.LabelFilter)); err != nil {
			return err
		}
		return handler(c)
	}
}

func (p *placeholderGuard) check(ctx context.Context, read metadataReader, value string) error {
	if used, err := usesPlaceholderField(ctx, read, value); used || err != nil {
		return err
	}
	if err := p.state.Freshen(ctx); err != nil { // the field can have been written a moment ago
		return err
	}
	if used, err := usesPlaceholderField(ctx, read, value); used || err != nil {
		return err
	}
	return errPlaceholder
}

// usesPlaceholderField looks for the field with this value at any age, and with any value among the newest runs or threads.
// The index finds only a name together with its value.
func usesPlaceholderField(ctx context.Context, read metadataReader, value string) (bool, error) {
	for _, labels := range []event.Labels{event.NewLabels(map[string]string{placeholderField: value}), {}} {
		found, err := read(ctx, labels)
		if err != nil {
			return false, err
		}
		for _, metadata := range found {
			if _, used := event.LabelsIn(metadata)[placeholderField]; used {
				return true, nil
			}
		}
	}
	return false, nil
}

// ofRuns returns the reader for the runs of a thread, or for all runs if thread is "".
func (p *placeholderGuard) ofRuns(thread event.ThreadID) metadataReader {
	return func(ctx context.Context, labels event.Labels) (found [][]byte, err error) {
		may, err := access.Of(ctx).Readable(ctx, thread)
		if err != nil {
			return nil, err
		}
		query := event.RunQuery{ThreadID: thread, Metadata: labels}
		if len(may.Prefixes) == 1 && may.Threads == nil && may.Runs == nil {
			query.GrantedPrefix = may.Prefixes[0]
		}
		runs, _, err := p.runs.Runs(ctx, query)
		for i := range runs {
			if isReadable(&runs[i], may) {
				found = append(found, runs[i].Metadata)
			}
		}
		return found, err
	}
}

func isReadable(run *event.Run, may event.Readable) bool {
	covers := func(prefix string) bool {
		return strings.HasPrefix(string(run.RunID), prefix) || strings.HasPrefix(string(run.ThreadID), prefix)
	}
	return slices.ContainsFunc(may.Prefixes, covers) || slices.Contains(may.Threads, run.ThreadID) || slices.Contains(may.Runs, run.RunID)
}

func (p *placeholderGuard) ofThreads(ctx context.Context, labels event.Labels) (found [][]byte, err error) {
	prefix, covers, err := access.Of(ctx).List("")
	if covers == nil || err != nil {
		return nil, err
	}
	threads, _, err := p.threads.FilterThreads(ctx, event.ThreadFilter{Prefix: prefix, Metadata: labels}, event.DefaultRunLimit, "")
	for i := range threads {
		if covers(string(threads[i].ThreadID)) {
			found = append(found, threads[i].Metadata)
		}
	}
	return found, err
}
