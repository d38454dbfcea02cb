package erase

import (
	"strings"
	"testing"
)

func TestAPrefixMustNotReachOtherOwners(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ prefix, ids, want string }{
		{"ana", "ana:1 anabel:1", "refused"},
		{"ana", "anabel:1", "refused"},
		{"ana", "ana:1 ana-lena:1", "refused"},
		{"acme:jos", "acme:josé:1", "refused"},
		{"acme:chat-4", "acme:chat-4 acme:chat-42", "refused"},
		{"test", "test1 test2", "warned"},
		{"ana", "ana ana:1 ana/child ana-2", "accepted"},
		{"ana:", "ana:1", "accepted"},
		{"acme:chat-", "acme:chat-4 acme:chat-42", "accepted"},
	} {
		got := "accepted"
		if warning, err := checkPrefix(c.prefix, strings.Fields(c.ids)); err != nil {
			got = "refused"
		} else if warning != "" {
			got = "warned"
		}
		if got != c.want {
			t.Errorf("%s for %s is %s, want %s", c.prefix, c.ids, got, c.want)
		}
	}
}
