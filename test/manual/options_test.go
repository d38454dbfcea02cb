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
		{address: "queues.md#ask", js: "ask,limit", python: "_client.ask", golang: "client.NewRun"},
		{address: "queues.md#serve", js: "serve", python: "_client.serve", golang: "steps.Host,steps.Config"},
		{address: "queues.md#drain", js: "drain", python: "_client.drain"},
		{address: "queues.md#handler", js: "handler", python: "_client.handler"},
		{address: "queues.md#result", js: "result", python: "_client.result"},
		{address: "queues.md#cancel", js: "cancel", python: "_client.cancel"},
		{address: "queues.md#inbox", js: "inbox", python: "_run.inbox"},
		{address: "queues.md#call", js: "call", python: "_run.call", golang: "steps.Child"},
		{address: "queues.md#schedule", js: "schedule", python: "_client.schedule", golang: "event.SchedulePlan"},
		{address: "steps.md#step-and-tool", js: "step,tool", python: "_run.step,_run.tool", golang: "steps.Option"},
		{address: "steps.md#retry-policy-and-backoff", js: "the retry of a step", python: "_retry.Retry", golang: "steps.Retry"},
		{address: "steps.md#defer", js: "defer", python: "_run.defer"},
		{address: "steps.md#usage", js: "usage"},
		{address: "steps.md#recall", js: "recall", python: "_run.recall"},
		{address: "steps.md#retries-of-a-run", js: "retry", python: "_client.retry"},
		{address: "steps.md#summaries", js: "summarize", python: "_summary.Summarize", golang: "steps.Summarize"},
		{address: "interrupts.md#interrupt", js: "interrupt", python: "_run.interrupt", golang: "steps.Question"},
		{address: "access.md#tickets", js: "ticket", python: "_client.ticket", golang: "client.NewTicket"},
		{address: "packages.md#the-client", js: "runlog", python: "_client.__init__", golang: "client.Config"},
		{address: "packages.md#record", js: "record", python: "_client.record"},
		{
			address: "packages.md#read-a-run-or-a-thread",
			js:      "tail,follow,transcript,history,connect,run,thread",
			python:  "_client.tail,_client.follow,_client.transcript,_client.history",
		},
		{
			address: "packages.md#list-and-search",
			js:      "runs,threads,interrupts,schedules,search,stats",
			python:  "_client.runs,_client.threads,_client.interrupts,_client.schedules,_client.search,_client.stats",
		},
		{address: "packages.md#changes-and-sync", js: "changes,sync", python: "_client.changes,_client.sync"},
		{
			address: "packages.md#change-and-delete",
			js:      "patchRun,patchThread,deleteThread,unschedule",
			python:  "_client.patch_run,_client.patch_thread,_client.delete_thread,_client.append",
		},
		{address: "packages.md#crash-tests", python: "testing.crash_test", golang: "stepstest.Options"},
		{address: "packages.md#check", js: "check", python: "_client.check", golang: "steps.CheckOptions"},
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
		// packages.md says once that the calls take a signal.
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
