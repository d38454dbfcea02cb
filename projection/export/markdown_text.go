package export

import (
	"regexp"
	"strings"
	"unicode"
)

// This file keeps the texts of a conversation from changing the structure of its Markdown document. A pattern without a fixed
// beginning is slow on long texts, so it gets only those that have one of its characters.

// codeSpan returns a name as inline code.
func codeSpan(s string) string {
	s = strings.Join(strings.FieldsFunc(printable(s), isLineEnd), " ")
	fence := backticks(s, 1)
	if s == "" || len(fence) > 1 {
		s = " " + s + " "
	}
	return fence + s + fence
}

// otherLineEnds end a line for some parsers and editors, but not for CommonMark.
const otherLineEnds = "\u2028\u2029"

func isLineEnd(r rune) bool {
	return r == '\n' || r > unicode.MaxASCII && strings.ContainsRune(otherLineEnds, r)
}

var (
	blockStart = regexp.MustCompile(`^([\s\p{Z}#>+=-]|\d+[.)](\s|$))`)
	entity     = regexp.MustCompile(`&#?\w+;`)
)

// mayBeMarkup reports whether a parser can read a line as more than a paragraph of text.
func mayBeMarkup(line string) bool {
	return strings.ContainsAny(line, "\\*_~|<[$`") || blockStart.MatchString(line) || entity.MatchString(line)
}

// isPlain reports whether Markdown shows a text as it is. It would join the lines of a paragraph, so each must have only one.
func isPlain(text string) bool {
	for paragraph := range strings.SplitSeq(text, "\n\n") {
		if strings.ContainsFunc(paragraph, isLineEnd) || mayBeMarkup(paragraph) {
			return false
		}
	}
	return true
}

// headingLine matches the line of a heading, or its underline. It can also be in a code block, or be a rule.
var headingLine = regexp.MustCompile(`^ {0,3}(#{1,6}(\s|$)|(=+|-+)[ \t]*$)`)

func mayHaveHeading(text string) bool {
	for line := range strings.SplitSeq(text, "\n") {
		if headingLine.MatchString(line) {
			return true
		}
	}
	return false
}

// blockQuote returns self-contained Markdown as a block quote.
func blockQuote(text string) string {
	return "> " + strings.ReplaceAll(text, "\n", "\n> ")
}

// backticks returns at least n backticks, and more than the text has in a row.
func backticks(s string, n int) string {
	for row := range strings.FieldsFuncSeq(s, func(r rune) bool { return r != '`' }) {
		n = max(n, len(row)+1)
	}
	return strings.Repeat("`", n)
}

// printable converts all line ends to LF. Other control characters except tab become Unicode's pictures of them, because
// a terminal would execute them. Characters that override the direction of text become U+FFFD.
func printable(s string) string {
	return strings.Map(func(r rune) rune {
		switch {
		case r == '\n', r == '\r':
			return '\n'
		case r >= 0x202a && r <= 0x202e, r >= 0x2066 && r <= 0x2069: // these override the direction, and are replaced below
		case r == '\t', !unicode.IsControl(r):
			return r
		case r < ' ':
			return '␀' + r
		}
		return unicode.ReplacementChar
	}, strings.ReplaceAll(s, "\r\n", "\n"))
}

// The patterns of isSelfContained. A span is inline code, and NUL (\x00) stands for a span that was cut out of the line.
//
//	openingFence   the line that begins a code block, with its indentation and its fence
//	simpleSpan     `code` in single backticks, without a "|", which would split it in a table
//	htmlStart      the beginning of a tag, a comment or a declaration
//	autolink       <https://example.com>, which looks like a tag and is none
//	plainTarget    the ](path) of a link, without a title, a span or special characters
var (
	openingFence = regexp.MustCompile("^( {0,3})(```+|~~~+)[^`]*$")
	simpleSpan   = regexp.MustCompile("`[^`|]+`")
	htmlStart    = regexp.MustCompile(`<[a-zA-Z/!?]`)
	autolink     = regexp.MustCompile("<https?://[^\\s<>`]+>")
	plainTarget  = regexp.MustCompile(`\]\([^\s()<>"'\\\x00]*\)`)
	// mayHideSpan finds the parts of links that can contain backticks: targets, titles, labels and addresses.
	mayHideSpan = regexp.MustCompile(`(?i)\][(\[:]|(<|://|www\.)\S*\x00`)
)

// isSelfContained reports whether Markdown cannot change what follows it: it has no HTML, and it closes its code blocks. The
// result is false if only a complete parser could decide this.
func isSelfContained(text string) bool {
	if strings.ContainsAny(text, otherLineEnds) {
		return false
	}
	var indent, fence string // of the open code block
	simple := true           // all inline code so far has single backticks, ends in its line, and is no part of a link
	for line := range strings.SplitSeq(text, "\n") {
		switch {
		case fence == "":
			if open := openingFence.FindStringSubmatch(line); open != nil {
				indent, fence = open[1], open[2]
				continue
			}
			// HTML in inline code is harmless, so the spans are cut out before the search for HTML. That is safe only while simple is
			// true. After that, it is not certain what is code, and the whole line is searched.
			outside := simpleSpan.ReplaceAllString(line, "\x00") // NUL marks inline code, because the text has no control characters
			if simple && strings.ContainsAny(outside, "]\x00") {
				simple = !mayHideSpan.MatchString(plainTarget.ReplaceAllString(outside, " "))
			}
			simple = simple && !strings.Contains(outside, "`") && !strings.Contains(line, "\\`") && !strings.Contains(line, "``")
			if !simple {
				outside = line
			}
			// A fence that openingFence has not matched can still begin a code block, for example in a list or a quote.
			if strings.Contains(line, "```") || strings.Contains(line, "~~~") || htmlStart.MatchString(autolink.ReplaceAllString(outside, " ")) {
				return false
			}
		case strings.TrimRight(line, " ") == indent+fence:
			fence = ""
		// In a code block: the line begins like the closing fence but differs from it, or it has text with less indentation.
		case strings.HasPrefix(strings.TrimSpace(line), fence), !strings.HasPrefix(line, indent) && strings.Trim(line, " ") != "":
			return false // inside a list, such a line can end the block
		}
	}
	return fence == ""
}
