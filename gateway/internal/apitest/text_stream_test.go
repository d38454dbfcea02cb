package apitest

import (
	"strings"
	"testing"
	"unicode/utf8"
)

func TestLiveTextKeepsItsSpaces(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.must(201, "PUT", chat, "", asText...)
	s := h.open(chat + "?offset=-1&live=sse")
	s.pair()
	for _, token := range []string{"Hello", " world,", "\n  it is", "  ", " ", "\n", " late"} {
		h.must(204, "POST", chat, token, asText...)
		if data, _ := s.pair(); data != token {
			t.Errorf("sent %q, read %q", token, data)
		}
	}
}

func TestLargeTextsAreCutBetweenCharacters(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.must(201, "PUT", chat, "", asText...)
	s := h.open(chat + "?offset=-1&live=sse")
	s.pair()
	sent := strings.Repeat("a", 1<<20-1) + strings.Repeat("é😀", 200_000)
	h.must(204, "POST", chat, sent, asText...)
	got := ""
	for len(got) < len(sent) {
		data, _ := s.pair()
		if !utf8.ValidString(data) {
			t.Fatalf("an event of %d bytes has half a character", len(data))
		}
		got += data
	}
	if got != sent {
		t.Error("the text is another")
	}
}
