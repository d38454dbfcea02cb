package attachment

import (
	"encoding/json"
	"strings"
	"testing"
)

const testMark = "~a-mark-of-a-test~"

var file = strings.Repeat("Ab/+", MinBytes/4)

func TestReplace(t *testing.T) {
	t.Parallel()
	for text, replaced := range map[string]bool{
		`{"source":{"type":"data","value":"FILE"}}`:                               true,
		`{"type":"binary", "data" : "FILE"}`:                                      true,
		`{"url":"data:image/png;base64,FILE"}`:                                    true,
		`{"value":"\nFILE\u00e9"}`:                                                true,
		`{"role":"tool","content":"[{\"image\":\"FILE\"},{\"image\":\"FILE\"}]"}`: true,
		"data: {\"role\":\"user\"}\n\ndata: {\"content\":\"FILE\"}\n\n":           true,
		`{"role":"assistant","content":"FILE"}`:                                   false,
		`{"arguments":"FILE","delta":"FILE","signature":"FILE"}`:                  false,
		`{"value":["FILE"],"FILE":1}`:                                             false,
	} {
		for _, file := range []string{file, strings.NewReplacer("/", `\/`, "+", `\u002B`).Replace(file)} {
			given := strings.ReplaceAll(text, "FILE", file)
			want := given
			if replaced {
				want = strings.ReplaceAll(text, "FILE", testMark+Digest([]byte(file)))
			}
			if got := string(Replace([]byte(given), testMark)); got != want {
				t.Errorf("%s became %.200s", text, got)
			}
		}
	}
	if short := `{"value":"` + file[1:] + ` ` + file[1:] + `"}`; string(Replace([]byte(short), testMark)) != short {
		t.Error("short texts were replaced")
	}
}

// The result is JSON, and a reader gets the original back with the attachments of the event.
func FuzzReplace(f *testing.F) {
	for _, seed := range []string{`{"value":"#"}`, `{"url":"\\#\/#\"#\u0041#\n#"}`, `{"data":"#\u00`, `["#\`, `{"value":#}`} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, form string) {
		text := strings.Replace(strings.ReplaceAll(form, "~", ""), "#", file, 8)
		got := string(Replace([]byte(text), testMark))
		if json.Valid([]byte(text)) && !json.Valid([]byte(got)) {
			t.Errorf("%q became %.200q", form, got)
		}
		for found := range In([]byte(text)) {
			got = strings.ReplaceAll(got, testMark+Digest(found), string(found))
		}
		if got != text {
			t.Errorf("%q came back as %.200q", form, got)
		}
	})
}
