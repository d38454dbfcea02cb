package prompt

import (
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/rogpeppe/go-internal/txtar"
	"pgregory.net/rapid"

	"github.com/runlog/runlog/projection"
	"github.com/runlog/runlog/projection/export"
	"github.com/runlog/runlog/projection/internal/foldtest"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
)

var providers = []EnvelopeFormat{EnvelopeOpenAI, EnvelopeAnthropic}

var update = flag.Bool("update", false, "rewrite the golden files in testdata")

// Each archive in testdata/export has messages, one in each line, and what they become. test/export checks the
// same messages with the packages of the providers.
func TestExport(t *testing.T) {
	t.Parallel()
	files, _ := filepath.Glob("testdata/export/*.txtar")
	if len(files) == 0 {
		t.Fatal("no golden files")
	}
	for _, file := range files {
		a, err := txtar.ParseFile(file)
		if err != nil {
			t.Fatal(err)
		}
		golden, fold := txtar.Format(a), snapshotOf(strings.Split(strings.TrimSpace(string(a.Files[0].Data)), "\n")...)
		a.Files = a.Files[:1]
		for _, format := range providers {
			r := mustEnvelope(t, fold, DefaultEnvelopeChars, format)
			if whole := ForProvider(projection.History(fold), format); whole.System != r.System || !bytes.Equal(envelopeJSON(whole), envelopeJSON(r)) {
				t.Errorf("%s: ForProvider differs from the envelope for %s", file, format)
			}
			a.Files = append(a.Files, txtar.File{Name: fmt.Sprintf("%s, system %q", format, r.System), Data: bytes.Join(foldtest.RawLines(r.Messages), []byte("\n"))})
		}
		conversation := export.Conversation{Kind: "Thread", ID: "t", Messages: projection.History(fold), Calls: projection.CallStates(fold, projection.New(projection.KindTools), nil)}
		a.Files = append(a.Files, txtar.File{Name: "markdown", Data: export.Markdown(conversation)})
		if got := txtar.Format(a); *update {
			if err := os.WriteFile(file, got, 0o644); err != nil {
				t.Fatal(err)
			}
		} else if !bytes.Equal(got, golden) {
			t.Errorf("%s: run with -update and read the diff; got\n%s", file, got)
		}
	}
}

// An envelope for a provider keeps its limit, the instructions and the newest message, however long the thread is.
func TestProviderEnvelopeLimit(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		messages := []string{`{"id":"s","role":"system","content":"Be brief."}`}
		for i := range rapid.IntRange(0, 30).Draw(t, "turns") {
			text := strings.Repeat(rapid.SampledFrom([]string{"x", `中\n`, `\"`, "\u2028"}).Draw(t, "unit"), rapid.IntRange(0, 400).Draw(t, "times"))
			messages = append(messages, strings.NewReplacer("#", fmt.Sprint(i), "TEXT", text).Replace(rapid.SampledFrom([]string{
				`{"id":"#","role":"user","content":"TEXT"}`, `{"id":"#","role":"assistant","content":"TEXT"}`, `{"id":"#","role":"developer","content":"TEXT"}`,
				`{"id":"#","role":"reasoning","content":"TEXT","encryptedValue":"E"},{"id":"a#","role":"assistant","content":""}`,
				`{"id":"#","role":"assistant","toolCalls":[{"id":"c:#","function":{"name":"f","arguments":"TEXT"}}]},{"id":"r#","role":"tool","toolCallId":"c:#","content":"TEXT"}`,
			}).Draw(t, "turn")))
		}
		fold := snapshotOf(append(messages, `{"id":"last","role":"user","content":"And now?"}`)...)
		chars := rapid.IntRange(MinEnvelopeChars+200, 6000).Draw(t, "chars")
		for _, format := range providers {
			r := mustEnvelope(t, fold, chars, format)
			all := jsonbytes.Quote(r.System) + "[" + string(bytes.Join(foldtest.RawLines(r.Messages), []byte(","))) + "]"
			if n := utf8.RuneCountInString(all); n > chars || !strings.Contains(all, "Be brief.") || !strings.Contains(all, "And now?") ||
				strings.Contains(all, "are left out") != (r.Omitted > 0) {
				t.Fatalf("%s: %d characters of %d, %d messages omitted: %s", format, n, chars, r.Omitted, all)
			}
		}
	})
}

func TestLargeImageFitsProviderEnvelope(t *testing.T) {
	t.Parallel()
	data := strings.Repeat("AAAA", DefaultEnvelopeChars)
	image := `[{"type":"image","source":{"type":"data","mimeType":"image/png","value":"` + data + `"}}]`
	fold := snapshotOf(`{"id":"1","role":"user","content":`+image+`}`,
		`{"id":"2","role":"assistant","toolCalls":[{"id":"c","function":{"name":"f"}}]}`, `{"id":"3","role":"tool","toolCallId":"c","content":`+image+`}`)
	for _, format := range providers {
		if r := mustEnvelope(t, fold, DefaultEnvelopeChars, format); r.Omitted != 0 || bytes.Count(envelopeJSON(r), []byte(data)) != 2 {
			t.Errorf("%s: an image is missing; %d messages omitted", format, r.Omitted)
		}
	}
}

func TestOpenAIMessageHasAtMost128Calls(t *testing.T) {
	t.Parallel()
	calls := make([]string, 130)
	for i := range calls {
		calls[i] = fmt.Sprintf(`{"id":"c%d","function":{"name":"f"}}`, i)
	}
	r := ForProvider([]json.RawMessage{[]byte(`{"role":"assistant","toolCalls":[` + strings.Join(calls, ",") + `]}`)}, EnvelopeOpenAI)
	count := func(i int) int { return bytes.Count(r.Messages[i], []byte(`"arguments"`)) }
	if len(r.Messages) != 132 || count(0) != 128 || count(129) != 2 {
		t.Errorf("%d messages, the first with %d calls", len(r.Messages), count(0))
	}
}

func TestChangedConversationHasNoSignedThinking(t *testing.T) {
	t.Parallel()
	userMessage := `{"id":"u","role":"user","content":"` + strings.Repeat("word ", 2000) + `"}`
	fold := snapshotOf(userMessage, `{"id":"k","role":"reasoning","content":"hm","encryptedValue":"signed"}`, `{"id":"a","role":"assistant","content":"yes"}`)
	for chars, want := range map[int]bool{DefaultEnvelopeChars: true, 4000: false, MinEnvelopeChars + 200: false} {
		if got := envelopeJSON(mustEnvelope(t, fold, chars, EnvelopeAnthropic)); bytes.Contains(got, []byte("signed")) != want || !bytes.Contains(got, []byte("yes")) {
			t.Errorf("with %d characters: %.300s", chars, got)
		}
	}
}

func TestCallsWithoutIDsAreExported(t *testing.T) {
	t.Parallel()
	fold := snapshotOf(`{"id":"a","role":"assistant","toolCalls":[{"function":{"name":"one","arguments":"{}"}},{"function":{"name":"two","arguments":"{}"}}]}`)
	for _, format := range append([]EnvelopeFormat{EnvelopeAGUI}, providers...) {
		if got := envelopeJSON(mustEnvelope(t, fold, DefaultEnvelopeChars, format)); !utf8.Valid(got) || !bytes.Contains(got, []byte(`"two"`)) {
			t.Errorf("%s: %q", format, got)
		}
	}
}
