package runs

import (
	"context"
	"net/http"
	"strconv"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/gateway/access"
	"github.com/runlog/runlog/gateway/internal/hosthistory"
	"github.com/runlog/runlog/gateway/request"
	"github.com/runlog/runlog/gateway/response"
	"github.com/runlog/runlog/projection"
)

// This file serves the projections of a run: its transcript, tool history, state and outline. projection_selection.go reads the
// query, and projection_body.go computes the response.

// projectionRoutes registers the handlers of the projections.
func (api *API) projectionRoutes(route request.Router) {
	route(http.MethodGet, "/v1/runs/:runId/transcript", access.Run(event.MayRead), api.project(projection.KindTranscript, appendRunAndThreadID, "messages"))
	route(http.MethodGet, "/v1/runs/:runId/tools", access.Run(event.MayRead), api.project(projection.KindTools, appendRunID, "toolCalls"))
	route(http.MethodGet, "/v1/runs/:runId/state", access.Run(event.MayRead), api.project(projection.KindState, appendNoID, "state"))
	route(http.MethodGet, "/v1/runs/:runId/outline", access.Run(event.MayRead), api.project(projection.KindOutline, appendRunID, "outline"))
	route(http.MethodGet, "/v1/runs/:runId/markdown", access.Run(event.MayRead), api.getMarkdown)
}

// project returns the handler of one projection. Its response begins with what appendIDs writes, and has the projection under the
// name field.
//
// The result at an offset never changes, so the offset is the ETag. A response with other runs has no ETag, because those can be
// deleted.
func (api *API) project(kind projection.Kind, appendIDs func([]byte, *event.Run) []byte, field string) request.Handler {
	return func(c *gin.Context) error {
		id, at, err := readOf(c, api.State)
		if err != nil {
			return err
		}
		part, err := api.selectionOf(c, kind)
		if err != nil {
			return err
		}
		ctx := c.Request.Context()
		if part.scope == event.ScopeThread || part.scope == event.ScopeBranch {
			if err := access.Of(ctx).ThreadOf(ctx, event.MayRead, id); err != nil {
				return err
			}
		}
		run, offset, err := api.runAndOffset(c, id, at)
		if err == nil && part.scope == 0 {
			part.scope, err = api.defaultScopeOfState(ctx, &run)
		}
		if err != nil {
			return err
		}
		etag, hasETag := api.projectionETag(&run, kind, offset, part), part.scope == event.ScopeRun && !part.related
		if held, ok := request.HeldETag(c.Request.Header, etag); ok && hasETag {
			setETag(c, held)
			c.Writer.WriteHeader(http.StatusNotModified)
			return nil
		}
		part.related = part.related && access.Of(ctx).Thread(event.MayRead, run.ThreadID) == nil
		read := projectionRead{kind: kind, appendIDs: appendIDs, field: field, id: id, run: &run, offset: offset, hasOffset: at != nil, part: part}
		if read.foldedKind, err = api.kindToFold(ctx, &read); err != nil {
			return err
		}
		// Folds.BuildResponse builds the body within the node's limit for memory. The body's size stays reserved until free is called.
		var b []byte
		free, err := api.Folds.BuildResponse(ctx, func(ctx context.Context) (_ []byte, err error) {
			b, err = api.projectionBody(ctx, read)
			return b, err
		})
		if err != nil {
			return err
		}
		defer free()
		if hasETag {
			setETag(c, etag)
		}
		return response.JSON(c, http.StatusOK, b)
	}
}

// defaultScopeOfState returns the scope with the state that the frontend has, which continues from turn to turn. The first run of a
// branch has all of that state. So its reader needs no grant for the thread, and gets an ETag.
func (api *API) defaultScopeOfState(ctx context.Context, run *event.Run) (event.Scope, error) {
	if isFirst, err := api.Reader.BeginsBranch(ctx, run.RunID); isFirst || err != nil {
		return event.ScopeRun, err
	}
	if err := access.Of(ctx).Thread(event.MayRead, run.ThreadID); err != nil {
		return 0, access.WithRemedy(err, "the state includes earlier runs, so add scope=run to get only the changes of this one")
	}
	return event.ScopeBranch, nil
}

// runAndOffset returns the run and the number of its events to use: those before at, or all current ones.
func (api *API) runAndOffset(c *gin.Context, id event.RunID, at *event.Offset) (event.Run, event.Offset, error) {
	ctx := c.Request.Context()
	var run event.Run
	// If the run or the offset is missing, this node may be behind. Prove then catches up, and calls the function again.
	err := api.State.Prove(ctx, func() (err error) {
		run, err = api.Reader.RunHead(ctx, id)
		if err == nil && at != nil && *at > run.Tail {
			err = &event.OffsetOutOfRange{Offset: *at, Tail: run.Tail}
		}
		return err
	})
	if err != nil || at == nil {
		return run, run.Tail, err
	}
	return run, *at, nil
}

// kindToFold returns the kind of projection to compute, which is usually the requested one. The exception is a host that reads
// its conversation: the transcript of a branch, up to an offset or a summary. It gets the kind of [hosthistory.RulesOf].
func (api *API) kindToFold(ctx context.Context, read *projectionRead) (projection.Kind, error) {
	if read.kind != projection.KindTranscript || read.part.scope != event.ScopeBranch || !read.hasOffset && read.part.summary.At == "" {
		return read.kind, nil
	}
	rules, err := hosthistory.RulesOf(ctx, api.Reader, api.Reader.Roster(), read.run)
	return rules.Kind, err
}

// foldVersion is part of every projection's ETag. Change it when the same events give another result, so that
// clients do not keep the old one.
const foldVersion = "8"

// projectionETag contains the run's start, because another run can get its id after a restore or when the id is forgotten.
func (api *API) projectionETag(run *event.Run, kind projection.Kind, offset event.Offset, part selection) string {
	start := strconv.FormatInt(int64(run.StartedAt), 36)
	return `"` + api.State.ETagPrefix() + foldVersion + "-" + kind.String() + "-" + offset.String() + part.suffix() + "-" + start + `"`
}

func setETag(c *gin.Context, etag string) {
	c.Writer.Header().Set("ETag", etag)
	response.NoCache(c.Writer.Header())
}
