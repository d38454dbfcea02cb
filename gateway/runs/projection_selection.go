package runs

import (
	"strconv"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/gateway/attachment"
	"github.com/runlog/runlog/gateway/internal/summary"
	"github.com/runlog/runlog/gateway/known"
	"github.com/runlog/runlog/gateway/request"
	"github.com/runlog/runlog/projection"
)

// selection is the query of a request for a projection. It says which part of the projection the response has.
type selection struct {
	scope    event.Scope
	history  bool                 // messages in the order that models accept
	messages int                  // the number of newest messages; -1: all
	brief    bool                 // the tool history omits the results
	related  bool                 // the tool history of a run also has the calls that it shares with other runs
	fromRun  event.RunID          // the tool history of a branch begins at this run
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
	case projection.KindState:
		part.scope = q.Scope(0) // the default depends on the run: see [API.defaultScopeOfState]
	case projection.KindTranscript:
		part.messages = q.Count("messages", -1, 0, maxMessages)
		part.history = part.scope != event.ScopeRun
		part.mark = attachment.MarkOf(q)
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
		part.brief, part.related, part.fromRun = q.Flag("brief", false), q.Flag("related", false), event.RunID(q.ID("fromRun"))
		if part.related && part.scope != event.ScopeRun {
			q.Fail("related", "needs scope=run")
		}
		if part.fromRun != "" && part.scope != event.ScopeBranch {
			q.Fail("fromRun", "needs scope=branch")
		}
	}
	return part, q.Err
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
