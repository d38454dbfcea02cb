package names

import (
	"net/http"
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"unicode/utf8"
)

// For any query, the header is short, has only harmless characters, and can be decoded.
func FuzzListOfAQuery(f *testing.F) {
	var many []string
	for i := range 1000 {
		many = append(many, strconv.Itoa(i))
	}
	for _, query := range []string{"a=1&a=2", "%zz&%ff&=", "a%0d%0ab,+c", strings.Repeat("€", 1000), strings.Join(many, "&")} {
		f.Add(query)
	}
	harmless := regexp.MustCompile(`^([\w.~%-]+|"")$`)
	f.Fuzz(func(t *testing.T, query string) {
		var found list
		new(Route).checkQuery(&http.Request{URL: &url.URL{RawQuery: query}}, &found)
		if header := found.String(); len(header) > maxListBytes || (header == "") != (strings.Trim(query, "&") == "") {
			t.Fatalf("the header is %q", header)
		}
		for _, name := range found.names {
			if decoded, err := url.PathUnescape(name); err != nil || !utf8.ValidString(decoded) || !harmless.MatchString(name) {
				t.Fatalf("a name is %q", name)
			}
		}
	})
}

func TestKnownQueryAllocatesNothing(t *testing.T) {
	route := Of(http.MethodGet, "/v1/runs/:runId/events")
	req := &http.Request{URL: &url.URL{RawQuery: "from=7&envelope=true&consistency=linearizable"}}
	if n := testing.AllocsPerRun(10, func() { route.checkQuery(req, new(list)) }); n > 0 {
		t.Errorf("%v allocations", n)
	}
}
