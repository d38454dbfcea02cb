package threads

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"github.com/gin-gonic/gin"
	"github.com/tidwall/gjson"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/gateway/attachment"
	"github.com/runlog/runlog/gateway/internal/hosthistory"
	"github.com/runlog/runlog/gateway/internal/summary"
	"github.com/runlog/runlog/gateway/known"
	"github.com/runlog/runlog/gateway/request"
	"github.com/runlog/runlog/gateway/response"
	"github.com/runlog/runlog/internal/memory"
	"github.com/runlog/runlog/projection"
	"github.com/runlog/runlog/projection/export"
)

// This file serves a thread's conversation as a prompt, in the format of a model provider's API. It selects the messages
// that fit, adds the model's original replies from step records (prompt_original_replies.go), and converts the result.
//
// Each host of a run must get the same prompt, also after an upgrade, because the names of its steps can depend on it. So
// the rules depend on the level that the cluster had when the run began. Two flags of [projection.Packing] say which apply:
//
//   - OlderRun: the run began before [event.LevelLifetimes]. A shortened prompt can then lack the user's newest message, roles
//     need not alternate, and the prompt has only the kinds of files that Chat Completions takes.
//   - Weighed: the run began at [event.LevelConversations] or later. A binary file then counts for maxChars with an estimate
//     instead of its characters, and the reasoning of original replies counts, too.

// promptQuery is a request for a prompt.
type promptQuery struct {
	thread      event.ThreadID
	head        event.RunID   // the run for which the prompt is made. Its branch is the conversation
	at          event.Offset  // the conversation ends before this offset of head. 1: after its input
	summary     summary.Query // whether a summary replaces the older messages
	format      export.Format
	maxChars    int
	model       string          // if set, the prompt has the original replies of this model
	resultsHead event.RunID     // the run whose branch has the later tool results. Empty: head
	resultsAt   *event.Offset   // if set, tool calls get the results that resultsHead has before this offset
	leftOut     map[string]bool // the attachments that a short text replaces, because a model has rejected them
	allFiles    bool            // false: only the kinds of files that OpenAI's Chat Completions takes
	mark        attachment.Mark // if set, this placeholder and a digest replace each attached file
	known       string          // a token that says which messages the reader has from an earlier response
	roster      func() *event.Roster
}

// attachmentPosition matches an element of ?leftOut, such as 0a1b2c3d.0: the beginning of the SHA-256 of a message's id, a
// dot, and the index of the part in that message.
var attachmentPosition = regexp.MustCompile(`^[0-9a-f]{8}\.\d+$`)

// promptQueryOf reads the parameters of a request, and reports invalid ones to r.q. The bounds of maxChars are those of an
// envelope, which is a shortened transcript. The default is the upper bound, which stands for no limit.
func promptQueryOf(r *threadRequest, roster func() *event.Roster) *promptQuery {
	q := &promptQuery{
		thread: r.id, head: r.head(), model: r.q.Text("model"), leftOut: map[string]bool{}, mark: attachment.MarkOf(r.q, roster),
		format:      export.Format(r.q.OneOf("format", "openai", "openai", "responses", "anthropic", "gemini")),
		maxChars:    r.q.Count("maxChars", maxEnvelopeChars, projection.MinEnvelopeChars, maxEnvelopeChars),
		resultsHead: event.RunID(r.q.ID("resultsHead")), resultsAt: (*event.Offset)(r.q.Number("resultsAt")), known: r.q.Text("known"),
		roster: roster, at: event.Offset(r.q.Count("at", 1, 1, math.MaxInt)), summary: summary.Query{Wanted: r.q.Flag("summarized", false)},
	}
	if q.head == "" {
		r.q.Fail("head", "is required")
	}
	if q.resultsHead != "" && q.resultsAt == nil {
		r.q.Fail("resultsHead", "needs resultsAt")
	}
	for position := range strings.FieldsFuncSeq(r.q.Text("leftOut"), func(r rune) bool { return r == ',' }) {
		if q.leftOut[position] = true; !attachmentPosition.MatchString(position) {
			r.q.Fail("leftOut", "must be positions of attachments such as 0a1b2c3d.0, separated by commas")
		}
	}
	return q
}

