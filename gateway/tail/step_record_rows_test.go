package tail

import (
	"testing"

	"github.com/runlog/runlog/event"
)

func TestJoinedRows(t *testing.T) {
	const outcome = `{"step":"a#1","value":12345678901234567890}`
	for _, c := range []struct {
		first, second string
		epoch         event.Epoch
		joins         bool
	}{
		{`{"begin":"a#1"}`, outcome, 1, true},
		{`{ "begin" : "a#1", "until":5, "clock":{}}`, outcome, 1, true},
		{`{"begin":"a#1"}`, outcome, 2, false},
		{`{"begin":"b#1"}`, outcome, 1, false},
		{`{"begin":"a#1","seen":0}`, outcome, 1, false},
		{`{"begin":"a#1","until":5}`, `{"retry":"a#1"}`, 1, false},
		{`{"begin":null}`, `{}`, 1, false},
		{`{"begin":"a#1"}`, `["step","a#1"]`, 1, false},
		{`7`, outcome, 1, false},
	} {
		got, left := appendRow(nil, []event.Record{
			{Offset: 1, Epoch: 1, Time: 10, Raw: []byte(`{"event": ` + c.first + `}`)},
			{Offset: 5, Epoch: c.epoch, Time: 13, Raw: []byte(`{"event":` + c.second + `}`)},
		}, true)
		want := "[1,1,10," + c.first + "]"
		if c.joins {
			want = "[5,1,13," + c.second + ",3]"
		}
		if string(got) != want || c.joins != (len(left) == 0) {
			t.Errorf("%v: %s, and %d are left", c, got, len(left))
		}
	}
}
