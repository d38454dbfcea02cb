package projection

import (
	"errors"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/reads"
	"github.com/runlog/runlog/projection/internal/chat"
	"github.com/runlog/runlog/projection/internal/foldtest"
)

func TestPagesMakeTheHistory(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		var runs [][]event.Record
		for range rapid.IntRange(1, 5).Draw(t, "runs") {
			prompt := event.Record{Raw: []byte(`{"type":"TEXT_MESSAGE_CHUNK","messageId":"u","role":"user","delta":"More"}`)}
			runs = append(runs, []event.Record{prompt}, foldtest.AnyRun(t))
		}
		history := ListHistory(foldThread(KindTranscript, slices.Concat(runs...)))
		var all []*chat.Message
		for q := (PageQuery{Turns: rapid.IntRange(1, 3).Draw(t, "turns")}); ; {
			page, err := history.Page(q)
			if all = slices.Concat(page.messages, all); err != nil || !slices.Equal(all, history.messages[page.Omitted:]) {
				t.Fatalf("%+v: %s, %v", q, page.AppendAll(nil), err)
			}
			if q.Before = page.Next; page.Omitted == 0 {
				break
			}
			if again, _ := history.Page(PageQuery{Turns: 1, From: page.Next}); !slices.Equal(again.messages, all) || all[0].Role != chat.RoleUser {
				t.Fatalf("from %s: %s", page.Next, again.AppendAll(nil))
			}
		}
	})
}

func TestCursorOfAPageInAChangedHistory(t *testing.T) {
	t.Parallel()
	const one, two, three = `{"id":"1","role":"user","content":"a"}`, `{"id":"2","role":"user","content":"b"}`, `{"id":"3","role":"user","content":"c"}`
	page := func(messages string, q PageQuery) (Page, error) { return ListHistory(snapshotOf(messages)).Page(q) }
	newest, _ := page(one+","+two+","+three, PageQuery{Turns: 1})
	older := PageQuery{Turns: 5, Before: newest.Next}
	if got, err := page(two+","+three, older); err != nil || string(got.AppendAll(nil)) != "["+two+"]" || got.Next != "" {
		t.Errorf("after a purge: %s, %v", got.AppendAll(nil), err)
	}
	if _, err := page(one+`,{"id":"2","role":"user","content":"edited"}`, older); !errors.Is(err, reads.ErrBadCursor) {
		t.Errorf("after an edit: %v", err)
	}
}