// isFromOlderJavaScript reports whether a request has the form that older versions of the JavaScript package send. They do not send
// allFiles, and they lose a document's URL and a picture's id when they convert a prompt for OpenAI Agents. So for them,
// allFiles is false by default in the format responses.
func isFromOlderJavaScript(r *http.Request) bool {
	query := r.URL.Query()
	return request.ClientLevel(r) == 0 && query.Has("known") && query.Has("attachmentMark") && !request.IsFromPython(r)
}

// getPrompt is GET /v1/threads/{threadId}/prompt. It returns the conversation up to the user message of a run, for a model.
func (api *API) getPrompt(c *gin.Context) error {
	r, err := threadOf(c)
	if err != nil {
		return err
	}
	q := promptQueryOf(&r, api.Threads.Roster)
	q.allFiles = r.q.Flag("allFiles", q.format != export.FormatResponses || !isFromOlderJavaScript(c.Request))
	if err := r.finish(api.State, c); err != nil {
		return err
	}
	if err := q.summary.CheckLevel(c.Request.Context(), api.State); err != nil {
		return err
	}
	var b []byte
	// Answer runs the function within the node's limits for projections. The memory of its result is reserved until free is
	// called. Prove repeats the build if a run or an offset is missing only because this node is behind.
	free, err := api.Folds.Answer(c.Request.Context(), func(ctx context.Context) ([]byte, error) {
		err := api.State.Prove(ctx, func() (err error) {
			b, err = q.build(ctx, api.Runs, api.replies)
			return err
		})
		return b, err
	})
	if err != nil {
		return err
	}
	defer free()
	c.Writer.Header().Set("Cache-Control", "no-store")
	return response.JSON(c, http.StatusOK, b)
}

// build returns the JSON of the response.
func (q *promptQuery) build(ctx context.Context, runs Records, cache replyCache) ([]byte, error) {
	read, err := q.read(ctx, runs)
	if err != nil {
		return nil, err
	}
	options := read.packing.PromptOptions()
	// After a summary, runlog adds a short reply of its own. AfterSummary tells the conversion to expect it. read.older is empty
	// without a summary.
	options.AfterSummary = read.packing.Weighed && len(read.older) > 0
	options.LeftOut = q.leftOut
	options.ChatFilesOnly = options.ChatFilesOnly || !q.allFiles
	if q.model != "" {
		search := replySearch{runs: runs, cache: cache, query: q, wanted: map[string]bool{}}
		// options.Answers are the model's original replies.
		if options.Answers, err = search.forPrompt(ctx, read); err != nil {
			return nil, err
		}
	}
	// The reasoning of the original replies counts for maxChars, but only now is it known which replies are sent. So the
	// messages are selected a second time. Runs without Weighed, and requests without a limit, skip this.
	if read.packing.Weighed && len(options.Answers) > 0 && q.maxChars < maxEnvelopeChars {
		if err := q.selectMessages(ctx, runs, read, options.Answers); err != nil {
			return nil, err
		}
	}
	// The messages were shortened, so Anthropic would reject the thinking in the original replies.
	if read.WithoutThinking {
		for i, a := range options.Answers {
			options.Answers[i] = a.WithoutThinking()
		}
	}
	p := export.Convert(read.Messages, q.format, options)
	b := response.AppendString([]byte(`{"threadId":`), string(q.thread))
	// "pictures" has the ids of the activities whose generated pictures the prompt shows in a message of the user.
	b = fmt.Appendf(b, `,"format":%q,"kept":%d,"omitted":%d,"pictures":[`, q.format, read.Kept, read.Omitted)
	for i, id := range p.Pictures {
		if i > 0 {
			b = append(b, ',')
		}
		b = response.AppendString(b, id)
	}
	if b = append(b, ']'); p.System != "" {
		b = response.AppendString(append(b, `,"system":`...), p.System)
	}
	// Two things make the response smaller: marks replace the attachments, and the messages that the reader has are not sent
	// again.
	q.mark.ApplyToCopies(p.Messages, read.Messages)
	lists := known.Parse(q.known)
	b = lists.Append(append(b, `,"messages":`...), "messages", known.Values(p.Messages))
	return append(lists.AppendToken(b), '}'), nil
}

