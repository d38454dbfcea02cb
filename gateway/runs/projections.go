package runs

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strconv"

	"github.com/cespare/xxhash/v2"
	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/gateway/access"
	"github.com/runlog/runlog/gateway/attachment"
	"github.com/runlog/runlog/gateway/internal/hosthistory"
	"github.com/runlog/runlog/gateway/internal/summary"
	"github.com/runlog/runlog/gateway/known"
	"github.com/runlog/runlog/gateway/request"
	"github.com/runlog/runlog/gateway/response"
	"github.com/runlog/runlog/projection"
)

// This file serves the projections of a run: its transcript, tool history, state and outline.

// projectionRoutes registers the handlers of the projections.
func (api *API) projectionRoutes(route request.Router) {
	route(http.MethodGet, "/v1/runs/:runId/transcript", access.Run(event.MayRead), api.project(projection.KindTranscript, transcriptHead, "messages"))
	route(http.MethodGet, "/v1/runs/:runId/tools", access.Run(event.MayRead), api.project(projection.KindTools, runIDHead, "toolCalls"))
	route(http.MethodGet, "/v1/runs/:runId/state", access.Run(event.MayRead), api.project(projection.KindState, stateHead, "state"))
	route(http.MethodGet, "/v1/runs/:runId/outline", access.Run(event.MayRead), api.project(projection.KindOutline, runIDHead, "outline"))
	route(http.MethodGet, "/v1/runs/:runId/markdown", access.Run(event.MayRead), api.getMarkdown)
}

// A "head function" writes the fields of a response that come before the field "offset". It has nothing to do with the head of
// a run. The next three functions are head functions.

// transcriptHead writes the ids of the run and of its thread.
func transcriptHead(dst []byte, r *event.Run) []byte {
	dst = runIDHead(dst, r)
	dst = response.AppendString(append(dst, `"threadId":`...), string(r.ThreadID))
	return append(dst, ',')
}

// runIDHead writes only the run's id.
func runIDHead(dst []byte, r *event.Run) []byte {
	dst = response.AppendString(append(dst, `"runId":`...), string(r.RunID))
	return append(dst, ',')
}

// stateHead writes nothing.
func stateHead(dst []byte, _ *event.Run) []byte { return dst }

// selection says which part of a projection a response has. Variables of this type are called part.
type selection struct {
	scope    event.Scope
	history  bool                 // messages in the order that models accept
	messages int                  // the number of newest messages; -1: all
	brief    bool                 // the tool history omits the results
	page     projection.PageQuery // only some turns of the conversation
	mark     attachment.Mark      // if set, this placeholder and a digest replace each attached file
	known    *known.Lists         // the messages that the reader has from an earlier response, which are left out; nil: unknown
	summary  summary.Query        // whether a summary replaces the older messages
}

// maxMessages is the highest number of messages that a request can name.
const maxMessages = 1_000_000

// selectionOf reads how much of a projection a request wants.
func (api *API) selectionOf(c *gin.Context, kind projection.Kind) (selection, error) {
	part, q := selection{messages: -1}, request.NewQuery(c.Request)
	part.scope = q.Scope(event.ScopeRun)
	switch kind {
	case projection.KindTranscript:
		part.messages = q.Count("messages", -1, 0, maxMessages)
		part.history = part.scope != event.ScopeRun
		part.mark = attachment.MarkOf(q, api.Reader.Roster)
		if q.Has("known") {
			part.known = known.Parse(q.Text("known"))
		}
		part.page = pageOf(q)
		for _, name := range []string{"known", "attachmentMark", "turns"} {
			if q.Has(name) && (!part.history || part.messages >= 0) {
				q.Fail(name, "needs scope=branch or scope=thread, and cannot be used together with messages")
			}
		}
		if part.summary = summary.QueryOf(q); part.summary.Wanted && part.scope != event.ScopeBranch {
			q.Fail("summarized", "needs scope=branch")
		}
	case projection.KindTools:
		part.brief = q.Flag("brief", false)
	}
	if q.Err != nil {
		return part, q.Err
	}
	return part, part.summary.CheckLevel(c.Request.Context(), api.State)
}

// suffix distinguishes the ETag of a partial response.
func (part selection) suffix() string {
	switch {
	case part.brief:
		return "-brief"
	case part.messages >= 0:
		return "-" + strconv.Itoa(part.messages)
	}
	return ""
}

