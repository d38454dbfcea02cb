package manual

import (
	"regexp"
	"slices"
	"strings"
	"testing"
)

// An entry is the section of the reference that has the options of some calls.
type entry struct {
	address string
	// js has keys of optionNames, python has functions and classes, and golang has structs. Commas separate them.
	js, python, golang string
	// elsewhere has the options that the entry need not list.
	elsewhere []string
}

func entries(js declarations) []entry {
	return []entry{
		{address: "access.md#tickets", js: "ticket", python: "_client.ticket", golang: "client.NewTicket"},
		{address: "adapters.md#invoke", js: "invoke of the AI SDK,invoke of TanStack AI", python: "langgraph.invoke,openai_agents.invoke"},
		{address: "adapters.md#the-transport", js: "watch"},
		{address: "adapters.md#your-own-routes", js: "chatResponse,resumeResponse,stopChat,answerOf", elsewhere: js["ask"]},
		{address: "adapters.md#lists-of-ag-ui-messages", js: "submit", elsewhere: js["ask"]},
		{address: "adapters.md#fetchfor", js: "fetchFor", python: "models.transport_for"},
		{address: "adapters.md#historyfor", js: "historyFor", python: "models.history_for", golang: "steps.PromptOptions"},
	}
}

// Each option stands in its language's column of its call's entry, with a default.
func TestOptions(t *testing.T) {
	t.Parallel()
	js, python, golang := javaScriptOptions(t), pythonOptions(t), goOptions(t)
	for _, e := range entries(js) {
		e.check(t, "JavaScript", e.js, js)
		e.check(t, "Python", e.python, python)
		e.check(t, "Go", e.golang, golang)
	}
}

// A new call of the JavaScript package needs an entry.
func TestEachCallHasAnEntry(t *testing.T) {
	t.Parallel()
	// Prose or their type declarations describe these.
	known := []string{"a grant", "toModelMessages", "toChatMessages", "tailChunks", "runlogPersistence", "durability"}
	js := javaScriptOptions(t)
	for _, e := range entries(js) {
		known = append(known, strings.Split(e.js, ",")...)
	}
	for _, d := range documented {
		known = append(known, strings.Split(d.js, ",")...)
	}
	for call := range js {
		if !slices.Contains(known, call) {
			t.Errorf("%s has no entry", call)
		}
	}
}

func (e entry) check(t *testing.T, language, calls string, declared declarations) {
	t.Helper()
	if calls == "" {
		return
	}
	text := section(t, e.address)
	for call := range strings.SplitSeq(calls, ",") {
		// A signal means the same in each call.
		listed := slices.Concat(listedOptions(text, language, call), e.elsewhere, []string{"signal"})
		if len(declared[call]) == 0 {
			t.Errorf("found no options of %s in %s", call, language)
		}
		for _, option := range declared[call] {
			if !slices.Contains(listed, option) {
				t.Errorf("%s lacks the option %s of %s in %s, or its default", e.address, option, call, language)
			}
		}
	}
}

// section returns the text from a heading of the reference up to the next one.
func section(t *testing.T, address string) string {
	t.Helper()
	name, fragment, _ := strings.Cut(address, "#")
	for part := range strings.SplitSeq(page(t, "reference/"+name), "\n#") {
		if heading, text, _ := strings.Cut(part, "\n"); anchors("#" + heading)["#"+fragment] {
			return text
		}
	}
	t.Fatalf("there is no %s", address)
	return ""
}

// listedOptions returns the names in the column of a language, from the rows that apply to a call and have a default.
func listedOptions(text, language, call string) (names []string) {
	for table := range strings.SplitSeq(text, "\n\n") {
		rows := strings.Split(strings.TrimSpace(table), "\n")
		heads := strings.Split(rows[0], "|")
		column := max(slices.Index(heads, " "+language+" "), slices.Index(heads, " option "))
		byDefault, calls := slices.Index(heads, " default "), slices.Index(heads, " call ")
		if column < 0 || byDefault < 0 {
			continue
		}
		for _, row := range rows[1:] {
			cells := strings.Split(row, "|")
			if len(cells) != len(heads) || strings.TrimSpace(cells[byDefault]) == "" {
				continue
			}
			if calls < 0 || includesCall(cells[calls], call) {
				names = append(names, captures(codeSpan, cells[column])...)
			}
		}
	}
	return names
}

var callName = regexp.MustCompile("`(\\w+)[^`]*`")

// includesCall reads a cell of the column "call": names, "all but" with names, "all" or "both".
// The name patchRun also stands for Python's _client.patch_run.
func includesCall(cell, call string) bool {
	cell = strings.TrimSpace(cell)
	call = strings.ReplaceAll(call[strings.LastIndex(call, ".")+1:], "_", "")
	named := slices.ContainsFunc(captures(callName, cell), func(name string) bool { return strings.EqualFold(name, call) })
	if strings.HasPrefix(cell, "all but ") {
		return !named
	}
	return named || cell == "all" || cell == "both"
}

func TestAnOptionIsListedOnlyForItsCalls(t *testing.T) {
	t.Parallel()
	const table = "| call | option | default |\n" +
		"| all | `a` | none |\n" +
		"| all but `runs` | `b` | none |\n" +
		"| `runs`, `patchRun(id, options)` | `c` | none |\n"
	for call, want := range map[string]string{"run": "a b", "runs": "a c", "_client.patch_run": "a b c"} {
		if got := strings.Join(listedOptions(table, "Python", call), " "); got != want {
			t.Errorf("%s has the options %q, want %q", call, got, want)
		}
	}
}
