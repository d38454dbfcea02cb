package stepstest

import (
	"cmp"
	"slices"
	"strings"
)

// shortestID is the length of the shortest id that is masked. A shorter one, such as "c1", comes from the test's scripted
// model, and could be part of any text.
const shortestID = 8

// mask replaces the ids of one trial with "<id>". A trial is one execution of the agent in a crash test. Its runs, messages and
// calls get new ids, so two trials can be compared only without them.
type mask struct{ *strings.Replacer }

func newMask(ids []string) mask {
	ids = slices.DeleteFunc(ids, func(id string) bool { return len(id) < shortestID })
	slices.SortFunc(ids, func(a, b string) int { return cmp.Compare(len(b), len(a)) }) // an id can begin with another one
	var pairs []string
	for _, id := range ids {
		pairs = append(pairs, id, "<id>")
	}
	return mask{strings.NewReplacer(pairs...)}
}

// text returns a value as JSON without the ids. It first converts v to plain maps and slices, by way of its JSON (show).
func (m mask) text(v any) string { return show(m.value(decoded([]byte(show(v))))) }

// value copies a decoded JSON value without the ids.
func (m mask) value(v any) any {
	switch v := v.(type) {
	case string:
		return m.Replace(v)
	case []any:
		copied := make([]any, len(v))
		for i, element := range v {
			copied[i] = m.value(element)
		}
		return copied
	case map[string]any:
		return m.object(v)
	}
	return v
}

// object masks the names of fields, too. Fields that then have the same name become one sorted list.
func (m mask) object(v map[string]any) map[string]any {
	lists := map[string][]any{}
	for name, field := range v {
		lists[m.Replace(name)] = append(lists[m.Replace(name)], m.value(field))
	}
	copied := map[string]any{}
	for name, list := range lists {
		if copied[name] = list[0]; len(list) > 1 {
			slices.SortFunc(list, func(a, b any) int { return cmp.Compare(show(a), show(b)) })
			copied[name] = list
		}
	}
	return copied
}
