package logstore

import "testing"

func openVotes(t *testing.T, dir string) *Votes {
	t.Helper()
	v, err := OpenVotes(dir)
	if err != nil {
		t.Fatal(err)
	}
	return v
}

func TestTermNeverGoesDown(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for _, c := range []struct{ set, want uint64 }{{4, 4}, {3, 4}, {4, 4}, {0, 4}, {5, 5}} {
		err := openVotes(t, dir).SetTerm(c.set)
		v := openVotes(t, dir)
		if got, _ := v.Term(); got != c.want || v.StoredTerm() != c.want || (err == nil) != (c.set == c.want) {
			t.Errorf("after setting %d: term %d, stored term %d, %v", c.set, got, v.StoredTerm(), err)
		}
	}
}

// A crash between Raft's two calls leaves the previous vote, and never its candidate with the new term.
func TestVoteIsOneWrite(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	v := openVotes(t, dir)
	for _, c := range []struct {
		call      func() error
		term      uint64
		candidate string
	}{
		{func() error { return v.SetUint64([]byte(voteTermKey), 3) }, 0, ""},
		{func() error { return v.Set([]byte(candidateKey), []byte("n1")) }, 3, "n1"},
		{func() error { return v.SetUint64([]byte(voteTermKey), 4) }, 3, "n1"},
		{func() error { return v.Set([]byte(candidateKey), []byte("n2")) }, 4, "n2"},
	} {
		if err := c.call(); err != nil {
			t.Fatal(err)
		}
		restarted := openVotes(t, dir)
		term, _ := restarted.GetUint64([]byte(voteTermKey))
		candidate, _ := restarted.Get([]byte(candidateKey))
		if term != c.term || string(candidate) != c.candidate {
			t.Errorf("a vote for %q in term %d, want for %q in term %d", candidate, term, c.candidate, c.term)
		}
	}
}
