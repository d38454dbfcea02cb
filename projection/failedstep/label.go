package failedstep

import "strings"

var unescaper = strings.NewReplacer("%25", "%", "%2F", "/", "%23", "#")

// Label returns the name of a step without what differs from run to run: its numbers, the id of a call, and the digests of a
// model's request. So "order#1/tool:call_7#1" becomes "order/tool:refund". toolOf returns the name of a call's tool, or "".
func Label(name string, toolOf func(callID string) string) string {
	parts := strings.Split(name, "/")
	for i, part := range parts {
		label, _, _ := strings.Cut(part, "#")
		label = unescaper.Replace(label)
		switch kind, id, _ := strings.Cut(label, ":"); kind {
		case "tool", "execute":
			label = strings.TrimSuffix("tool:"+toolOf(id), ":")
		case "model":
			label = kind
		}
		parts[i] = label
	}
	return strings.Join(parts, "/")
}
