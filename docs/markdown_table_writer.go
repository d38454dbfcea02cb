package docs

import (
	"regexp"
	"strings"
)

// placeholder is the place of a generated table in a page: a comment with its name, and a quote that tells readers of
// the repository where to find the table.
var placeholder = regexp.MustCompile(`(?m)^<!-- generated: (\w+) -->\n(?:>.*\n)+`)

// Fill replaces each placeholder of a page by the Markdown that the function with its name returns. A placeholder
// without a function stays.
//
// Deprecated: The pages have no placeholders.
func Fill(page []byte, tables map[string]func() string) []byte {
	return placeholder.ReplaceAllFunc(page, func(place []byte) []byte {
		if table := tables[string(placeholder.FindSubmatch(place)[1])]; table != nil {
			return []byte(table())
		}
		return place
	})
}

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
