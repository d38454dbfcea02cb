package translation

import (
	"strings"
	"testing"
)

func TestTakenMessageIsTheUsers(t *testing.T) {
	t.Parallel()
	r := NewReader("s", "c", nil)
	for _, c := range [][2]string{
		{`{"type":"TEXT_MESSAGE_START","messageId":"u","role":"user"}`, ""},
		{`{"type":"TEXT_MESSAGE_CONTENT","messageId":"a","delta":"Working"}`, "agent_message_chunk"},
		{`{"type":"TEXT_MESSAGE_CONTENT","messageId":"u","delta":"Stop"}`, "user_message_chunk"},
		{`{"type":"TEXT_MESSAGE_END","messageId":"u"}`, ""},
		{`{"type":"CUSTOM","name":"runlog.taken","value":{"runId":"q","messages":[{"id":"u","role":"user","content":"Stop"}]}}`, ""},
	} {
		got := r.Replay([]byte(c[0]))
		if want := c[1]; (want == "") != (len(got) == 0) || want != "" && !strings.Contains(string(got[0]), want) {
			t.Errorf("%s gives %s, want %q", c[0], got, want)
		}
	}
}
