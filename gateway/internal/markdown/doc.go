// Package markdown reads what the Markdown file of a run or a thread shows: the messages, the outcomes of their calls, the
// interrupts, and the turns that did not finish. Package export writes the file.
package markdown
