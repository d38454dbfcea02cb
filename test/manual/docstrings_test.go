package manual

import (
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// documented has the calls whose options the manual leaves to the types and docstrings. Commas separate names.
var documented = []struct {
	// js, python and golang are as in an entry.
	js, python, golang string
	// types has the declarations of js/index.d.ts that describe the options, besides the calls' own.
	types string
	// like is the Python function to whose docstring those of the calls refer.
	like string
}{
	{js: "ask", types: "AskOptions", python: "_client.ask", golang: "client.NewRun"},
	{js: "limit", types: "AskOptions"},
	{js: "serve", types: "ServeOptions", python: "_client.serve", golang: "steps.Host,steps.Config"},
	{js: "handler", types: "HandlerOptions,ServeOptions", python: "_client.handler", like: "_client.serve"},
	{js: "drain,result,cancel,retry", python: "_client.drain,_client.result,_client.cancel,_client.retry"},
	{js: "inbox,recall", python: "_run.inbox,_run.recall"},
	{js: "call", types: "CallOptions", python: "_run.call", golang: "steps.Child"},
	{js: "defer", types: "DeferOptions,CallOptions", python: "_run.defer"},
	{js: "schedule", types: "ScheduleOptions,AskOptions", python: "_client.schedule", like: "_client.ask", golang: "event.SchedulePlan"},
	{js: "step,tool", types: "StepOptions", python: "_run.step,_run.tool", like: "_run.step", golang: "steps.Option"},
	{js: "the retry of a step", types: "StepOptions", python: "_retry.Retry", golang: "steps.Retry"},
	{js: "usage", types: "Usage"},
	{js: "summarize", types: "Summarize", python: "_summary.Summarize", golang: "steps.Summarize"},
	{js: "interrupt", types: "InterruptOptions", python: "_run.interrupt", golang: "steps.Question"},
	{js: "runlog", types: "Options", python: "_client.__init__", like: "_client.Client", golang: "client.Config"},
	{js: "record", types: "RecordOptions", python: "_client.record"},
	{js: "tail,follow,transcript,history,connect,run,thread", python: "_client.tail,_client.follow,_client.transcript,_client.history"},
	{js: "runs", types: "RunListOptions,RunFilter", python: "_client.runs", like: "_client.stats"},
	{js: "threads", types: "ThreadListOptions,RunListOptions,RunFilter", python: "_client.threads"},
	{js: "search", types: "SearchOptions,RunFilter", python: "_client.search", like: "_client.stats"},
	{js: "stats", types: "StatsOptions,RunFilter", python: "_client.stats"},
	{js: "interrupts,schedules", python: "_client.interrupts,_client.schedules"},
	{js: "changes", types: "ChangesOptions,RunFilter", python: "_client.changes"},
	{js: "sync", types: "SyncOptions,RunFilter", python: "_client.sync"},
	{js: "patchRun,patchThread,deleteThread,unschedule", python: "_client.patch_run,_client.patch_thread,_client.delete_thread"},
	{python: "_client.append"},
	{js: "check", types: "CheckOptions", python: "_client.check", golang: "steps.CheckOptions"},
	{python: "testing.crash_test", golang: "stepstest.Options"},
}

// Each option is described where an editor shows it. In JavaScript, an optional one also has its default there. Python's
// signatures have the defaults, and Go's are the zero values.
func TestOptionsInDocstrings(t *testing.T) {
	t.Parallel()
	js, python, golang := javaScriptOptions(t), pythonOptions(t), goOptions(t)
	types, structs := file(t, "js/index.d.ts"), goComments(t)
	// textOf returns the comments that may describe the options of a call.
	check := func(calls string, declared declarations, textOf func(call string) []string, describes func(text, option string) bool) {
		for _, call := range namesIn(calls) {
			texts := textOf(call)
			if len(declared[call]) == 0 {
				t.Errorf("found no options of %s", call)
			}
			for _, option := range declared[call] {
				// A signal means the same in each call.
				if option != "signal" && !slices.ContainsFunc(texts, func(text string) bool { return describes(text, option) }) {
					t.Errorf("no comment describes the option %s of %s, or its default", option, call)
				}
			}
		}
	}
	for _, d := range documented {
		check(d.js, js, func(call string) (texts []string) {
			for _, name := range append(namesIn(d.types), call) {
				texts = append(texts, jsDeclarations(types, name))
			}
			return texts
		}, jsDescribes)
		check(d.python, python, func(call string) (texts []string) {
			for _, name := range append(namesIn(d.like), call) {
				texts = append(texts, pythonDocstrings(t, name))
			}
			return texts
		}, isQuoted)
		check(d.golang, golang, func(call string) []string { return []string{structs[call]} }, goDescribes)
	}
}

func namesIn(list string) []string {
	return strings.FieldsFunc(list, func(r rune) bool { return r == ',' })
}

var (
	jsCommented = regexp.MustCompile(`(?s)(/\*\*.*?\*/)\s*(export |\w+\??:|)`)
	jsTypeEnd   = regexp.MustCompile(`\n\}`)
	jsMethodEnd = regexp.MustCompile(`\n  \S.*;\n`)
	jsDefault   = regexp.MustCompile(`(?i)default`)

	pythonFieldWithDocstring = regexp.MustCompile(`(?m)^    (\w+): .*\n    """`)
)

// jsDeclarations returns a type, or the overloads of a method, with their comments.
func jsDeclarations(source, name string) string {
	var found strings.Builder
	for start, end := range map[string]*regexp.Regexp{"export interface ": jsTypeEnd, "export type ": jsTypeEnd, "  ": jsMethodEnd} {
		for _, at := range regexp.MustCompile(`\n`+start+name+`[<( ]`).FindAllStringIndex(source, -1) {
			before, rest := source[:at[0]], source[at[0]:]
			if strings.HasSuffix(before, "*/") {
				found.WriteString(before[strings.LastIndex(before, "/**"):])
			}
			found.WriteString(rest[:end.FindStringIndex(rest)[1]])
		}
	}
	return found.String()
}

// jsDescribes reports whether a comment stands above an option or names it. Unless the option is required, that comment or
// the one of its type must speak of a default.
func jsDescribes(text, option string) bool {
	needsDefault := !regexp.MustCompile(`\b` + option + `: `).MatchString(text)
	for _, m := range jsCommented.FindAllStringSubmatch(text, -1) {
		comment, next := m[1], m[2]
		if next == "export " && jsDefault.MatchString(comment) {
			needsDefault = false
		}
		isAbove := strings.TrimRight(next, "?:") == option
		// The comment of another field counts only for the fields inside that one.
		isOwner := !strings.HasSuffix(next, ":") || strings.Contains(text, next+" { ")
		if (isAbove || isOwner && isQuoted(comment, option)) && (!needsDefault || jsDefault.MatchString(comment)) {
			return true
		}
	}
	return false
}

// pythonDocstrings returns the docstrings of a function or a class, and the quoted names of the fields that have their own.
func pythonDocstrings(t *testing.T, call string) string {
	t.Helper()
	module, name, _ := strings.Cut(call, ".")
	source := sourceOf(t, "python/src/runlog/"+module+".py") + sourceOf(t, "python/src/runlog/"+module+"/*.py")
	texts := captures(regexp.MustCompile(`(?s)(?:def|class) `+name+`\b.*?"""(.*?)"""`), source)
	if _, class, ok := strings.Cut(source, "\nclass "+name); ok {
		class, _, _ = strings.Cut(class, "\n\n\n")
		for _, field := range captures(pythonFieldWithDocstring, class) {
			texts = append(texts, "`"+field+"`")
		}
	}
	return strings.Join(texts, "\n")
}

func isQuoted(text, option string) bool {
	return regexp.MustCompile("`" + option + "[`=:]").MatchString(text)
}

// goComments returns the body of each struct, and for steps.Option the source of its package.
func goComments(t *testing.T) map[string]string {
	t.Helper()
	texts := map[string]string{"steps.Option": sourceOf(t, "client/steps/*.go")}
	for _, folder := range []string{"event", "client", "client/steps", "client/steps/stepstest"} {
		for _, m := range goStruct.FindAllStringSubmatch(sourceOf(t, folder+"/*.go"), -1) {
			texts[path.Base(folder)+"."+m[1]] = m[2]
		}
	}
	return texts
}

// goDescribes reports whether a comment names a field or stands beside it.
func goDescribes(text, option string) bool {
	return regexp.MustCompile(`(?m)//.*\b` + option + `\b|^\t` + option + ` .*//`).MatchString(text)
}

func TestACommentDescribesOnlyItsOption(t *testing.T) {
	t.Parallel()
	const source = "\nexport interface O {\n" +
		"  /** Unlike `b`. Default: 1. */\n  a?: number;\n" +
		"  b?: number;\n" +
		"  /** Some text. */\n  c?: number;\n" +
		"  /** Some text. */\n  d: number;\n}"
	for option, want := range map[string]bool{"a": true, "b": false, "c": false, "d": true} {
		if got := jsDescribes(jsDeclarations(source, "O"), option); got != want {
			t.Errorf("%s is described: %t, want %t", option, got, want)
		}
	}
}
