package privatelist

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/runlog/runlog/event"
)

// branch has the contents of each run's records, the oldest run first. A deleted run is nil.
type branch struct {
	runs  [][]string
	own   int
	reads int
}

func (b *branch) Runs() (ids []event.RunID, own int) {
	for i, records := range slices.Backward(b.runs) {
		if records != nil {
			ids = append(ids, runID(i))
		}
	}
	return ids, max(b.own, 1)
}

func (b *branch) Records(index int) (records []*Record, err error) {
	b.reads++
	ids, _ := b.Runs()
	for _, content := range b.runs[indexOf(ids[index])] {
		if r := ParseRecord([]byte(`{"type":"RAW","source":"runlog.record","event":`+content+`}`), "chat"); r != nil {
			records = append(records, r)
		}
	}
	return records, nil
}

func (b *branch) IsIntactSince(id event.RunID) bool {
	return id != "" && !slices.ContainsFunc(b.runs[indexOf(id):], func(records []string) bool { return records == nil })
}

func (b *branch) FollowsDeletedRun() bool { return false }

func runID(index int) event.RunID { return event.RunID(fmt.Sprint(index)) }

func indexOf(id event.RunID) (index int) {
	_, _ = fmt.Sscan(string(id), &index)
	return index
}

// itemsOf does what a host does with a response.
func itemsOf(list List, known []string) []string {
	items := []string{}
	for _, part := range list.Parts {
		if part.Known != nil {
			items = append(items, known[part.Known[0]:part.Known[1]]...)
		}
		for _, item := range part.Items {
			items = append(items, string(item))
		}
	}
	return items
}

// drawBranch draws runs whose records build on any earlier ones. It returns the list of each record, and the newest save. An item
// begins with the number of the run that has stored it.
func drawBranch(t *rapid.T) (b *branch, lists map[string][]string, newest string) {
	b, lists = &branch{}, map[string][]string{"": {}}
	ids := []string{""}
	for run := range rapid.IntRange(1, 6).Draw(t, "runs") {
		records := []string{`{"list":"other","id":"x","keep":[]}`, `{"step":"list#1","value":{"list":"chat"}}`}
		for range rapid.IntRange(0, 4).Draw(t, "records") {
			id, after := fmt.Sprint("s", len(ids)), ids[max(0, len(ids)-rapid.IntRange(1, 3).Draw(t, "back"))]
			fields, base := map[string]any{"list": "chat", "id": id, "after": after}, lists[after]
			if rapid.Bool().Draw(t, "adds") {
				added := make([]json.RawMessage, rapid.IntRange(1, 3).Draw(t, "added"))
				lists[id] = slices.Clone(base)
				for i := range added {
					added[i] = fmt.Appendf(nil, `"%d %s %d"`, run, id, i)
					lists[id] = append(lists[id], string(added[i]))
				}
				fields["at"], fields["add"] = len(base), added
			} else {
				ranges := make([]Range, rapid.IntRange(0, 3).Draw(t, "ranges"))
				lists[id], newest = []string{}, id
				for i := range ranges {
					start := rapid.IntRange(0, len(base)).Draw(t, "start")
					ranges[i] = Range{start, rapid.IntRange(start, len(base)).Draw(t, "end")}
					lists[id] = append(lists[id], base[start:ranges[i][1]]...)
				}
				fields["keep"], fields["needsRun"] = ranges, "0"
			}
			content, _ := json.Marshal(fields)
			records, ids = append(records, string(content)), append(ids, id)
		}
		b.runs = append(b.runs, records)
	}
	b.runs = append(b.runs, []string{})
	return b, lists, newest
}

func TestAHostGetsTheNewestSaveWhateverItKnows(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		b, lists, newest := drawBranch(t)
		known := fmt.Sprint("s", rapid.IntRange(0, len(lists)).Draw(t, "known"))
		list, err := Find(b, known)
		if got := itemsOf(list, lists[known]); err != nil || list.Partial || list.ID != newest || !slices.Equal(got, lists[newest]) {
			t.Fatalf("got %+v with %v and %v, want %s with %v", list, got, err, newest, lists[newest])
		}
	})
}

