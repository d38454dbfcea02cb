package appends

import (
	"fmt"
	"reflect"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/prometheus/client_golang/prometheus"
)

func testAPI() *API {
	return &API{Sizes: prometheus.NewHistogram(prometheus.HistogramOpts{Name: "sizes"})}
}

// usualLines are as the packages and common JSON libraries write them.
var usualLines = []string{
	`{"id":7,"runId":"r","runEpoch":2,"producerId":"p","producerEpoch":0,"producerSeq":10,"events":[{"type":"A"}]}`,
	`{"runId": "caf\u00e9 \ud83d\ude00", "events": [{"type": "A"}, {"type": "B"}], "expectedOffset": 3, "id": "a"} `,
	`{"runId":"é","events":[{"type":"A","v":"]}"}]}`,
}

func TestUsualLinesTakeTheQuickPath(t *testing.T) {
	t.Parallel()
	for _, text := range usualLines {
		if testAPI().parseQuickly(rawLine{bytes: []byte(text)}, 1) == nil {
			t.Error(text)
		}
	}
}

// Each line that the quick path takes is valid, and gives the same append as on the general path.
func FuzzQuickPath(f *testing.F) {
	for _, text := range usualLines {
		f.Add(text)
	}
	for _, fields := range []string{
		`"ev\u0065nts":[{"type":"A"}]}`, `"events":[{"type":"A"}],"events":[{"type":"B"}]}`, `"events":[{"type":"A"}],}`,
		`"events":[{"type":"A"},]}`, `"events":[{"type":"A"}}}`, `"events":[{"type":"A"}]`, `"events":[{"type":"A"}] 1}`, `"events":[]}`,
		"\"events\":[{\"type\":\"\xff\"}]}", `"events":{"type":"A"}}`, `"events":[{"type":"A"}],"producerId":"p","producerSeq":1}`,
		`"events":[{"type":"A"}],"runEpoch":01}`, `"events":[{"type":"A"}],"id":"\ud83d"}`, `"events":[{"type":"A"}],"runEpoch":null}`,
		`"events":[{"type":"A"}]}}`, `"events":[{"type":"A"}],"expectedOffset":9007199254740993}`,
	} {
		f.Add(`{"runId":"r",` + fields)
	}
	api := testAPI()
	f.Fuzz(func(t *testing.T, text string) {
		got := api.parseQuickly(rawLine{bytes: []byte(text)}, 1)
		if got == nil {
			return
		}
		if want, err := api.parseGenerally([]byte(text), 1); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%+v; want %+v, %v", got, want, err)
		}
	})
}

// A line waits for its turn while later ones are read. They must not overwrite its events.
func TestLinesKeepTheirEvents(t *testing.T) {
	t.Parallel()
	var body strings.Builder
	var want []string
	for i, size := range []int{3000, 3000, 300_000, 40_000, 3000, 40_000, 1, 100_000, 100_000, 110_000, smallBytes, 20_000, 20_000} {
		want = append(want, fmt.Sprintf(`{"type":"A","v":%q}`, strings.Repeat(string(rune('a'+i)), size)))
		fmt.Fprintf(&body, `{"runId":"r","events":[%s]}`+"\n", want[i])
	}
	api, r := testAPI(), &lineReader{ctx: t.Context(), body: iotest.HalfReader(strings.NewReader(body.String()))}
	defer r.release()
	var lines []*line
	for len(lines) < len(want) {
		texts, err := r.read(nil)
		if err != nil {
			t.Fatal(err)
		}
		for _, text := range texts {
			l, err := api.parse(text, 1)
			if err != nil {
				t.Fatal(err)
			}
			if lines = append(lines, l); text.free != nil {
				t.Cleanup(text.free)
			}
		}
	}
	for i, l := range lines {
		if string(l.Events[0].Raw) != want[i] {
			t.Errorf("line %d has changed", i)
		}
	}
}
