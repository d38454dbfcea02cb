package accesskey

import (
	"fmt"
	"reflect"
	"strings"
	"testing"
)

func TestAccessKey(t *testing.T) {
	t.Parallel()
	k := New()
	text := k.Text()
	if len(text) != 64 || !CheckID(string(k.ID)) {
		t.Errorf("a key of %d characters with the id %s", len(text), k.ID)
	}
	got, err := Parse(text)
	if err != nil || !reflect.DeepEqual(got, k) || got.Public() != k.Public() {
		t.Errorf("the key is read differently: %v", err)
	}
	for _, printed := range []string{fmt.Sprint(k), fmt.Sprintf("%v %+v %#v %s", k, &k, k, k)} {
		if strings.Contains(printed, text[21:]) || strings.Contains(printed, "Private") {
			t.Errorf("%q has the secret", printed)
		}
	}
	// The last character of a secret has two bits that nobody uses: another text must not be the same key.
	last := strings.IndexByte("ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_", text[63])
	for _, bad := range []string{
		"", "rlk_", text[:63], text + "A", text[1:], strings.ToUpper(text[:20]) + text[20:], text[:20] + text[21:], text[:63] + "\n", " " + text,
		text[:63] + string("ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_"[last^1]),
	} {
		if _, err := Parse(bad); err == nil || strings.Contains(err.Error(), text[21:]) {
			t.Errorf("%d characters: %v", len(bad), err)
		}
	}
}
