package runs

import (
	"context"
	"encoding/json"
	"fmt"
	"strconv"

	"github.com/cespare/xxhash/v2"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/imports"
	"github.com/runlog/runlog/gateway/internal/hosthistory"
	"github.com/runlog/runlog/gateway/response"
	"github.com/runlog/runlog/projection"
)

// This file builds the response with a projection. For the transcript of a branch, it is for example:
//
//	{"runId":"r2","threadId":"t","offset":6,"messages":[…],"runIds":["r1","r2"]}
//
// The ids come first, then the offset, the projection's value, and the fields that describe the branch.

// projectionRead is one request for a projection.
type projectionRead struct {
	kind       projection.Kind
	foldedKind projection.Kind                 // kind, or an older version of it
	appendIDs  func([]byte, *event.Run) []byte // writes the first fields of the response
	field      string                          // the name of the projection's value

	id        event.RunID
	run       *event.Run
	offset    event.Offset
	hasOffset bool // the request has named it
	part      selection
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
	// With ?summarized, the newest summary replaces the messages that it covers. The rules for that have changed with
	// command.LevelConversations, and a run that began earlier keeps the old ones.
	hasNewRules := api.Reader.Roster().HadConversations(read.run.StartedAt)
	conversation := part.summary.Of(branch, hasNewRules)
	// If the conversation is still too long, the response has no messages, and next says what the host must summarize first.
	fold, next := conversation.Transcript, conversation.NextSummary(part.summary.Limits)
	if next != nil {
		fold = projection.New(read.kind)
	}
	// The times of an imported run in the log are those of the import. So its calls also show their recorded time.
	if read.kind == projection.KindTools && isImported(read.run) {
		projection.ShowRecorded(fold)
	}
	b := read.appendIDs(append(make([]byte, 0, part.expectedSize(fold)+256), '{'), read.run)
	if next != nil {
		b = fmt.Appendf(b, `"nextSummary":%s,`, next)
	}
	b = response.AppendOffset(append(b, `"offset":`...), offset)
	b = response.AppendString(append(b, ','), read.field)
	b = append(b, ':')
	switch {
	case part.page.Turns > 0:
		b, err = part.appendPage(b, fold)
	case part.fromRun != "":
		b, err = part.appendCallsFrom(b, &branch)
	case part.related:
		b, err = api.appendRelatedCalls(ctx, part.append(b, fold), &read, fold)
	default:
		b = part.append(b, fold)
	}
	if err != nil {
		return nil, err
	}
	// A conversation goes on without its deleted turns, but a state is wrong if it lacks a snapshot or a delta.
	if read.kind == projection.KindState && branch.Deleted > 0 {
		b = strconv.AppendUint(append(b, `,"deletedRuns":`...), branch.Deleted, 10)
	}
	return part.mark.Apply(append(part.appendBranch(b, &branch), '}')), nil
}

// fold computes a projection, which is then in out.Folds[0]. Only for a branch does out.Runs list the runs. The caller calls
// release when it has read the result.
func (api *API) fold(ctx context.Context, id event.RunID, kind projection.Kind, at event.Offset, scope event.Scope) (out projection.ThreadFold, release func(), err error) {
	switch {
	case scope != event.ScopeBranch:
		out.Folds = make([]projection.Fold, 1)
		out.Folds[0], _, err = api.Reader.Fold(ctx, id, kind, &at, scope)
	case kind.IsTranscript():
		return hosthistory.Branch(ctx, api.Reader, id, at, kind)
	default:
		out, err = api.Reader.FoldBranch(ctx, id, kind, &at)
	}
	return out, func() {}, err
}

func isImported(run *event.Run) bool {
	_, imported := imports.SourceOf(run.Metadata)
	return imported
}

// expectedSize returns how many bytes to reserve for the projection's value.
func (part selection) expectedSize(fold projection.Fold) int {
	size := fold.Size()
	// The ETag has a suffix if the request is for a brief tool history, or for the newest messages.
	if part.suffix() != "" || part.known != nil || part.page.Turns > 0 || part.fromRun != "" {
		return 0 // the response has only a part, and grows as it is written
	}
	return size
}

// appendRunAndThreadID, appendRunID and appendNoID write the first fields of a response, each with its comma.
func appendRunAndThreadID(dst []byte, r *event.Run) []byte {
	dst = appendRunID(dst, r)
	dst = response.AppendString(append(dst, `"threadId":`...), string(r.ThreadID))
	return append(dst, ',')
}

func appendRunID(dst []byte, r *event.Run) []byte {
	dst = response.AppendString(append(dst, `"runId":`...), string(r.RunID))
	return append(dst, ',')
}

func appendNoID(dst []byte, _ *event.Run) []byte { return dst }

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

// appendBranch appends the fields after the projection: those that name the runs of a branch, and the field "known". A reader
// sends that token with its next request, and the response then leaves out what the reader has.
func (part selection) appendBranch(dst []byte, branch *projection.ThreadFold) []byte {
	switch ids := runIDs(branch.Runs); {
	// The scope is not a branch, so there is no field runIds.
	case len(ids) == 0:
	case part.fromRun != "": // they would grow with the thread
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
		dst = projection.AppendRemovals(append(dst, `,"removals":`...), branch)
		if len(branch.AfterDeleted) > 0 {
			ids, _ := json.Marshal(branch.AfterDeleted)
			dst = append(append(dst, `,"afterDeleted":`...), ids...)
		}
	}
	if branch.Missing != "" {
		dst = response.AppendString(append(dst, `,"missingRunId":`...), string(branch.Missing))
	}
	if part.known != nil {
		dst = part.known.AppendToken(dst)
	}
	return dst
}

// runIDs are the ids of a branch, as a [known.List].
type runIDs []projection.ThreadRun

func (r runIDs) Len() int { return len(r) }

func (r runIDs) Hash(i int) uint64 { return xxhash.Sum64String(string(r[i].RunID)) }

func (r runIDs) Append(dst []byte, i int) []byte {
	return response.AppendString(dst, string(r[i].RunID))
}
