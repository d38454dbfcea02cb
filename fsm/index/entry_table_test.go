package index

import (
	"maps"
	"slices"
	"testing"

	"pgregory.net/rapid"
)

// The table gives what a map of lists gives, also after it has grown, and for entries with the same beginning.
func TestEntryTableIsASortedMap(t *testing.T) {
	t.Parallel()
	texts := rapid.SliceOfN(rapid.StringMatching(`(same8byt)?[ab\x10é]{1,7}`), 0, minSlots)
	rapid.Check(t, func(t *rapid.T) {
		var table entryTable
		want, rowOf := map[string][]uint16{}, []uint16{2, 0, 1}
		add := func(text string, run int) {
			id, isNew := table.find([]byte(text))
			if isNew != (want[text] == nil) || table.post(id, uint16(run)) == slices.Contains(want[text], rowOf[run]) {
				t.Fatalf("%q in run %d", text, run)
			}
			if !slices.Contains(want[text], rowOf[run]) {
				want[text] = append(want[text], rowOf[run])
			}
		}
		for run := range rowOf {
			for _, text := range texts.Draw(t, "texts") {
				add(text, run)
			}
			for c := range rapid.IntRange(0, minSlots).Draw(t, "characters") {
				add(string(rune('a'+c)), run)
			}
		}
		rowsOf, err := table.lists(rowOf, noPause)
		check(t, err)
		keys, err := table.sorted(noPause)
		check(t, err)
		var got []string
		for _, key := range keys {
			text := string(table.textOf(key.id))
			if got = append(got, text); !slices.Equal(rowsOf(key.id), want[text]) {
				t.Fatalf("%q has the rows %v, want %v", text, rowsOf(key.id), want[text])
			}
		}
		if !slices.Equal(got, slices.Sorted(maps.Keys(want))) {
			t.Fatalf("the order is %q", got)
		}
	})
}
