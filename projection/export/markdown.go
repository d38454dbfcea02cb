package export

import (
	"cmp"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
)

// Conversation is the content of a Markdown document.
type Conversation struct {
	Kind, ID string // the title, such as "Thread" and its id
	Messages []json.RawMessage
	Calls    map[string]CallState // by the ids in Messages. A call that it lacks gets no label
	Ends     map[int][]TurnEnd    // by the index of the message that follows them
	Missing  event.RunID          // a run that the messages follow, but that the thread does not have
	Deleted  uint64               // how many deleted runs the messages lack
}

// TurnEnd is a run that has failed, is lost, was cancelled, or has ended with interrupts.
type TurnEnd struct {
	Run        event.Run
	Interrupts []event.Interrupt // of the run, as they are now
}

// CallState is what has become of a tool call.
type CallState struct {
	Outcome event.CallOutcome
	// IsClosed says that the call waits for a decision which nobody can make any more.
	IsClosed bool
	// ResultRun has given the call its newest result, if the conversation lacks that run.
	ResultRun event.RunID
}

// label returns the words of the web UI in brackets, or "" for a success.
func (c CallState) label() string {
	switch {
	case c.Outcome == "", c.Outcome == event.CallSucceeded:
		return ""
	case c.IsClosed:
		return " (interrupt closed)"
	case c.Outcome == event.CallWaiting:
		return " (waits for approval)"
	case c.Outcome == event.CallOpen:
		return " (without a result)"
	}
	return " (" + string(c.Outcome) + ")"
}

// Markdown returns a conversation as a CommonMark document. No text of the conversation becomes HTML, or a heading outside a quote
// or a list.
//
// Arguments and results of tools are in code blocks, which their text cannot end. So is the text of a user, unless it has no
// markup. A reply usually is Markdown, and stays so. If it has headings, it becomes a quote. If it has HTML or leaves a code block
// open, it is put into a code block.
func Markdown(c Conversation) []byte {
	all := decode(c.Messages)
	results := map[string][]*message{} // those that were not written yet, by the id of their call
	made := map[string]bool{}          // the ids of all calls. A result without its call is written on its own
	for i, m := range all {
		if m.role == "tool" {
			results[m.callID] = append(results[m.callID], &all[i])
		}
		for _, call := range m.calls {
			made[call.id] = true
		}
	}
	d := &document{b: []byte("# " + c.Kind + " " + codeSpan(c.ID) + "\n")}
	d.gaps(&c)
	for i, m := range all {
		d.turnEnds(c.Ends[i])
		if m.role != "tool" {
			d.message(&m)
		} else if !made[m.callID] {
			d.block("### Result of call " + codeSpan(m.callID) + c.Calls[m.callID].label())
			d.result(&m)
			d.laterResult(c.Calls[m.callID])
		}
		for _, call := range m.calls {
			d.call(call, results[call.id], c.Calls[call.id])
			delete(results, call.id)
		}
	}
	d.turnEnds(c.Ends[len(all)])
	return d.b
}

// document is Markdown that is being written.
type document struct {
	b       []byte
	heading string // the last heading of a message
}

// block adds a block after an empty line.
func (d *document) block(s string) { d.b = append(append(append(d.b, '\n'), s...), '\n') }

func (d *document) gaps(c *Conversation) {
	if c.Missing != "" {
		d.block("This branch follows the run " + codeSpan(string(c.Missing)) + ", which the thread does not have.")
	}
	if c.Deleted > 0 {
		d.block(fmt.Sprintf("Deleted runs whose messages are missing: %d.", c.Deleted))
	}
}

var unfinishedHeadings = map[event.Status]string{
	event.StatusFailed: "This turn failed", event.StatusLost: "This turn was lost", event.StatusCancelled: "This turn was stopped",
}

func (d *document) turnEnds(ends []TurnEnd) {
	for _, end := range ends {
		if end.Run.Status != event.StatusWaiting {
			d.unfinishedTurn(&end.Run)
		}
		for _, i := range end.Interrupts {
			d.interrupt(&i)
		}
	}
}

func (d *document) unfinishedTurn(run *event.Run) {
	d.block("## " + unfinishedHeadings[run.Status])
	d.heading = ""
	if run.Error == nil {
		d.block("The reply of run " + codeSpan(string(run.RunID)) + " can be incomplete.")
		return
	}
	d.block("The error of run " + codeSpan(string(run.RunID)) + ":")
	d.code(cmp.Or(run.Error.Message, run.Error.Code))
}

var headings = map[string]string{
	"user": "User", "assistant": "Assistant", "system": "System", "developer": "Developer", "reasoning": "Reasoning", "activity": "Activity",
}

func (d *document) message(m *message) {
	heading, known := headings[m.role]
	if !known {
		heading = codeSpan(m.role)
	}
	if name := m.name + m.activity; name != "" {
		heading += " " + codeSpan(name)
	}
	parts := m.parts()
	// A message with content always gets its heading. A message with only tool calls gets it unless the last heading was the same.
	if len(parts) > 0 || scan.IsObject(m.content) || len(m.calls) > 0 && heading != d.heading {
		d.block("## " + heading)
		d.heading = heading
	}
	if scan.IsObject(m.content) {
		d.code(string(m.content))
	}
	for _, p := range parts {
		if p.kind == "text" {
			d.text(p.text, m.role == "assistant" || m.role == "reasoning")
		} else {
			d.attachment(p)
		}
	}
}

func (d *document) text(text string, isMarkdown bool) {
	switch text = strings.Trim(printable(text), "\n"); {
	case isPlain(text):
		d.block(text)
	case !isMarkdown || !isSelfContained(text):
		d.code(text)
	case mayHaveHeading(text):
		d.block(blockQuote(text))
	default:
		d.block(text)
	}
}

func (d *document) attachment(p part) { d.block("Attachment: " + codeSpan(p.description())) }

func (d *document) call(c call, results []*message, state CallState) {
	d.block("### Call of " + codeSpan(c.name) + state.label())
	if c.arguments != "" {
		d.code(c.arguments)
	}
	for _, m := range results {
		d.block("Result:")
		d.result(m)
	}
	d.laterResult(state)
}

func (d *document) laterResult(state CallState) {
	if state.ResultRun == "" {
		return
	}
	note := "The newest result of this call is in run " + codeSpan(string(state.ResultRun)) + "."
	if state.Outcome == event.CallSucceeded { // a success has no label, and a failed result can stand above the note
		note += " With that result, the call has succeeded."
	}
	d.block(note)
}

func (d *document) result(m *message) {
	parts := m.parts()
	if len(parts) == 0 {
		d.code("")
	}
	for _, p := range parts {
		if p.kind == "text" {
			d.code(p.text)
		} else {
			d.attachment(p)
		}
	}
}

// code adds a code block whose fence is longer than any in the text.
func (d *document) code(s string) {
	s = strings.TrimSuffix(printable(s), "\n")
	fence, language := backticks(s, 3), ""
	if b := []byte(s); (scan.IsObject(b) || scan.IsArray(b)) && json.Valid(b) {
		language = "json"
	}
	d.block(fence + language + "\n" + s + "\n" + fence)
}
