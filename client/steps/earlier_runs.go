package steps

import (
	"context"
	"net/url"
	"slices"
	"strings"
	"sync"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
)

// earlierTool is a tool that an earlier run has begun. That run had the answer to an interrupt, and then failed, was
// cancelled or was lost. So the cluster has opened the interrupt again, and a second approval can come.
type earlierTool struct {
	outcome  record // Interrupted, if the tool did not finish
	answered bool   // the conversation has a result for its call
}

// readEarlierTools returns the tools that this run must not run again, by the ids of their calls.
func readEarlierTools(ctx context.Context, c *client.Client, run event.Run, runIDs []event.RunID, conv Conversation) (map[string]earlierTool, error) {
	first := len(runIDs) - 1 // of the runs that can have had an answer. The last run is this one
	for _, i := range conv.Interrupts {
		if i.ByRunID == "" || i.ByRunID == run.RunID {
			first = min(first, slices.Index(runIDs, i.RunID)+1)
		}
	}
	tools := map[string]earlierTool{}
	for at := len(runIDs) - 2; at >= first; at-- {
		earlier, err := c.Run(ctx, runIDs[at], client.View{Read: client.Read{Linearizable: true}})
		if err != nil {
			return nil, err
		}
		if earlier.Status == event.StatusWaiting {
			break // its calls can have the ids of older ones
		}
		if earlier.Status == event.StatusCompleted {
			continue
		}
		j, err := readJournal(ctx, c, earlier)
		if err != nil {
			return nil, err
		}
		for name := range j.begins {
			if callID, ok := callOf(name); ok {
				outcome, finished := j.finished[name]
				outcome.Interrupted = outcome.Interrupted || !finished
				tools[callID] = earlierTool{outcome, hasResult(conv.Messages, callID)}
			}
		}
	}
	if len(tools) == 0 || run.Tail <= 1 {
		return tools, nil
	}
	own := &journal{} // an earlier host of this run can have made a new call with an old id
	err := own.readEvents(ctx, c, run.RunID, nil)
	for _, callID := range own.calls {
		delete(tools, callID)
	}
	return tools, err
}

// callOf returns the id of the call if name is that of the first tool for it.
func callOf(name string) (string, bool) {
	escaped, isTool := strings.CutPrefix(name[strings.LastIndex(name, "/")+1:], toolPrefix)
	escaped, isFirst := strings.CutSuffix(escaped, "#1")
	callID, err := url.PathUnescape(escaped)
	return callID, isTool && isFirst && err == nil
}

// hasResult reports whether the last call with this id has a result.
func hasResult(messages []client.Message, callID string) bool {
	for _, m := range slices.Backward(messages) {
		if m.ToolCallID == callID {
			return true
		}
		if slices.ContainsFunc(m.ToolCalls, func(c client.MessageCall) bool { return c.ID == callID }) {
			return false
		}
	}
	return false
}

// earlierTools gives each earlier tool to the first step that asks for it. Some models use the id of a call again.
type earlierTools struct {
	mu    sync.Mutex
	tools map[string]earlierTool
	taken map[string]bool
}

func (e *earlierTools) set(tools map[string]earlierTool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.tools = tools
}

// take returns the earlier tool of a call. From then on, the id means another call.
func (e *earlierTools) take(callID string) (earlierTool, bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	tool, ok := e.tools[callID]
	if e.taken[callID] {
		return earlierTool{}, false
	}
	if e.taken == nil {
		e.taken = map[string]bool{}
	}
	e.taken[callID] = true
	return tool, ok
}