func TestTheItemsOfADeletedRunNeverReturn(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		b, lists, newest := drawBranch(t)
		deleted := rapid.IntRange(0, len(b.runs)-2).Draw(t, "deleted")
		b.runs[deleted] = nil
		list, err := Find(b, newest)
		if err != nil {
			t.Fatal(err)
		}
		got := itemsOf(list, lists[newest])
		if slices.ContainsFunc(got, func(item string) bool { return strings.HasPrefix(item, fmt.Sprintf(`"%d `, deleted)) }) {
			t.Fatalf("%v has an item of run %d", got, deleted)
		}
		if list.Partial == slices.Equal(got, lists[list.ID]) {
			t.Fatalf("partial is %v for %v, and the save had %v", list.Partial, got, lists[list.ID])
		}
	})
}

func TestAHostThatKnowsThePreviousTurnCausesTwoReads(t *testing.T) {
	b := &branch{runs: [][]string{{`{"list":"chat","id":"a","at":0,"add":[1]}`, `{"list":"chat","id":"s0","after":"a","keep":[[0,1]]}`}}}
	for turn := 1; turn < 1000; turn++ {
		b.runs = append(b.runs, []string{fmt.Sprintf(`{"list":"chat","id":"s%d","after":"s%d","keep":[[0,1]],"needsRun":"0"}`, turn, turn-1)})
	}
	b.runs = append(b.runs, []string{})
	if list, err := Find(b, "s999"); err != nil || b.reads != 2 || list.Bytes != 0 || list.NeedsRun != "0" {
		t.Errorf("%d reads gave %+v and %v", b.reads, list, err)
	}
}

func TestARunAndItsRetryKeepTheListWithWhichTheyBegan(t *testing.T) {
	b := &branch{own: 2, runs: [][]string{
		{
			`{"list":"chat","id":"a","at":0,"add":[1,2]}`, `{"list":"chat","id":"b","after":"a","keep":[[0,1]]}`,
			`{"list":"chat","id":"saved after the next run began","after":"a","keep":[[0,2]]}`,
		},
		{`{"list":"chat","id":"c","after":"b","keep":[[0,1]]}`, `{"list":"chat","id":"d","after":"c","keep":[],"saves":3}`},
		{`{"list":"chat","id":"e","after":"c","keep":[],"saves":2}`},
	}}
	list, err := Find(b, "")
	if err != nil || list.ID != "c" || !list.Begun || list.Saves != 3 || !slices.Equal(itemsOf(list, nil), []string{"1"}) {
		t.Errorf("got %+v and %v", list, err)
	}
}

func TestAListThatRepeatsItsItemsIsLimited(t *testing.T) {
	for name, records := range map[string][]string{
		"items": {`{"list":"chat","id":"a","keep":[[0,1000000],[0,1000000]]}`},
		"bytes": {
			`{"list":"chat","id":"a","at":0,"add":["` + strings.Repeat("x", 1<<20) + `"]}`,
			`{"list":"chat","id":"b","after":"a","keep":[` + strings.Repeat("[0,1],", 300) + `[0,1]]}`,
		},
	} {
		if _, err := Find(&branch{runs: [][]string{records}}, ""); !errors.As(err, new(*event.TooLarge)) {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

func FuzzFind(f *testing.F) {
	f.Add(`{"list":"chat","id":"a","at":0,"add":[1,"\ud83d"]}`, `{"list":"chat","id":"b","after":"a","keep":[[1,2],[0,1]]}`, "")
	f.Add(`{"list":"chat","id":"a","after":"b","keep":[[0,9]]}`, `{"list":"chat","id":"b","after":"a","keep":[[3,4]],"needsRun":"0"}`, "a")
	f.Fuzz(func(t *testing.T, first, second, known string) {
		list, err := Find(&fuzzedBranch{branch{runs: [][]string{{first}, {second, first}, {}}}}, known)
		if err != nil && !errors.As(err, new(*event.TooLarge)) {
			t.Fatal(err)
		}
		for _, part := range list.Parts {
			if slices.ContainsFunc(part.Items, func(item json.RawMessage) bool { return !json.Valid(item) }) {
				t.Fatalf("%q has an item that is no JSON", part.Items)
			}
		}
	})
}

// fuzzedBranch takes any text as the id of a run.
type fuzzedBranch struct{ branch }

func (*fuzzedBranch) IsIntactSince(id event.RunID) bool { return id == "0" }
