package docs

import (
	"strings"
)

// Table returns a Markdown table. The cells are Markdown, too. Without rows, the table is empty.
func Table(heads []string, rows [][]string) string {
	if len(rows) == 0 {
		return ""
	}
	var b strings.Builder
	line := func(cells []string) {
		for _, cell := range cells {
			b.WriteString("| " + inCell.Replace(cell) + " ")
		}
		b.WriteString("|\n")
	}
	line(heads)
	b.WriteString(strings.Repeat("|---", len(heads)) + "|\n")
	for _, row := range rows {
		line(row)
	}
	return b.String() + "\n"
}

// Text returns Markdown that shows a plain text as it is.
func Text(plain string) string { return markup.Replace(plain) }

var (
	inCell = strings.NewReplacer("|", `\|`, "\n", " ")
	markup = strings.NewReplacer(`\`, `\\`, "*", `\*`, "<", `\<`, "[", `\[`, "__", `\_\_`)
)
