package rawjson

import "testing"

func TestEqual(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		a, b  string
		equal bool
	}{
		{`{"a":[1,"é"],"b":null}`, ` { "b": null, "a": [1.0, "\u00e9"] } `, true},
		{`120`, `1.2E2`, true},
		{`-0`, `0.0`, true},
		{`12345678901234567890`, `12345678901234567891`, false},
		{`0.1`, `0.10000000000000001`, false},
		{`[1,2]`, `[2,1]`, false},
		{`{"a":null}`, `{}`, false},
		{`"1"`, `1`, false},
		{`{"a":`, `{"a":`, true},
		{`1 2`, `1`, false},
		{`[[1],2]`, `[[1,2]]`, false},
		{`["a","b"]`, `["as1:b"]`, false},
		{`null`, `false`, false},
		{`{"a":1,"a":{}}`, `{"a":{}}`, true},
		{`[]`, `{}`, false},
	} {
		if Equal([]byte(c.a), []byte(c.b)) != c.equal || Equal([]byte(c.b), []byte(c.a)) != c.equal {
			t.Errorf("%s and %s: want %t", c.a, c.b, c.equal)
		}
		if (DigestOf([]byte(c.a)) == DigestOf([]byte(c.b))) != c.equal {
			t.Errorf("the digests of %s and %s: want %t", c.a, c.b, c.equal)
		}
	}
}
