//go:build e2e

package sim

import (
	"context"
	"crypto/rand"
	"slices"
	"strings"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/client/steps"
)

// summarize returns the option of a host. In some seeds, all hosts have it, each with its own limit.
func (s *simulation) summarize(host string) *steps.Summarize {
	above := 1 + roll(s.seed, "summaries", host).IntN(400)
	if s.overlaps {
		return &steps.Summarize{AboveChars: above, Write: s.summarizeFacts}
	}
	if !roll(s.seed, "summaries").chance(0.5) {
		return nil
	}
	write := func(_ context.Context, messages []client.Message, _ *steps.Step) (string, error) {
		return rand.Text() + "\n" + strings.Join(labelsIn(messages), " "), nil
	}
	return &steps.Summarize{AboveChars: above, Write: write}
}

func (s *stay) hasSummary() bool {
	return len(s.messages) > 0 && strings.HasPrefix(s.messages[0].Text(), "[Summary")
}

// labelsIn returns the texts of the user. A summary has those that it covers in its last line.
func labelsIn(messages []client.Message) (labels []string) {
	for _, text := range texts(where(messages, func(m client.Message) bool { return m.Role == "user" })) {
		labels = append(labels, strings.Fields(text[strings.LastIndex(text, "\n")+1:])...)
	}
	return labels
}

// checkConversations: an agent gets each earlier message of the user once and in order, in a summary or after it.
func checkConversations(c court, r *run) {
	all := labelsIn(r.result.messages)
	own := slices.Index(all, string(r.id))
	for _, stay := range c.staysOf(r) {
		if got := labelsIn(stay.messages); len(got) <= own || len(got) > len(all) || !slices.Equal(got, all[:len(got)]) {
			c.objects(r.thread, "the agent of %s gets %v, but its branch has %v", r.id, got, all)
		}
	}
}
