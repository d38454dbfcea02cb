package threads

import (
	"context"
	"errors"
	"strconv"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/reads"
	"github.com/runlog/runlog/gateway/internal/hosthistory"
	"github.com/runlog/runlog/gateway/response"
	"github.com/runlog/runlog/projection"
	"github.com/runlog/runlog/projection/export"
	"github.com/runlog/runlog/projection/prompt"
)

// An envelope is a thread's conversation, shortened to a size limit, so that it can be the prompt of a new run. For example,
// ?format=openai&maxChars=50000 returns the newest messages that fit into 50,000 characters, in OpenAI's format.
//
// A host adds ?head=r3&at=1. The conversation then ends before offset 1 of its run r3, and so is the same for each host of r3.

// maxEnvelopeChars is the largest size that a request can ask for. No model accepts more.
const maxEnvelopeChars = 10_000_000

// getEnvelope is GET /v1/threads/{threadId}/envelope.
func (api *API) getEnvelope(c *gin.Context) error {
	r, err := threadOf(c)
	if err != nil {
		return err
	}
	sel := reads.ThreadQuery{Head: r.head(), Limit: 1} // the response lists no runs, so the smallest page is enough
	chars := r.q.Count("maxChars", prompt.DefaultEnvelopeChars, prompt.MinEnvelopeChars, maxEnvelopeChars)
	format := prompt.EnvelopeFormat(r.q.OneOf("format", "agui", "agui", "text", "openai", "responses", "anthropic", "gemini"))
	at := (*event.Offset)(r.q.Number("at"))
	if at != nil && sel.Head == "" {
		r.q.Fail("at", "needs head")
	}
	// finish reports errors in the query, and waits until this node's state is as fresh as the request requires.
	if err := r.finish(api.State, c); err != nil {
		return err
	}
	return api.respondWithThread(c, r.id, sel, func(t *threadRead) ([]byte, error) {
		packing := prompt.Packing{MaxChars: chars, Format: format, ForHost: at != nil, NamesWaitingCalls: true}
		var transcript projection.Fold
		var err error
		if at == nil {
			transcript, err = api.history().exported(c.Request.Context(), t, sel.Head)
		} else {
			transcript, err = api.transcriptForHost(c.Request.Context(), sel.Head, *at, &packing)
		}
		if err != nil {
			return nil, err
		}
		env, err := packing.Envelope(transcript)
		switch {
		case errors.Is(err, prompt.ErrEnvelopeChars):
			return nil, response.Invalid("query", "maxChars", "is too small: "+err.Error())
		case errors.Is(err, prompt.ErrEnvelopeFormat):
			return nil, response.Invalid("query", "format", "is not valid: "+err.Error())
		case err != nil:
			return nil, err
		}
		b := appendEnvelope(nil, t, &env, format)
		if at != nil {
			b = response.AppendOffset(append(b, `,"offset":`...), *at)
		}
		return append(b, '}'), nil
	})
}

// transcriptForHost returns the messages of the branch that ends before the offset at of the run head.
//
// The envelope of that run must also stay the same after an upgrade of the cluster. So the transcript is computed by the rules from
// the time when the run began. Those rules apply to the shortening, too, so it sets them in packing.
func (api *API) transcriptForHost(ctx context.Context, head event.RunID, at event.Offset, packing *prompt.Packing) (projection.Fold, error) {
	run, err := api.Runs.RunHead(ctx, head)
	if err != nil {
		return nil, err
	}
	roster := api.Threads.Roster()
	rules, err := hosthistory.RulesOf(ctx, api.Runs, roster, &run)
	if err != nil {
		return nil, err
	}
	packing.OlderRun, packing.NamesWaitingCalls = !roster.HadLifetimes(run.StartedAt), rules.NamesWaitingCalls
	branch, _, err := api.Runs.Fold(ctx, head, rules.Kind, &at, event.ScopeBranch)
	return branch, err
}

// appendEnvelope appends the response with the envelope env, without its closing brace.
func appendEnvelope(dst []byte, t *threadRead, env *prompt.Rehydration, format prompt.EnvelopeFormat) []byte {
	dst = response.AppendString(append(dst, `{"threadId":`...), string(t.ThreadID))
	dst = appendCursor(append(dst, `,"cursor":"`...), t.Cursor)
	dst = append(dst, `","format":"`+string(format)+`",`...)
	if env.System != "" {
		dst = append(response.AppendString(append(dst, `"system":`...), env.System), ',')
	}
	if format == prompt.EnvelopeText {
		dst = response.AppendString(append(dst, `"text":`...), env.Text)
	} else {
		dst = export.AppendArray(append(dst, `"messages":`...), env.Messages)
	}
	dst = strconv.AppendInt(append(dst, `,"kept":`...), int64(env.Kept), 10)
	dst = strconv.AppendInt(append(dst, `,"omitted":`...), int64(env.Omitted), 10)
	return appendMissing(dst, t) // the field missingRunId, if an earlier run of the conversation is gone
}
