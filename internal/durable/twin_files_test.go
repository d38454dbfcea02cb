package durable

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

// After any damage to one copy, for example a change of any single byte, the value is kept and both copies are
// valid again.
func TestTwinsHeal(t *testing.T) {
	t.Parallel()
	r := Twins{filepath.Join(t.TempDir(), "r")}
	if _, err := r.Read(); !errors.Is(err, ErrMissing) {
		t.Fatalf("nothing was written: %v", err)
	}
	if err := r.Write([]byte("value")); err != nil {
		t.Fatal(err)
	}
	whole, err := os.ReadFile(r.Files()[0])
	if err != nil {
		t.Fatal(err)
	}
	harm := map[string]func(path string) error{
		"missing":   os.Remove,
		"truncated": func(path string) error { return os.Truncate(path, 30) },
		"empty":     func(path string) error { return os.Truncate(path, 0) },
	}
	for name, f := range harm {
		for i, path := range r.Files() {
			if err := f(path); err != nil {
				t.Fatal(err)
			}
			if got, err := r.Read(); err != nil || string(got) != "value" {
				t.Errorf("copy %d %s: %q, %v", i+1, name, got, err)
			}
		}
	}
	for at := range 60 {
		for i, path := range r.Files() {
			bad := append([]byte(nil), whole...)
			bad[at] ^= 1 << (at % 8)
			if err := os.WriteFile(path, bad, 0o600); err != nil {
				t.Fatal(err)
			}
			if got, err := r.Read(); err != nil || string(got) != "value" {
				t.Errorf("byte %d of copy %d flipped: %q, %v", at, i+1, got, err)
			}
			if b, err := os.ReadFile(path); err != nil || string(b) != string(whole) {
				t.Errorf("byte %d of copy %d was not healed, %v", at, i+1, err)
			}
		}
	}
	for _, path := range r.Files() {
		if err := os.WriteFile(path, []byte("x"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := r.Read(); !errors.Is(err, ErrDamaged) {
		t.Errorf("both damaged: %v", err)
	}
	if damaged, err := r.Heal([]byte("value")); !damaged || err != nil {
		t.Errorf("healed from memory: %v, %v", damaged, err)
	}
	if damaged, err := r.Heal([]byte("value")); damaged || err != nil {
		t.Errorf("healed again: %v, %v", damaged, err)
	}
}
