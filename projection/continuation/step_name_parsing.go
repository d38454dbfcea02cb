package continuation

import (
	"net/url"
	"strings"
)

// The name of a step is a path, such as "plan#1/tool:CALL_ID#1". Each part has a label and a number. The parts before the last one are
// the steps around it, and name its scope. A "tool" is a step that executes a model's tool call. This file takes such names apart.

// scopeOf returns the name of the step around a step. It is empty at the top.
func scopeOf(name string) string { return name[:max(0, strings.LastIndexByte(name, '/'))] }

// within reports whether one of the steps around a step is in the set.
func within(name string, set map[string]bool) bool {
	for name = scopeOf(name); name != ""; name = scopeOf(name) {
		if set[name] {
			return true
		}
	}
	return false
}

// The beginnings of the names of tools. The TanStack AI adapter uses the second one if middleware can still change or hide
// the tool's output. Readers must never see the value of such a step.
const (
	toolPrefix   = "tool:"
	hiddenPrefix = "execute:"
)

// lastPart returns the name of a step without the steps around it.
func lastPart(name string) string { return name[strings.LastIndexByte(name, '/')+1:] }

func hidesOutput(name string) bool { return strings.HasPrefix(lastPart(name), hiddenPrefix) }

// callOf returns the id of the call if the step has the name of a tool.
func callOf(name string) (id string, isTool bool) {
	numbered, isTool := strings.CutPrefix(lastPart(name), toolPrefix)
	if !isTool {
		numbered, isTool = strings.CutPrefix(numbered, hiddenPrefix)
	}
	escaped, _, hasNumber := strings.Cut(numbered, "#")
	if !isTool || !hasNumber {
		return "", false
	}
	id, err := url.PathUnescape(escaped)
	return id, err == nil && id != ""
}

func isToolStep(name string) bool {
	_, isTool := callOf(name)
	return isTool
}

// isPackageStep reports whether one of runlog's client packages has made the step for its own bookkeeping. Such a step has no effect.
// Its name begins with "%". A user's name can also begin so, but only with %25, %2F or %23, the escapes of "%", "/" and "#".
func isPackageStep(name string) bool {
	rest, escaped := strings.CutPrefix(lastPart(name), "%")
	return escaped && !strings.HasPrefix(rest, "25") && !strings.HasPrefix(rest, "2F") && !strings.HasPrefix(rest, "23")
}
