package docs

import (
	"cmp"
	"maps"
	"slices"
	"strings"
)

// SharedRows finds the rows that are equal in the tables of several sections, so that a page prints each of them once.
// The first cell of a row is its name. Add the rows of all sections before you call another method.
//
// A row is "own" if one section has it, "common" if more than half of the sections have it, and otherwise "shared".
type SharedRows struct {
	sections []string
	rows     map[string]*sharedRow // by their cells
}

type sharedRow struct {
	cells    []string
	sections []string
}

// Add notes the rows of a section. Its title is Markdown.
func (s *SharedRows) Add(section string, rows [][]string) {
	if s.rows == nil {
		s.rows = map[string]*sharedRow{}
	}
	s.sections = append(s.sections, section)
	for _, cells := range rows {
		if s.rows[keyOf(cells)] == nil {
			s.rows[keyOf(cells)] = &sharedRow{cells: cells}
		}
		row := s.rows[keyOf(cells)]
		row.sections = append(row.sections, section)
	}
}

func keyOf(cells []string) string { return strings.Join(cells, "\x00") }

func (s *SharedRows) isCommon(row *sharedRow) bool { return 2*len(row.sections) > len(s.sections) }

// Split returns the rows that only one section has, and the names of those that are in [SharedRows.Shared].
func (s *SharedRows) Split(rows [][]string) (own [][]string, shared []string) {
	for _, cells := range rows {
		switch row := s.rows[keyOf(cells)]; {
		case len(row.sections) == 1:
			own = append(own, cells)
		case !s.isCommon(row):
			shared = append(shared, cells[0])
		}
	}
	return own, shared
}

// Common returns the rows that most sections have. One more cell lists the sections without the row.
func (s *SharedRows) Common() (rows [][]string) {
	for _, row := range s.repeated() {
		if s.isCommon(row) {
			hasRow := func(section string) bool { return slices.Contains(row.sections, section) }
			rows = append(rows, row.with(slices.DeleteFunc(slices.Clone(s.sections), hasRow)))
		}
	}
	return rows
}

// Shared returns the other rows that several sections have. If some have the same name, the most frequent one comes
// first, and one more cell lists the sections of each later one.
func (s *SharedRows) Shared() (rows [][]string) {
	for _, row := range slices.DeleteFunc(s.repeated(), s.isCommon) {
		var onlyIn []string
		if len(rows) > 0 && rows[len(rows)-1][0] == row.cells[0] {
			onlyIn = row.sections
		}
		rows = append(rows, row.with(onlyIn))
	}
	return rows
}

// repeated returns the rows of more than one section, sorted by name. Of rows with one name, the most frequent is first.
func (s *SharedRows) repeated() []*sharedRow {
	rows := slices.SortedFunc(maps.Values(s.rows), func(a, b *sharedRow) int {
		return cmp.Or(
			strings.Compare(strings.ToLower(a.cells[0]), strings.ToLower(b.cells[0])),
			strings.Compare(a.cells[0], b.cells[0]),
			len(b.sections)-len(a.sections),
			slices.Compare(a.cells, b.cells),
		)
	})
	return slices.DeleteFunc(rows, func(row *sharedRow) bool { return len(row.sections) == 1 })
}

func (r *sharedRow) with(sections []string) []string {
	return append(slices.Clone(r.cells), strings.Join(sections, ", "))
}