// append appends the projection's value. If older messages are left out, it also appends their number.
func (part selection) append(dst []byte, fold projection.Fold) []byte {
	switch {
	case part.brief:
		return projection.AppendBrief(dst, fold)
	case part.messages >= 0:
		dst, omitted := projection.AppendNewest(dst, fold, part.messages)
		return strconv.AppendInt(append(dst, `,"messagesOmitted":`...), int64(omitted), 10)
	case part.known != nil:
		return part.known.Append(dst, "messages", projection.ListHistory(fold))
	case part.history:
		return projection.AppendHistory(dst, fold)
	}
	return fold.AppendJSON(dst)
}

// project returns the handler of one projection. The result at an offset never changes, so the offset is the
// ETag. With earlier runs there is no ETag, because earlier runs can be deleted.
//
// The function head writes the first fields of the response, and field is the name under which the projection follows.
func (api *API) project(kind projection.Kind, head func([]byte, *event.Run) []byte, field string) request.Handler {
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
		if part.scope != event.ScopeRun {
			if err := access.Of(ctx).ThreadOf(ctx, event.MayRead, id); err != nil {
				return err
			}
		}
		run, offset, err := api.runAndOffset(c, id, at)
		if err != nil {
			return err
		}
		etag := api.projectionETag(&run, kind, offset, part)
		if held, ok := request.HeldETag(c.Request.Header, etag); ok && part.scope == event.ScopeRun {
			setETag(c, held)
			c.Writer.WriteHeader(http.StatusNotModified)
			return nil
		}
		read := projectionRead{kind: kind, head: head, field: field, id: id, run: &run, offset: offset, part: part}
		read.foldedKind = api.kindToFold(kind, &run, part, at != nil)
		// Folds.Answer builds the body within the node's limit for memory. The body's size stays reserved until free is called.
		var b []byte
		free, err := api.Folds.Answer(ctx, func(ctx context.Context) (_ []byte, err error) {
			b, err = api.projectionBody(ctx, read)
			return b, err
		})
		if err != nil {
			return err
		}
		defer free()
		if part.scope == event.ScopeRun {
			setETag(c, etag)
		}
		return response.JSON(c, http.StatusOK, b)
	}
}

// projectionRead is one request for a projection.
type projectionRead struct {
	kind       projection.Kind
	foldedKind projection.Kind                 // see kindToFold
	head       func([]byte, *event.Run) []byte // writes the first fields of the response
	field      string                          // the name under which the projection follows

	id     event.RunID
	run    *event.Run
	offset event.Offset
	part   selection
}

// kindToFold returns the kind of projection to compute, which is usually the requested one. The exception is a host that reads
// its conversation: the transcript of a branch, up to an offset or a summary. All hosts of a run must get the same history, but
// [event.LevelSnapshotOrder] has changed the order in which a transcript merges a MESSAGES_SNAPSHOT. So a run from before that
// level gets [projection.KindLevel15Transcript], with the former order, as long as a host or a retry can continue it.
func (api *API) kindToFold(kind projection.Kind, run *event.Run, part selection, hasOffset bool) projection.Kind {
	if kind == projection.KindTranscript && part.scope == event.ScopeBranch && (hasOffset || part.summary.At != "") {
		return hosthistory.Kind(api.Reader.Roster(), run)
	}
	return kind
}

// projectionBody folds the events, and returns the body of the response.
func (api *API) projectionBody(ctx context.Context, read projectionRead) ([]byte, error) {
	part := read.part
	// With ?atSummary, the projection ends after that summary.
	offset, err := part.summary.End(ctx, api.Reader, read.id, read.offset)
	if err != nil {
		return nil, err
	}
	branch, release, err := api.fold(ctx, read.id, read.foldedKind, offset, part.scope)
	if err != nil {
		return nil, err
	}
	defer release()
	// With ?summarized, the newest summary replaces the messages that it covers. If the conversation is still too long, next
	// says what the host must summarize first. The response then has that instead of the messages.
	//
	// event.LevelConversations has changed which reasoning stays after a summary, and how characters count. HadConversations says
	// whether the run began at that level or later, and so gets these changes.
	conversation := part.summary.Of(branch, api.Reader.Roster().HadConversations(read.run.StartedAt))
	fold, next := conversation.Transcript, conversation.NextSummary(part.summary.Limits)
	if next != nil {
		fold = projection.New(read.kind) // the host needs the messages only after its last summary
	}
	// The times of an imported run in the log are those of the import. So its calls also show their recorded time.
	if read.kind == projection.KindTools && isImported(read.run) {
		projection.ShowRecorded(fold)
	}
	b := read.head(append(make([]byte, 0, part.expectedSize(fold)+256), '{'), read.run)
	if next != nil {
		b = fmt.Appendf(b, `"nextSummary":%s,`, next)
	}
	b = response.AppendOffset(append(b, `"offset":`...), offset)
	b = response.AppendString(append(b, ','), read.field)
	b = append(b, ':')
	if part.page.Turns == 0 {
		b = part.append(b, fold)
	} else if b, err = part.appendPage(b, fold); err != nil {
		return nil, err
	}
	return part.mark.Apply(append(part.appendBranch(b, &branch), '}')), nil
}

