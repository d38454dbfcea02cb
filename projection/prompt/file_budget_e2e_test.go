//go:build e2e

package prompt

import (
	"testing"

	"github.com/runlog/runlog/projection"
	"github.com/runlog/runlog/projection/export"
)

func TestBudgetOfFiles(t *testing.T) {
	t.Parallel()
	photo, pdf := filePart("image", "image/png", "FOTO", 7_000_000), filePart("document", "application/pdf", "BILL", 7_000_000)
	for want, chat := range map[string]projection.Fold{
		"text document document": chatWithFiles(pdf, pdf, pdf),
		"image image image":      chatWithFiles(photo, photo, photo), // an envelope has all of them
	} {
		r := Packing{MaxChars: 10_000_000, Format: EnvelopeOpenAI, Weighed: true}.ForPrompt(chat, nil)
		if got := idsAt(export.AppendArray(nil, r.Messages), "#.content.0.type"); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
	next := SummarizedBranch(projection.ThreadFold{Folds: []projection.Fold{chatWithFiles(photo, photo, photo)}}).NextSummary(SummaryLimits{300_000, 75_000})
	if got := idsAt(next, "before"); got != "u2" {
		t.Errorf("the summary ends before %q", got)
	}
}
