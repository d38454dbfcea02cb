package projection

import "testing"

func TestCallsAreComparedByValue(t *testing.T) {
	t.Parallel()
	groups := [][]string{
		{"", " ", "{}", "{ }"}, {"[]"}, {"null"}, {`""`}, {`{"a":`}, {`{"a":null}`}, {`{"b":null}`},
		{`{"a":[49.90],"b":"é"}`, `{"b":"\u00e9","a":[49.9]}`, `{"a":[4.99E+1],"b":"é"}`},
		{"0", "-0", "0.00", "0e7"}, {"100", "1e2", "100.0", "0.001e5"}, {"-100"}, {`"100"`}, {"10"}, {"0.01", "1e-2"},
		{"12345678901234567890", "1234567890123456789e1"}, {"12345678901234567891"},
		{"1e999999999", "10e999999998"}, {"1e99999999999999999999"}, {"1e99999999999999999998"},
	}
	for i, group := range groups {
		for j, other := range groups {
			for _, a := range group {
				if got := sameCall(Call{Arguments: a}, Call{Arguments: other[0]}); got != (i == j) {
					t.Errorf("%q and %q: %v", a, other[0], got)
				}
			}
		}
	}
}