// expectedSize returns how many bytes to reserve for the projection's value.
func (part selection) expectedSize(fold projection.Fold) int {
	size := fold.Size()
	if part.suffix() != "" || part.known != nil || part.page.Turns > 0 {
		return 0 // the response has only a part, and grows as it is written
	}
	return size
}

func isImported(run *event.Run) bool {
	_, imported := event.ImportOf(run.Metadata)
	return imported
}

// fold computes a projection, which is then in out.Folds[0]. Only for a branch does out.Runs list the runs. The caller calls
// release when it has read the result.
func (api *API) fold(ctx context.Context, id event.RunID, kind projection.Kind, at event.Offset, scope event.Scope) (out projection.ThreadFold, release func(), err error) {
	switch {
	case scope != event.ScopeBranch:
		out.Folds = make([]projection.Fold, 1)
		out.Folds[0], _, err = api.Reader.Fold(ctx, id, kind, &at, scope)
	case kind == projection.KindTranscript, kind == projection.KindLevel15Transcript:
		return hosthistory.Branch(ctx, api.Reader, id, at, kind)
	default:
		out, err = api.Reader.FoldBranch(ctx, id, kind, &at)
	}
	return out, func() {}, err
}

// runIDs are the ids of a branch, as a [known.List].
type runIDs []projection.ThreadRun

func (r runIDs) Len() int { return len(r) }

func (r runIDs) Hash(i int) uint64 { return xxhash.Sum64String(string(r[i].RunID)) }

func (r runIDs) Append(dst []byte, i int) []byte {
	return response.AppendString(dst, string(r[i].RunID))
}

// appendBranch appends the fields after the projection: those that name the runs of a branch, and the field "known". A reader
// sends that token with its next request, and the response then leaves out what the reader has.
func (part selection) appendBranch(dst []byte, branch *projection.ThreadFold) []byte {
	switch ids := runIDs(branch.Runs); {
	// The scope is not a branch, so there is no field runIds.
	case len(ids) == 0:
	case part.known != nil:
		// The reader has sent a token, so the ids that it has are left out.
		dst = part.known.Append(append(dst, `,"runIds":`...), "runIds", ids)
	default:
		dst = append(dst, `,"runIds":[`...)
		for i := range ids {
			dst = append(ids.Append(dst, i), ',')
		}
		dst[len(dst)-1] = ']'
	}
	if part.scope == event.ScopeBranch && part.messages > 0 {
		ids, _ := json.Marshal(projection.RunsOfNewest(branch, part.messages)) // they are strings
		dst = append(append(dst, `,"messageRunIds":`...), ids...)
	}
	if branch.Missing != "" {
		dst = response.AppendString(append(dst, `,"missingRunId":`...), string(branch.Missing))
	}
	if part.known != nil {
		dst = part.known.AppendToken(dst)
	}
	return dst
}

func setETag(c *gin.Context, etag string) {
	c.Writer.Header().Set("ETag", etag)
	response.NoCache(c.Writer.Header())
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

// foldVersion is part of every projection's ETag. Change it when the same events give another result, so that
// clients do not keep the old one.
const foldVersion = "4"

// projectionETag contains the run's start, because another run can get its id after a restore or when the id is forgotten.
func (api *API) projectionETag(run *event.Run, kind projection.Kind, offset event.Offset, part selection) string {
	start := strconv.FormatInt(int64(run.StartedAt), 36)
	return `"` + api.State.ETagPrefix() + foldVersion + "-" + kind.String() + "-" + offset.String() + part.suffix() + "-" + start + `"`
}
