package stepstest

import (
	"cmp"
	"slices"
	"strings"
)

// shortestID is the length of the shortest id that is masked. A script has chosen a shorter one, and it can be part of any text.
const shortestID = 8

// mask replaces the ids of one trial with "<id>", so that two trials can be compared.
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

// text returns a value as JSON without the ids.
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
