package steps

import (
	"bytes"
	"context"
	"encoding/json"
	"log/slog"
	"reflect"
	"slices"
	"strings"
	"sync"

	"github.com/runlog/runlog/client"
)

// The warnings about mistakes that can make a new host behave differently. The mistakes do not always do harm, so an
// error would break programs that work.
const (
	sharedNameWarning = "runlog: goroutines run steps with the same name at once, so they can get each other's results on a new host. " +
		"Give the steps of each goroutine their own names"
	unknownCallWarning = "runlog: an interrupt names a tool call that was not made, so the tool can have its effect twice if the interrupt opens again. " +
		"Call Step.ToolCall before you ask"
	noFieldsWarning = "runlog: the result of a step has only unexported fields, so the agent gets an empty value. Export the fields"
)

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

// openNames has, for each name, the context of the newest step that has not returned. It belongs to one scope: the agent, or
// the function of one step. It has pointers, so that a step can recognise its own entry also if another step has the same
// context.
type openNames struct {
	mu       sync.Mutex
	contexts map[string]*context.Context
}

// watchName warns if another open step of the same scope has the name of step. A step whose context has ended does not count: it
// has lost a race, and its goroutine is about to end. The caller must call the result when step has ended.
func watchName(ctx context.Context, step stepCall) (ended func()) {
	// step.outer is the scope that calls the step. name is the step's name there without its number: "model" for "model#2".
	// It is empty if the name has no number.
	open, name := &step.outer.openNames, step.local[:max(strings.LastIndexByte(step.local, '#'), 0)]
	open.mu.Lock()
	if open.contexts == nil {
		open.contexts = map[string]*context.Context{}
	}
	other := open.contexts[name]
	open.contexts[name] = &ctx
	open.mu.Unlock()
	if other != nil && (*other).Err() == nil && ctx.Err() == nil && name != "" {
		warnOnce(step.outer.execution, sharedNameWarning, "step", name)
	}
	return func() {
		open.mu.Lock()
		defer open.mu.Unlock()
		if open.contexts[name] == &ctx {
			delete(open.contexts, name)
		}
	}
}

// checkFields warns if JSON has dropped all fields of a result, or of its elements.
func checkFields(step stepCall, result reflect.Type, value json.RawMessage) {
	if bytes.Contains(value, []byte("{}")) && hidesAllFields(result, nil) {
		warnOnce(step.outer.execution, noFieldsWarning, "step", step.name(), "type", result.String())
	}
}

// hidesAllFields reports whether t is a struct with only unexported fields, or a container of such structs. around has the
// types that contain t. It ends the recursion for a type that contains itself.
func hidesAllFields(t reflect.Type, around []reflect.Type) bool {
	if slices.Contains(around, t) || t.Implements(reflect.TypeFor[json.Marshaler]()) {
		return false
	}
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
		return hidesAllFields(t.Elem(), append(around, t))
	case reflect.Struct:
		return t.NumField() > 0 && !slices.ContainsFunc(reflect.VisibleFields(t), reflect.StructField.IsExported)
	}
	return false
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
		branch, err := x.handle.Client().Branch(x.writer.ctx, x.handle.Run().RunID, client.View{Read: client.Read{Linearizable: true}})
		if err == nil && !slices.ContainsFunc(branch.Messages, func(m client.Message) bool {
			return slices.ContainsFunc(m.ToolCalls, func(c client.MessageCall) bool { return c.ID == interrupt.ToolCallID })
		}) {
			warnOnce(x, unknownCallWarning, "question", interrupt.ID, "toolCallId", interrupt.ToolCallID)
		}
	}
}
