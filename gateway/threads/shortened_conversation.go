package threads

import (
	"context"
	"errors"
	"strconv"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/gateway/internal/hosthistory"
	"github.com/runlog/runlog/gateway/response"
	"github.com/runlog/runlog/projection"
	"github.com/runlog/runlog/projection/export"
)

// An envelope is a thread's conversation, shortened to a size limit and in the format of a model's API, so that it can be the
// prompt of a new run. Package projection calls the options a Packing, and the result a Rehydration.

// maxEnvelopeChars is the largest size that a request can ask for. No model accepts more.
const maxEnvelopeChars = 10_000_000

// getEnvelope is GET /v1/threads/{threadId}/envelope. It returns the shortened conversation for the start of a
// new run.
func (api *API) getEnvelope(c *gin.Context) error {
	r, err := threadOf(c)
	if err != nil {
		return err
	}
	sel := event.ThreadQuery{Head: r.head(), Limit: 1} // the response lists no runs, so the smallest page is enough
	chars := r.q.Count("maxChars", projection.DefaultEnvelopeChars, projection.MinEnvelopeChars, maxEnvelopeChars)
	format := projection.EnvelopeFormat(r.q.OneOf("format", "agui", "agui", "text", "openai", "responses", "anthropic", "gemini"))
	// The parameter "head" names the run with which the conversation ends. The parameter "at" is an offset in that run. A host
	// sends its own run and a fixed offset. So each host of that run reads the same messages.
	at := (*event.Offset)(r.q.Number("at"))
	if at != nil && sel.Head == "" {
		r.q.Fail("at", "needs head")
	}
	// finish reports errors in the query, and waits until this node's state is as fresh as the request requires.
	if err := r.finish(api.State, c); err != nil {
		return err
	}
	cursors := api.cursorsFor(c)
	return api.respondWithThread(c, r.id, sel, func(t *threadRead) ([]byte, error) {
		packing := projection.Packing{MaxChars: chars, Format: format, ForHost: at != nil}
		transcript, err := api.transcriptToPack(c.Request.Context(), t, sel.Head, at, &packing)
		if err != nil {
			return nil, err
		}
		env, err := packing.Envelope(transcript)
		switch {
		case errors.Is(err, projection.ErrEnvelopeChars):
			return nil, response.Invalid("query", "maxChars", "is too small: "+err.Error())
		case errors.Is(err, projection.ErrEnvelopeFormat):
			return nil, response.Invalid("query", "format", "is not valid: "+err.Error())
		case err != nil:
			return nil, err
		}
		b := appendEnvelope(nil, t, &env, format, cursors)
		if at != nil { // older nodes ignore at, and a client must be able to tell
			b = response.AppendOffset(append(b, `,"offset":`...), *at)
		}
		return append(b, '}'), nil
	})
}

// transcriptToPack returns the messages for an envelope. If the offset at is given, they are the branch that ends at this offset
// of the run with the id head.
//
// Each host of that run must get the same envelope, also after an upgrade of the cluster. So if the run began before
// [event.LevelLifetimes], the function sets packing.OlderRun. The envelope then keeps the rules of that time: for example, it
// can lack the user's newest message.
func (api *API) transcriptToPack(ctx context.Context, t *threadRead, head event.RunID, at *event.Offset, packing *projection.Packing) (projection.Fold, error) {
	if at == nil {
		return api.history().exported(ctx, t, head)
	}
	run, err := api.Runs.RunHead(ctx, head)
	if err != nil {
		return nil, err
	}
	roster := api.Threads.Roster()
	packing.OlderRun = !roster.HadLifetimes(run.StartedAt)
	// For the same reason, a run can keep an earlier order in which a MESSAGES_SNAPSHOT is merged. Kind chooses that order.
	branch, _, err := api.Runs.Fold(ctx, head, hosthistory.Kind(roster, &run), at, event.ScopeBranch)
	return branch, err
}

// appendEnvelope appends the response with the envelope env, without its closing brace.
func appendEnvelope(dst []byte, t *threadRead, env *projection.Rehydration, format projection.EnvelopeFormat, cursors cursorForm) []byte {
	dst = response.AppendString(append(dst, `{"threadId":`...), string(t.ThreadID))
	dst = append(cursors.append(append(dst, `,"cursor":"`...), t.Cursor), `","format":"`...)
	dst = append(append(dst, format...), `",`...)
	if env.System != "" {
		dst = append(response.AppendString(append(dst, `"system":`...), env.System), ',')
	}
	if format == projection.EnvelopeText {
		dst = response.AppendString(append(dst, `"text":`...), env.Text)
	} else {
		dst = export.AppendArray(append(dst, `"messages":`...), env.Messages)
	}
	dst = strconv.AppendInt(append(dst, `,"kept":`...), int64(env.Kept), 10)
	dst = strconv.AppendInt(append(dst, `,"omitted":`...), int64(env.Omitted), 10)
	return appendMissing(dst, t) // the field missingRunId, if an earlier run of the conversation is gone
}
