package projection

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"

	"github.com/runlog/runlog/event/scan"
)

// LangChain's HumanInTheLoopMiddleware asks a person to review calls. The message of its interrupt is JSON in one of two forms:
//
//	{"type":"tool_approval","tool_call_id":"c1","name":"refund","args":{…}}
//	{"action_requests":[{"name":"refund","args":{…}},…],"review_configs":[…]}
//
// The payload of the decision is {"decisions":[{"type":"reject"},…]}, or one such element for all calls.

// reviewedCalls returns the names and arguments of the calls that such a message lists. Any other message has none.
func reviewedCalls(message string) (calls []Call) {
	if !strings.HasPrefix(message, "{") || !json.Valid([]byte(message)) {
		return nil
	}
	callOf := func(v []byte) Call { return Call{Name: textOf(v, "name"), Arguments: string(scan.Field(v, "args"))} }
	request := []byte(message)
	if textOf(request, "type") == "tool_approval" && scan.Field(request, "tool_call_id") != nil {
		return []Call{callOf(request)}
	}
	if scan.Field(request, "review_configs") == nil {
		return nil
	}
	list := scan.Elements(scan.Field(request, "action_requests"))
	for v, ok := list.Next(); ok; v, ok = list.Next() {
		calls = append(calls, callOf(v))
	}
	return calls
}

// reviewableCalls are the open calls of a run, in which reviews find theirs.
type reviewableCalls struct {
	ids       map[string]bool
	byContent map[callContent][]string // the ids, in the order of the calls
}

func newReviewableCalls(open []Call) *reviewableCalls {
	r := new(reviewableCalls)
	for _, c := range open {
		content := contentOf(c)
		put(&r.ids, c.ID, true)
		put(&r.byContent, content, append(r.byContent[content], c.ID))
	}
	return r
}

// candidates returns the ids of the calls with a content, in the order in which they match.
func (r *reviewableCalls) candidates(content callContent, named string) (ids []string) {
	equal := r.byContent[content]
	for _, id := range equal {
		if id == named {
			ids = append(ids, id)
		}
	}
	for _, id := range slices.Backward(equal) {
		if id != named {
			ids = append(ids, id)
		}
	}
	return ids
}

// match finds reviewed calls by name and arguments, because a list has no ids. The call that the interrupt names is preferred, and
// otherwise the last equal calls match. That call is the first subject.
func (r *reviewableCalls) match(reviewed []Call, named string) (subjects []subject[string], lacksSome bool) {
	unmatched := make(map[callContent][]string)
	for position, wanted := range slices.Backward(reviewed) {
		content := contentOf(wanted)
		ids, isKnown := unmatched[content]
		if !isKnown {
			ids = r.candidates(content, named)
		}
		if len(ids) == 0 {
			lacksSome = true
			continue
		}
		subjects, unmatched[content] = append(subjects, subject[string]{ids[0], subjectReviewed, position}), ids[1:]
	}
	slices.Reverse(subjects)
	switch at := slices.IndexFunc(subjects, func(s subject[string]) bool { return s.call == named }); {
	case at >= 0:
		subjects[0], subjects[at] = subjects[at], subjects[0]
	case r.ids[named]:
		subjects = slices.Insert(subjects, 0, subject[string]{call: named, role: subjectEnclosing})
	case named != "":
		// An earlier run has made the call, so it cannot be compared here.
		subjects = slices.Insert(subjects, 0, subject[string]{call: named, role: subjectOfInput})
	}
	return subjects, lacksSome
}

// reviewVerdicts returns the verdicts of a payload that has one for each reviewed call.
func reviewVerdicts(payload []byte) (verdicts []verdict) {
	list := scan.Elements(scan.Field(payload, "decisions"))
	for v, ok := list.Next(); ok; v, ok = list.Next() {
		verdicts = append(verdicts, reviewVerdict(v))
	}
	return verdicts
}

// editedTools returns the tools that the decisions in a run's input name in an edit. A person can edit a call into one of another
// tool, and it is still the same call.
func editedTools(input []byte) (names map[string]bool) {
	if !bytes.Contains(input, []byte(`"edited_action"`)) { // saves parsing a whole history once more
		return nil
	}
	add := func(decision []byte) {
		if name := textOf(scan.Field(decision, "edited_action"), "name"); name != "" && textOf(decision, "type") == "edit" {
			put(&names, name, true)
		}
	}
	entries := scan.Elements(scan.Field(input, "resume"))
	for entry, ok := entries.Next(); ok; entry, ok = entries.Next() {
		payload := scan.Field(entry, "payload")
		add(payload)
		list := scan.Elements(scan.Field(payload, "decisions"))
		for decision, ok := list.Next(); ok; decision, ok = list.Next() {
			add(decision)
		}
	}
	return names
}

func reviewVerdict(decision []byte) verdict {
	switch textOf(decision, "type") {
	case "approve", "edit":
		return verdictApproves
	case "reject", "respond": // with respond, the person's text stands in for the tool
		return verdictDenies
	}
	return verdictUnclear
}
