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
	return &API{Config: Config{Sizes: prometheus.NewHistogram(prometheus.HistogramOpts{Name: "sizes"})}}
}

// Long lines take another path. It gives the same append or the same error.
func FuzzLongLine(f *testing.F) {
	for _, members := range []string{
		`"events":[{"type":"A"}, {"type":"B"}],"id":7}`, `"ev\u0065nts":[{"type":"A"}]}`, `"events":[{"type":"A"}],"events":[{"type":"B"}]}`,
		`"events":[{"type":"A"},]}`, `"events":[{"type":"A"}}}`, `"events":[{"type":"A"}]`, `"events":[{"type":"A"}] 1}`, `"events":[]}`,
		"\"events\":[{\"type\":\"\xff\"}]}", `"events":{"type":"A"}}`, `"events":[{"type":"A"}],"producerId":"p","producerEpoch":0,"producerSeq":1}`,
	} {
		f.Add(`"runId":"r",` + members)
	}
	api := testAPI()
	f.Fuzz(func(t *testing.T, members string) {
		want, wantErr := api.parse(rawLine{bytes: []byte("{" + members)}, 1)
		got, err := api.parse(rawLine{bytes: []byte("{" + strings.Repeat(" ", longLineBytes) + members)}, 1)
		if got.size -= longLineBytes; reflect.TypeOf(err) != reflect.TypeOf(wantErr) || !reflect.DeepEqual(got, want) {
			t.Errorf("%+v, %v; want %+v, %v", got, err, want, wantErr)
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
