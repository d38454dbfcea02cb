package address

import "testing"

// TestLoopback: addresses that other machines can reach are not loopback.
func TestLoopback(t *testing.T) {
	t.Parallel()
	for addr, want := range map[string]bool{
		"127.0.0.1:1": true, "127.9.9.9:1": true, "[::1]:1": true, "localhost:1": true,
		"0.0.0.0:1": false, ":1": false, "[::]:1": false, "10.0.0.1:1": false, "example.com:1": false, "nonsense": false,
	} {
		if Loopback(addr) != want {
			t.Errorf("Loopback(%q) is %t", addr, !want)
		}
	}
}
