package stepstest

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
)

// This file finds where two values differ, and shortens them for the message of a failed crash test.

// firstChange returns the path of the first field in which two unequal JSON values differ, and both its values.
func firstChange(got, want any) (path string, value, other any) {
	inside := func(step string, got, want any) (string, any, any) {
		path, value, other := firstChange(got, want)
		return step + path, value, other
	}
	switch got := got.(type) {
	case map[string]any:
		want, _ := want.(map[string]any)
		for _, name := range slices.Sorted(maps.Keys(want)) {
			if !reflect.DeepEqual(got[name], want[name]) {
				return inside("."+name, got[name], want[name])
			}
		}
	case []any:
		want, _ := want.([]any)
		for at := range min(len(got), len(want)) {
			if !reflect.DeepEqual(got[at], want[at]) {
				return inside(fmt.Sprintf("[%d]", at), got[at], want[at])
			}
		}
	}
	return "", got, want
}

// without returns values minus others, as multisets: [a a b] without [a] is [a b].
func without(values, others []string) (left []string) {
	counts := map[string]int{}
	for _, other := range others {
		counts[other]++
	}
	for _, v := range values {
		if counts[v]--; counts[v] < 0 {
			left = append(left, v)
		}
	}
	return left
}

// maxShown is the most characters that a message shows of one value.
const maxShown = 300

// cut keeps both ends of a text, because texts often differ at their end.
func cut(text string) string {
	if all := []rune(text); len(all) > maxShown {
		return string(all[:maxShown/2]) + "…" + string(all[len(all)-maxShown/2:])
	}
	return text
}
