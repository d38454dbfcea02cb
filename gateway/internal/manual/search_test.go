package manual

import (
	"slices"
	"strings"
	"testing"
)

// A reader's words lead to the section, which is among the first three hits.
func TestFind(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"Sub-path":                 "reference/operations.md#proxies",
		"delete a run":             "howto/delete.md#delete-a-run",
		"extra data":               "howto/your-app.md#",
		"troubleshooting":          "howto/repair.md#",
		"How do I replace my pod?": "howto/kubernetes.md#replace-a-pod",
		"replacing pods":           "howto/kubernetes.md#replace-a-pod",
		"above_chars":              "reference/steps.md#summaries",
		"proxy_read_timeout":       "howto/cluster.md#behind-a-proxy",
		"--check-origins":          "reference/access.md#cors",
		"OpenAI Agents SDK":        "python/README.md#openai-agents-sdk",
	} {
		hits, err := find(newQuery(text))
		var first []string
		for _, h := range hits[:min(len(hits), 3)] {
			first = append(first, nameOf(h.page.file)+"#"+h.section.anchor)
		}
		if !slices.ContainsFunc(first, func(link string) bool { return strings.HasPrefix(link, want) }) {
			t.Errorf("%q finds %v, want %s (%v)", text, first, want, err)
		}
	}
}

func TestSearchPage(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"":                          "Type the words",
		"?! \xff":                   "Type the words",
		"lease 租约":                  "No section",
		"the":                       "These are the best 50.",
		`"><b>{main}`:               `value="&#34;&gt;&lt;b&gt;{main}"`,
		"analysts prefix":           "<mark>&lt;prefix&gt;",
		strings.Repeat("ä", 10_000): `value="` + strings.Repeat("ä", maxQueryChars) + `"`,
	} {
		if page, err := Search(text); err != nil || !strings.Contains(string(page), want) {
			t.Errorf("the page for %.20q lacks %q (%v)", text, want, err)
		}
	}
}
