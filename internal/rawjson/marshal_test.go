package rawjson

import (
	"encoding/json"
	"testing"
)

func TestRawJSONKeepsItsBytes(t *testing.T) {
	t.Parallel()
	for _, raw := range []string{
		`"<b>&"`, "\"\u2028\u2029\"", `"\u2028\u003c\/\u00E9"`, `"\ud83d"`, `12345678901234567890`, `1.0E+2`, `{"b":1,"a":2,"b":3}`,
	} {
		got, err := Marshal(map[string]any{"x": json.RawMessage(raw), "none": []int(nil)})
		if want := `{"none":null,"x":` + raw + `}`; err != nil || string(got) != want {
			t.Errorf("got %+q, %v; want %+q", got, err, want)
		}
	}
}

func TestBrokenRawJSON(t *testing.T) {
	t.Parallel()
	if got, err := Marshal(json.RawMessage(`{"a"`)); err == nil {
		t.Errorf("got %s and no error", got)
	}
}
