package manual

import (
	"crypto/sha256"
	"embed"
	"fmt"
	"html"
	"strings"
	"unicode/utf8"
)

// diagrams has a drawing of each Mermaid block in the pages. Its name is the beginning of the SHA-256 of that block, so
// a changed block never shows its old drawing. Mermaid needs a browser, so test/page/diagrams.js draws them.
//
//go:embed diagrams
var diagrams embed.FS

// diagram returns the drawing of a Mermaid block as HTML. It is inline, because manual.css has its colours.
func diagram(code string) (string, error) {
	sum := sha256.Sum256([]byte(code))
	svg, err := diagrams.ReadFile(fmt.Sprintf("diagrams/%x.svg", sum[:6]))
	if err != nil {
		return "", fmt.Errorf(`a diagram has changed, so run "npm run diagrams" in test/page: %w`, err)
	}
	return fmt.Sprintf("<figure class=\"diagram\" tabindex=\"0\">%s</figure>\n", svg), nil
}

// sketch returns a drawing of box characters as HTML. Its lines must not wrap, so it gets smaller on a narrow screen.
func sketch(code string) string {
	columns := 0
	for line := range strings.Lines(code) {
		columns = max(columns, utf8.RuneCountInString(line))
	}
	return fmt.Sprintf("<pre class=\"sketch\" style=\"--columns:%d\"><code>%s</code></pre>\n", columns, html.EscapeString(code))
}
