package sse

import "testing"

func TestEvents(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		got  []byte
		want string
	}{
		{AppendJSON(AppendNumberID(nil, 7), []byte("{\r\n\"a\": \"\\n\"\n}")), "id: 7\ndata: {  \"a\": \"\\n\" }\n\n"},
		{AppendJSON(AppendName(AppendID(nil, []byte("c1.2")), "cursor"), []byte("{}")), "id: c1.2\nevent: cursor\ndata: {}\n\n"},
		{AppendText(nil, []byte("a\r\n b\r\rid: 1\n")), "data:a\ndata:  b\ndata:\ndata:id: 1\ndata:\n\n"},
		{AppendText(nil, nil), "data:\n\n"},
	} {
		if string(c.got) != c.want {
			t.Errorf("got %q, want %q", c.got, c.want)
		}
	}
}
