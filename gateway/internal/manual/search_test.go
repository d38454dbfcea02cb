package manual

import (
	"os"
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
		"Sub-path":                 "reference/operations.md#base-path-or-sub-path",
		"delete a run":             "howto/delete.md#delete-a-run",
		"extra data":               "howto/ai-sdk.md#2-let-the-route-create-a-run",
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
		"OpenAI Agents SDK":        "howto/openai-agents.md#openai-agents-sdk",

		"high memory usage":                 "reference/limits.md#high-memory-usage",
		"disk space not freed after delete": "reference/retention.md#when-disk-space-is-freed",
		"number of retries for one step":    "howto/steps.md#retry-a-step-with-backoff",
		"rename a thread":                   "howto/chat.md#rename-a-thread",
		"Cloudflare R2":                     "reference/operations.md#s3-compatible-object-storage",
	} {
		if first := firstHits(text, entries); !slices.Contains(first, want) {
			t.Errorf("%q finds %v, want %s", text, first, want)
		}
	}
}

// Nine in ten central questions find their answer. Each new section moves the ranks of others, so the list stays short.
//
// A line of testdata/questions.txt has a section and a question that it answers (model-labelled). The subjects come from
// public issues of similar systems. The manual was edited for these questions, so new ones are found less often.
func TestQuestions(t *testing.T) {
	t.Parallel()
	entries, err := allEntries()
	if err != nil {
		t.Fatal(err)
	}
	file, err := os.ReadFile("testdata/questions.txt")
	if err != nil {
		t.Fatal(err)
	}
	var asked, missed int
	for line := range strings.Lines(string(file)) {
		want, text, _ := strings.Cut(strings.TrimSpace(line), " ")
		if !slices.ContainsFunc(entries, func(e *entry) bool { return addressOf(e) == want }) {
			t.Errorf("%q needs %s, which is no section", text, want)
		}
		asked++
		if first := firstHits(text, entries); !slices.Contains(first, want) {
			missed++
			t.Logf("%q finds %v, want %s", text, first, want)
		}
	}
	if asked == 0 || missed > asked/10 {
		t.Errorf("%d of %d questions miss their answer", missed, asked)
	}
}

// A guide whose title has the words comes before code and headings that have the very phrase.
func TestGuideTitleComesFirst(t *testing.T) {
	t.Parallel()
	var pages []page
	for _, source := range [][2]string{
		{"docs/howto/code.md", "# Shell\n\n```\nrunlog schedule job\n```\n"},
		{"docs/howto/heading.md", "# Hosts\n\n## Schedule job\n\nSchedule a job.\n"},
		{"docs/reference/call.md", "# `schedule(job)`\n\n```\nschedule(job)\n```\n"},
		{"docs/howto/part.md", "# Cancel a job\n\nThat is all.\n"},
		{"docs/howto/guide.md", "# Run jobs on a schedule\n\nBegin here.\n"},
	} {
		p, _ := parse(source[0], []byte(source[1]))
		pages = append(pages, p)
	}
	want := []string{"howto/guide.md#run-jobs-on-a-schedule", "howto/heading.md#schedule-job", "reference/call.md#schedulejob"}
	if got := firstHits("schedule job", entriesOf(pages)); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

// firstHits returns the addresses of the first three hits.
func firstHits(text string, entries []*entry) (addresses []string) {
	hits := find(newQuery(text, entries), entries)
	for _, h := range hits[:min(len(hits), 3)] {
		addresses = append(addresses, addressOf(h.entry))
	}
	return addresses
}

func addressOf(e *entry) string { return nameOf(e.page.file) + "#" + e.section.anchor }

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
