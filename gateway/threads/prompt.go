package threads

import (
	"context"
	"fmt"
	"net/http"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/gateway/known"
	"github.com/runlog/runlog/gateway/response"
	"github.com/runlog/runlog/projection/export"
)

// This file serves a thread's conversation as a prompt, in the format of a model provider's API. For example, the host of run r3
// requests ?head=r3&format=anthropic&maxChars=50000&model=m. It gets the messages of r1 and r2, and the user message of r3:
//
//  1. The messages that fit into 50,000 characters are selected (prompt_messages.go).
//  2. The original replies of the model m, with their reasoning, are found in step records (prompt_original_replies.go).
//  3. The messages are converted to Anthropic's format, with the original replies instead of the transcript's.

// getPrompt is GET /v1/threads/{threadId}/prompt.
func (api *API) getPrompt(c *gin.Context) error {
	r, err := threadOf(c)
	if err != nil {
		return err
	}
	q := promptQueryOf(&r, api.Threads.Roster)
	if err := r.finish(api.State, c); err != nil {
		return err
	}
	var b []byte
	// BuildResponse runs the function within the node's limits for projections. The memory of its result is reserved until free is
	// called. Prove repeats the build if a run or an offset is missing only because this node is behind.
	free, err := api.Folds.BuildResponse(c.Request.Context(), func(ctx context.Context) ([]byte, error) {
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
	var originals []export.Reply
	if q.model != "" {
		if originals, err = q.fitOriginalReplies(ctx, runs, cache, read); err != nil {
			return nil, err
		}
	}
	options := read.packing.PromptOptions()
	options.Replies, options.LeftOut = originals, q.leftOut
	options.ChatFilesOnly = options.ChatFilesOnly || !q.allFiles
	// The newer rules apply if the run in ?head began at [command.LevelConversations] or later.
	// After a summary, runlog adds a short reply of its own, which the conversion must expect.
	options.AfterSummary = read.hasNewerRules() && len(read.beforeSummary) > 0
	return q.encode(export.Convert(read.Messages, q.format, options), read), nil
}

// fitOriginalReplies returns the original replies for the selected messages. Their reasoning can count for maxChars, so it may
// select the messages in read a second time.
func (q *promptQuery) fitOriginalReplies(ctx context.Context, runs Records, cache replyCache, read *promptRead) ([]export.Reply, error) {
	search := replySearch{runs: runs, cache: cache, query: q, wanted: map[string]bool{}}
	originals, err := search.forPrompt(ctx, read)
	if err != nil {
		return nil, err
	}
	hasLimit := q.maxChars < maxEnvelopeChars
	if read.hasNewerRules() && len(originals) > 0 && hasLimit {
		if err := q.selectMessages(ctx, runs, read, originals); err != nil {
			return nil, err
		}
	}
	// The messages were shortened, so Anthropic would reject the thinking in the original replies.
	if read.WithoutThinking {
		for i, reply := range originals {
			originals[i] = reply.WithoutThinking()
		}
	}
	return originals, nil
}

// encode returns the JSON of the response. p is the conversion of read.Messages.
func (q *promptQuery) encode(p export.Prompt, read *promptRead) []byte {
	b := response.AppendString([]byte(`{"threadId":`), string(q.thread))
	// "pictures" has the ids of the activities whose generated pictures the prompt shows in a message of the user.
	b = fmt.Appendf(b, `,"format":%q,"kept":%d,"omitted":%d,"pictures":[`, q.format, read.Kept, read.Omitted)
	for i, id := range p.Pictures {
		if i > 0 {
			b = append(b, ',')
		}
		b = response.AppendString(b, id)
	}
	b = append(b, ']')
	if p.System != "" {
		b = response.AppendString(append(b, `,"system":`...), p.System)
	}
	// Two things make the response smaller: marks replace the attachments, and the messages that the reader has are not sent
	// again.
	q.mark.ApplyToCopies(p.Messages, read.Messages)
	lists := known.Parse(q.known)
	b = lists.Append(append(b, `,"messages":`...), "messages", known.Values(p.Messages))
	return append(lists.AppendToken(b), '}')
}
