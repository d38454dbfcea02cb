package words

import (
	"bytes"
	"math"
	"math/rand/v2"
	"strings"
	"testing"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"

	"github.com/runlog/runlog/internal/test/tier"
)

func find(t *testing.T, query string, texts ...string) (Match, bool) {
	t.Helper()
	q, err := Parse(query)
	if err != nil {
		t.Fatalf("%q: %v", query, err)
	}
	var all [][]byte
	for _, text := range texts {
		all = append(all, []byte(text))
	}
	return q.Find(all)
}

func TestFind(t *testing.T) {
	for _, c := range []struct {
		query, text string // "|" separates the texts of a message
		want        bool
	}{
		{"expired cert", "The certificate has expired.", true},
		{"expired key", "The certificate has expired.", false},
		{"weather berlin", "get_weather|{Berlin}", true},
		{`"weather berlin"`, "get_weather|berlin", false},
		{`"has expired"`, "has\r\n\t\u00a0expired", true},
		{`" has   expired "`, "has expired", true},
		{`"has expired"`, "has not expired", false},
		{`"has expired`, "expired has", false},
		{`a"b c"d`, "d b c a", true},
		{"証明書\u3000期限", "期限が切れた証明書です", true},
		{"ｶﾀｶﾅ ｶﾞ", "カタカナガ", true},
		{"STRASSE", "Straße", true},
		{"can't non-refundable", "can\u2019t non\u2011refundable", true},
		{"can\u2019t 1\u20132", "can't 1-2", true},
		{"\u201chas expired\u201d", "expired has", false},
		{"refund \u2764", "re\u00adfu\u200bnd \u2764\ufe0f", true},
		{"café", "CAFE\u0301", true},
		{"cafe\u0301", "Café", true},
		{"cafe", "cafe\u0301", false},
		{"한", "\u1112\u1161\u11ab", true},
		{"ΟΔΟΣ", "οδος", true},
		{"istanbul ISPARTA", "İstanbul ısparta", true},
		{"Ꭰ", "ꭰ", true},
		{"file", "ﬁle", true},
		{"a.c", "abc", false},
		{"a* -b OR (c\\", "(c\\ or -b a*", true},
		{"＂a", "a", false},
		{"😀", "x😀y", true},
		{"ab", "a\xed\xa0\xbd ab\xff", true},
	} {
		if _, got := find(t, c.query, strings.Split(c.text, "|")...); got != c.want {
			t.Errorf("%q in %q: %v", c.query, c.text, got)
		}
	}
}

// The shortcuts for single characters give the same form as Unicode's algorithms on the whole text.
func TestCanonicalFormOfAnyScript(t *testing.T) {
	tricky := []rune("aIi ßİıΣςйёかｶﾞ\u3099\u0301\u0307\u0345\u00a0\u00b4한하ㄱㅏㄳ\u1112\u1161\u11abक\u093c\u094d\u09c7\u09be\u0e33😀")
	random := rand.New(rand.NewPCG(tier.SeedOffset+1, 2))
	for range 10_000 {
		var text []byte
		for range 5 {
			r := tricky[random.IntN(len(tricky))]
			if random.IntN(2) == 0 {
				r = random.Int32N(0x3400)
			}
			text = utf8.AppendRune(text, r)
		}
		if got, _ := canonical(nil, text, math.MaxInt); !bytes.Equal(got, appendPiece(nil, text)) {
			t.Fatalf("%+q is %+q, not %+q", text, got, appendPiece(nil, text))
		}
	}
}

func TestLongTextIsReadInParts(t *testing.T) {
	for before := 8150; before < 8250; before++ {
		q, _ := Parse(`"ｶﾞ café au"`)
		pauses := 0
		q.Pause = func() bool { pauses++; return true }
		m, ok := q.Find([][]byte{[]byte(strings.Repeat("x", before) + " ガ \t cafe\u0301 au " + strings.Repeat("x", 20_000))})
		if !ok || !strings.Contains(m.Snippet(), "cafe\u0301 au") || pauses > 1 {
			t.Fatalf("after %d bytes: found %v, %d pauses", before, ok, pauses)
		}
	}
	q, _ := Parse("needle")
	q.Pause = func() bool { return false }
	if _, ok := q.Find([][]byte{[]byte(strings.Repeat("\ufdfa", 10_000) + "needle")}); ok {
		t.Error("a long text was read without a pause")
	}
}

func TestRejectedQueries(t *testing.T) {
	var many []string
	for i := range MaxTerms + 1 {
		many = append(many, string(rune('一'+i)))
	}
	for query, reason := range map[string]string{
		"": "a word", ` "" " `: "a word", "\u3000": "a word", "a\xff": "UTF-8",
		strings.Repeat("a", MaxBytes+1): "bytes", strings.Join(many, " "): "words and phrases",
	} {
		if _, err := Parse(query); err == nil || !strings.Contains(err.Error(), reason) {
			t.Errorf("%q: %v", query, err)
		}
	}
	if _, ok := find(t, strings.Join(many[:MaxTerms], " "), strings.Join(many, "")); !ok {
		t.Error("the largest query finds nothing")
	}
}

// The snippet has the word as it was written, also if the canonical form of the text before it has another length.
func TestSnippet(t *testing.T) {
	for _, filler := range []string{"word ", "ß ", "ﷺ", "e\u0301", "漢", "\n\n\n"} {
		around := strings.Repeat(filler, 300)
		m, _ := find(t, "needle", "first", around+" NeedLe\nhere "+around)
		got := m.Snippet()
		if !strings.Contains(got, "NeedLe here") || !strings.HasPrefix(got, "… ") || !strings.HasSuffix(got, " …") ||
			utf8.RuneCountInString(got) > 204 {
			t.Errorf("between %q: %q", filler, got)
		}
	}
	if m, _ := find(t, "b", " a\tb <c> "); m.Snippet() != "a b <c>" {
		t.Errorf("a short text: %q", m.Snippet())
	}
}

func FuzzQuery(f *testing.F) {
	f.Add(`a "b  c" İß`, "A b\nc i\u0307SS \xff")
	f.Add(`"ｶﾞ`, "\u1112\u1161\u11ab\u0345ﷺ")
	f.Fuzz(func(t *testing.T, query, text string) {
		q, err := Parse(query)
		if err != nil {
			return
		}
		if m, ok := q.Find([][]byte{[]byte(text)}); ok {
			if s := m.Snippet(); !utf8.ValidString(s) || strings.ContainsAny(s, "\r\n") || utf8.RuneCountInString(s) > 204 {
				t.Fatalf("snippet %q", s)
			}
		}
		// After 30 combining characters in a row, normalisation inserts a separator, and the forms are no longer equal.
		if strings.Contains(norm.NFKD.String(query), norm.GraphemeJoiner) {
			return
		}
		plain := strings.ReplaceAll(query, `"`, " ")
		want, _ := canonical(nil, []byte(plain), math.MaxInt)
		for _, form := range []norm.Form{norm.NFC, norm.NFD, norm.NFKC, norm.NFKD} {
			if got, _ := canonical(nil, form.Bytes([]byte(plain)), math.MaxInt); !bytes.Equal(got, want) {
				t.Fatalf("form %d of %+q is %+q, not %+q", form, plain, got, want)
			}
		}
		if _, ok := q.Find([][]byte{[]byte(text), []byte(plain)}); !ok {
			t.Fatalf("%+q does not find its own words", query)
		}
	})
}