// promptRead has the messages for a prompt, before their conversion.
type promptRead struct {
	projection.Rehydration                        // the selected messages, and how many were kept and omitted
	runs                   []projection.ThreadRun // of the branch. The head is the last
	bytes                  int                    // of the transcript
	older                  map[string]bool        // the ids of the messages that were written before the summary
	lastReply              string                 // the id of the last reply before the summary
	kind                   projection.Kind        // of the transcript
	packing                projection.Packing     // the rules by which the messages are selected
	later                  projection.Fold        // the transcript at resultsAt, from which tool calls get their results, or nil
}

// read checks the runs that the request names, chooses the rules for the head, and selects the messages.
func (q *promptQuery) read(ctx context.Context, runs Records) (_ *promptRead, err error) {
	resultsHead := cmp.Or(q.resultsHead, q.head)
	read := &promptRead{packing: projection.Packing{MaxChars: q.maxChars, Format: projection.EnvelopeFormat(q.format)}}
	for _, id := range slices.Compact([]event.RunID{q.head, resultsHead}) {
		switch run, err := runs.RunHead(ctx, id); {
		case errors.Is(err, event.ErrRunDeleted), err == nil && run.ThreadID != q.thread:
			return nil, event.ErrRunNotFound // a deleted run may have belonged to a thread that the caller may not read
		case err != nil:
			return nil, err
		case run.Tail == 0: // it has no user message yet. The error names offset 1, the end of the input
			return nil, &event.OffsetOutOfRange{Offset: 1}
		case id == q.head && q.at > run.Tail:
			return nil, &event.OffsetOutOfRange{Offset: q.at, Tail: run.Tail}
		case id == q.head:
			// The two flags are described at the top of this file.
			read.packing.OlderRun = !q.roster().HadLifetimes(run.StartedAt)
			read.packing.Weighed = q.roster().HadConversations(run.StartedAt)
			read.kind = hosthistory.Kind(q.roster(), &run)
		}
	}
	// Compute the later transcript, unless it certainly has no new tool results.
	if q.resultsAt != nil && (resultsHead != q.head || !hasOnlySteps(ctx, runs, q.head, q.at, *q.resultsAt)) {
		if read.later, _, err = runs.Fold(ctx, resultsHead, read.kind, q.resultsAt, event.ScopeBranch); err != nil {
			return nil, err
		}
	}
	return read, q.selectMessages(ctx, runs, read, nil)
}

// selectMessages chooses the messages that fit into maxChars, and stores them in read. replies has the model's original
// replies, or is nil if they are not known yet. The function holds the thread's shared transcript, for which other readers
// wait. So it does not search for the replies itself.
func (q *promptQuery) selectMessages(ctx context.Context, runs Records, read *promptRead, replies []export.Answer) error {
	branch, release, err := hosthistory.Branch(ctx, runs, q.head, q.at, read.kind)
	if err != nil {
		return err
	}
	defer release()
	// short.Transcript is the whole conversation, unless the request wants a summary in place of the older messages.
	short := q.summary.Of(branch, read.packing.Weighed)
	read.Rehydration = read.packing.ForPromptWith(short.Transcript, read.later, replies)
	read.runs, read.bytes = slices.Clone(branch.Runs), short.Transcript.Size()
	read.older, read.lastReply = short.Older, short.LastAnswer
	return nil
}

// hasOnlySteps reports whether a run certainly has only step records and STEP_ events between two offsets. Then no tool call
// has got a result there. This shortcut matters because the Go package asks for the results in each turn, and computing them
// reads the whole branch with all its files.
func hasOnlySteps(ctx context.Context, runs Records, run event.RunID, from, to event.Offset) bool {
	if to <= from || to-from > pageRecords {
		return to == from
	}
	page, err := runs.Records(ctx, run, from, int(to-from), memory.SmallBytes)
	return err == nil && len(page.Records) == int(to-from) && !slices.ContainsFunc(page.Records, func(r event.Record) bool {
		return !event.IsStepRecord(r.Raw) && !strings.HasPrefix(gjson.GetBytes(r.Raw, "type").Str, "STEP_")
	})
}
