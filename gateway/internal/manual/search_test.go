package manual

import (
	"slices"
	"strings"
	"testing"
)

// A reader's words lead to the section, which is among the first three hits.
func TestFind(t *testing.T) {
	t.Parallel()
	entries, err := allEntries()
	if err != nil {
		t.Fatal(err)
	}
	for text, want := range map[string]string{
		"Sub-path":                 "reference/operations.md#proxies",
		"delete a run":             "howto/delete.md#delete-a-run",
		"extra data":               "howto/your-app.md#2-let-the-route-create-a-run",
		"troubleshooting":          "howto/repair.md#repair-a-cluster",
		"How do I replace my pod?": "howto/kubernetes.md#replace-a-pod",
		"replacing pods":           "howto/kubernetes.md#replace-a-pod",
		"above_chars":              "reference/steps.md#summaries",
		"proxy_read_timeout":       "howto/cluster.md#behind-a-proxy",
		"--check-origins":          "reference/access.md#cors",
		"POST /v1/runs":            "reference/routes.md#post-v1runs",
		"authentication":           "reference/access.md#access-control",
		"upgrade without downtime": "howto/cluster.md#rolling-upgrade",
		"count tokens and dollars": "howto/inspect.md#count-tools-and-tokens",
		"OpenAI Agents SDK":        "python/README.md#openai-agents-sdk",
	} {
		hits := find(newQuery(text, entries), entries)
		var first []string
		for _, h := range hits[:min(len(hits), 3)] {
			first = append(first, nameOf(h.page.file)+"#"+h.section.anchor)
		}
		if !slices.Contains(first, want) {
			t.Errorf("%q finds %v, want %s", text, first, want)
		}
	}
}

func TestSearchPage(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"":                          "Type the words",
		"?! \xff":                   "Type the words",
		"lease 租约":                  "No section has “租约”.",
		"the":                       "These are the best 20.",
		`"><b>{main}`:               `value="&#34;&gt;&lt;b&gt;{main}"`,
		"analysts prefix":           "<mark>&lt;prefix&gt;",
		strings.Repeat("ä", 10_000): `value="` + strings.Repeat("ä", maxQueryChars) + `"`,
	} {
		if page, err := Search(text); err != nil || !strings.Contains(string(page), want) {
			t.Errorf("the page for %.20q lacks %q (%v)", text, want, err)
		}
	}
}
