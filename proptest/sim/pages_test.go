//go:build e2e

package sim

import (
	"errors"
	"reflect"
	"slices"

	"github.com/runlog/runlog/client"
)

// readPages reads a branch backwards. It gives up when it has more pages than the branch has messages.
func (s *simulation) readPages(r *run, messages int) (pages [][]client.Message, _ error) {
	q := client.PageQuery{Turns: 1 + roll(s.seed, "pages", string(r.id)).IntN(2), View: latest}
	for range messages + 1 {
		page, err := s.client.BranchPage(s.ctx, r.id, q)
		if err != nil {
			return nil, err
		}
		pages = slices.Insert(pages, 0, page.Messages)
		if q.Before = page.NextCursor; q.Before == "" {
			return pages, nil
		}
	}
	return nil, errors.New("the pages of a branch have no end")
}

// checkPages: the pages together are the branch, and no result is on a later page than its call.
func checkPages(c court, r *run) {
	isSame := func(a, b client.Message) bool { return reflect.DeepEqual(a, b) }
	if joined := slices.Concat(r.result.pages...); r.result.pages != nil && !slices.EqualFunc(joined, r.result.messages, isSame) {
		c.objects(r.thread, "the pages of %s have %q, but its branch has %q", r.id, texts(joined), texts(r.result.messages))
	}
	pageOfCall := map[string]int{}
	for n, page := range r.result.pages {
		for _, m := range page {
			for _, call := range m.ToolCalls {
				pageOfCall[call.ID] = n
			}
			if at, isResult := pageOfCall[m.ToolCallID]; isResult && at != n {
				c.objects(r.thread, "the pages of %s part the call %s from its result", r.id, m.ToolCallID)
			}
		}
	}
}
