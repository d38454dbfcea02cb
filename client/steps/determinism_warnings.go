package steps

import (
	"encoding/json"
	"log/slog"
	"slices"
	"sync"

	"github.com/runlog/runlog/client"
)

// unknownCallWarning is about a mistake that can make a new host behave differently. It does not always do harm, so an
// error would break programs that work.
const unknownCallWarning = "runlog: an interrupt names a tool call that was not made, so the tool can have its effect twice if the interrupt opens again. " +
	"Call Step.ToolCall before you ask"

// warning identifies a mistake that a logger has got already.
type warning struct {
	logger  *slog.Logger
	mistake string
}

// warnings is the set of the mistakes that this process has logged. Its keys have the type warning.
var warnings sync.Map

// warnOnce logs a mistake, unless the logger has got it before.
func warnOnce(x *execution, mistake string, details ...any) {
	if _, warned := warnings.LoadOrStore(warning{x.logger, mistake}, true); !warned {
		x.logger.Warn(mistake, append([]any{"run", x.handle.Run().RunID}, details...)...)
	}
}

// checkInterrupts warns if an interrupt asks for the approval of a tool call that the conversation lacks. notes has the
// interrupts that the agent has raised. It reads the conversation only for a call that this host has not seen.
func checkInterrupts(x *execution, notes []note) {
	for _, n := range notes {
		var interrupt struct{ ID, ToolCallID string }
		if json.Unmarshal(n.Interrupt, &interrupt) != nil || interrupt.ToolCallID == "" || x.journal.hasMade(interrupt.ToolCallID) {
			continue
		}
		if _, warned := warnings.Load(warning{x.logger, unknownCallWarning}); warned {
			return
		}
		// An earlier host or run can have made the call. So search the conversation up to this run, its branch.
		branch, err := x.handle.Client().Branch(x.writer.ctx, x.handle.Run().RunID, client.View{Linearizable: true})
		if err == nil && !slices.ContainsFunc(branch.Messages, func(m client.Message) bool {
			return slices.ContainsFunc(m.ToolCalls, func(c client.MessageCall) bool { return c.ID == interrupt.ToolCallID })
		}) {
			warnOnce(x, unknownCallWarning, "question", interrupt.ID, "toolCallId", interrupt.ToolCallID)
		}
	}
}
