package translation

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"strings"
)

// maxDescribedChars is how many characters of a call's input the agent is told after a restart.
const maxDescribedChars = 2000

// call is a tool call. An update of ACP carries only what has changed, so this is the sum of all its updates. A title is the
// agent's description of the call for people, and can change. START and END are the call's TOOL_CALL_* events in the log.
type call struct {
	id string // in the log

	name, kind, status string
	firstTitle, title  string
	input, locations   json.RawMessage
	output             output
	consent            consent

	open                    bool   // its START is in the run, and its END is not
	loggedName, loggedInput string // as the log has them; the input is empty until it is written
	resultMessageID         string // the message id of its result; empty while it has none
	final                   bool   // the agent has reported its end. Until then, a result is only provisional
}

// consent is the user's decision on a call, as far as the agent has received it.
type consent uint8

const (
	notAsked consent = iota
	undecided
	allowed
	rejected
)

// mayHaveRun reports whether the call may have had an effect: the agent was free to run it, or it has written to its terminal.
func (c *call) mayHaveRun() bool {
	return c.consent == notAsked || c.consent == allowed || len(c.output.terminal) > 0
}

// awaitDecision records a permission request about the call. A call that was allowed before stays allowed, because it may have
// run already.
func (c *call) awaitDecision() {
	if c.consent != allowed {
		c.consent = undecided
	}
}

// merge adds an update.
func (c *call) merge(u update) {
	c.name, c.kind, c.status = cmp.Or(u.Name, c.name), cmp.Or(u.ToolKind, c.kind), cmp.Or(u.Status, c.status)
	c.firstTitle, c.title = cmp.Or(c.firstTitle, u.Title), cmp.Or(u.Title, c.title)
	// A new input replaces the old one, unless it is empty or only repeats some of its fields.
	if hasValue(u.RawInput) && !partOf(u.RawInput, c.input) {
		c.input = u.RawInput
	}
	if hasValue(u.Locations) {
		c.locations = u.Locations
	}
	c.output.merge(u)
}

func hasValue(raw json.RawMessage) bool {
	return !absent(raw) && string(raw) != "{}" && string(raw) != "[]" && string(raw) != `""`
}

// partOf reports whether all fields of an object are also in another one. Permission requests often repeat only the main
// part of a call's input.
func partOf(part, whole json.RawMessage) bool {
	some, all := fieldsOf(part), fieldsOf(whole)
	for name, value := range some {
		if !bytes.Equal(value, all[name]) {
			return false
		}
	}
	return some != nil
}

// arguments returns the call's input. Some agents never send one. Then the changes or the files stand for it.
func (c *call) arguments() string {
	switch {
	case c.input != nil:
		return string(c.input)
	case len(c.output.diffs) > 0:
		return string(object("diffs", c.output.diffs))
	case c.locations != nil:
		return string(object("locations", c.locations))
	}
	return "{}"
}

// displayName returns the name for the transcript. Without a name from the agent it is the title. A later title replaces
// the first one, unless it only repeats the input: then the first one usually names the tool.
func (c *call) displayName() string {
	switch {
	case c.loggedInput != "":
		// The log has the whole call. After an approval, a start with another name would be a second call.
		return c.loggedName
	case c.name != "":
		return c.name
	case c.title != "" && !jsonContains(c.arguments(), c.title):
		return c.title
	}
	return cmp.Or(c.firstTitle, c.kind, "tool")
}

// jsonContains reports whether a text is a part of a string in some JSON. It searches for the text with JSON's escapes.
func jsonContains(raw, text string) bool {
	return strings.Contains(raw, string(body(encode(text))))
}

// describe returns the call in words for the agent.
func (c *call) describe() string {
	text, input := c.displayName(), c.arguments()
	if input != "{}" {
		text = fmt.Sprintf("%s(%s)", text, truncate(input, maxDescribedChars))
	}
	// Add the title, unless the description has it already: as it is in the name, or escaped in the input.
	if !strings.Contains(text, c.title) && !jsonContains(text, c.title) {
		text += fmt.Sprintf(" (%s)", truncate(c.title, maxDescribedChars))
	}
	return text
}

// truncate returns the first characters of a text.
func truncate(s string, chars int) string {
	for i := range s {
		if chars--; chars < 0 {
			return s[:i] + "…"
		}
	}
	return s
}
