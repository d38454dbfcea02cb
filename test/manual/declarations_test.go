package manual

import (
	"cmp"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// declarations has the names of the options of each call. They are read from the formatted source, because the first tier of
// tests has neither Node.js nor Python. TestOptions fails for a call that these patterns do not find.
type declarations map[string][]string

var (
	jsSharedList = regexp.MustCompile(`(?m)^const (\w+) = .*\((\[[^\]]*\])\);$`)
	jsTable      = regexp.MustCompile(`(?s)export const optionNames = .*?\n\}`)
	jsRow        = regexp.MustCompile(`(?m)^  "?(\w[\w ]*)"?(?:: (\[[^\]]*\]|.*))?,$`)
	jsItem       = regexp.MustCompile(`"\w+"|\w+`)

	pythonFunction = regexp.MustCompile(`(?s)def (\w+)\((.*?)\) ->`)
	pythonKeyword  = regexp.MustCompile(`\s(\w+): `)
	pythonClass    = regexp.MustCompile(`class (\w+).*\n((?:\n|    .*\n)*)`)
	pythonField    = regexp.MustCompile(`(?m)^    (\w+): `)

	goStruct     = regexp.MustCompile(`(?s)\ntype (\w+) struct \{\n(.*?)\n\}`)
	goFields     = regexp.MustCompile(`(?m)^\t([A-Z]\w*(?:, \w+)*) `)
	goStepOption = regexp.MustCompile(`(?m)^(?:const|func) ([A-Z]\w*)(?:\(.*\))? Option\b`)
)

// javaScriptOptions reads the table by which the package checks its options. The package's tests hold it to the types.
func javaScriptOptions(t *testing.T) declarations {
	t.Helper()
	source := file(t, "js/src/options/option-names.js")
	shared, calls := declarations{}, declarations{}
	expand := func(list string) (names []string) {
		for _, item := range jsItem.FindAllString(list, -1) {
			if strings.HasPrefix(item, `"`) {
				names = append(names, strings.Trim(item, `"`))
			} else {
				names = append(names, shared[item]...)
			}
		}
		return names
	}
	for _, m := range jsSharedList.FindAllStringSubmatch(source, -1) {
		shared[m[1]] = expand(m[2])
	}
	for _, m := range jsRow.FindAllStringSubmatch(jsTable.FindString(source), -1) {
		calls[m[1]] = expand(cmp.Or(m[2], m[1]))
	}
	return calls
}

// pythonOptions returns the keyword-only parameters of functions and the fields of classes. A name begins with its top module.
func pythonOptions(t *testing.T) declarations {
	t.Helper()
	calls := declarations{}
	for _, module := range []string{"_client", "_run", "_retry", "_summary", "langgraph/*", "models/*", "openai_agents/*", "testing/*"} {
		source, prefix := sourceOf(t, "python/src/runlog/"+module+".py"), strings.TrimSuffix(module, "/*")+"."
		for _, m := range pythonFunction.FindAllStringSubmatch(source, -1) {
			_, keywords, _ := strings.Cut(m[2], "*,")
			calls[prefix+m[1]] = append(calls[prefix+m[1]], captures(pythonKeyword, keywords)...)
		}
		for _, m := range pythonClass.FindAllStringSubmatch(source, -1) {
			calls[prefix+m[1]] = captures(pythonField, m[2])
		}
	}
	return calls
}

// goOptions returns the exported fields of structs, and the values of steps.Option.
func goOptions(t *testing.T) declarations {
	t.Helper()
	calls := declarations{"steps.Option": captures(goStepOption, sourceOf(t, "client/steps/*.go"))}
	for _, folder := range []string{"event", "client", "client/steps", "client/steps/stepstest"} {
		for _, m := range goStruct.FindAllStringSubmatch(sourceOf(t, folder+"/*.go"), -1) {
			name := filepath.Base(folder) + "." + m[1]
			for _, fields := range captures(goFields, m[2]) {
				calls[name] = append(calls[name], strings.Split(fields, ", ")...)
			}
		}
	}
	return calls
}

// sourceOf joins the files of the repository that match a pattern, without Go's tests.
func sourceOf(t *testing.T, pattern string) string {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(root, pattern))
	if err != nil {
		t.Fatal(err)
	}
	var source strings.Builder
	for _, path := range files {
		if !strings.HasSuffix(path, "_test.go") {
			source.WriteString(read(t, path))
		}
	}
	return source.String()
}

// captures returns the first group of each match.
func captures(pattern *regexp.Regexp, text string) (found []string) {
	for _, m := range pattern.FindAllStringSubmatch(text, -1) {
		found = append(found, m[1])
	}
	return found
}
