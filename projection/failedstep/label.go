package failedstep

import (
	"regexp"
	"strings"
)

var unescaper = strings.NewReplacer("%25", "%", "%2F", "/", "%23", "#")

// generatedIDs are what runlog's packages add to a label, so that the next host finds the step again. The first group stays.
var generatedIDs = []*regexp.Regexp{
	regexp.MustCompile(`^(model)(:[0-9a-f]{8})+$`),                      // the digests of a request
	regexp.MustCompile(`^(call:.*):[0-9a-f]{8}$`),                       // the digest of a tool's arguments
	regexp.MustCompile(`(%agent:.*?):[0-9a-f]{12}:\d+`),                 // the digest of an inner agent's input, and its number
	regexp.MustCompile(`(.):[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}`), // the id of a task or a checkpoint of LangGraph
}

// Label returns the name of a step without what differs from run to run: its numbers, generated ids, and the id of a call. So
// "order#1/tool:call_7#1" becomes "order/tool:refund". toolOf returns the name of a call's tool, or "".
func Label(name string, toolOf func(callID string) string) string {
	parts := strings.Split(name, "/")
	for i, part := range parts {
		label, _, _ := strings.Cut(part, "#")
		parts[i] = withoutIDs(unescaper.Replace(label), toolOf)
	}
	return strings.Join(parts, "/")
}

func withoutIDs(label string, toolOf func(callID string) string) string {
	switch kind, callID, _ := strings.Cut(label, ":"); kind {
	case "tool", "execute", "result", "repair", "denial":
		return strings.TrimSuffix(kind+":"+toolOf(callID), ":")
	}
	if at := strings.LastIndexByte(label, ':'); at >= 0 && toolOf(label[at+1:]) != "" { // such as a guardrail of a call
		return label[:at+1] + toolOf(label[at+1:])
	}
	for _, id := range generatedIDs {
		label = id.ReplaceAllString(label, "$1")
	}
	return label
}
