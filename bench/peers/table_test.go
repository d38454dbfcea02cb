package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// Each table has the medians and ratios of its own workloads, and replaces only what stands between its comments.
func TestTables(t *testing.T) {
	t.Parallel()
	file, page := filepath.Join(t.TempDir(), "results"), filepath.Join(t.TempDir(), "page.md")
	kept := &results{file: file}
	for _, w := range []workload{{Chats: 10}, {Search: true}, {Writers: 16, Size: smallSize}, {Writers: 16, Size: 16 << 10}, {Read: followLive}} {
		for _, round := range []int{9, 1, 10} {
			for k, system := range w.table().systems {
				n := round * (k + 1)
				p := point{System: system, workload: w, PerSecond: float64(100 * n), P50: time.Duration(n) * time.Millisecond, P99: time.Second, Cores: 0.5, MostChats: 50 * n}
				if err := kept.add(p); err != nil {
					t.Fatal(err)
				}
			}
		}
	}
	r, err := openResults(file)
	if err != nil {
		t.Fatal(err)
	}
	for table, want := range map[*table]string{
		chatsTable:   "| 10 | 9.0 / 1000.0 ms, 0.50 cores | 18.0 / 1000.0 ms, 0.50 cores | 27.0 / 1000.0 ms, 0.50 cores | 0.33 (0.33–0.33) | 0.67 (0.67–0.67) |\n",
		mostTable:    "| 100 ms | 450 chats | 900 chats | 1350 chats | 0.33 (0.33–0.33) | 0.67 (0.67–0.67) |\n",
		appendsTable: "| 16 | 900/s, 9.0 / 1000.0 ms | 1800/s, 18.0 / 1000.0 ms | 2700/s, 27.0 / 1000.0 ms | 3600/s, 36.0 / 1000.0 ms | 0.33 (0.33–0.33) | 0.67 (0.67–0.67) | 0.25 (0.25–0.25) | 0.50 (0.50–0.50) |\n",
		readsTable:   "| 200 live readers | 555.56 µs, 900/s | 277.78 µs, 1800/s | 185.19 µs, 2700/s | 2.00 (2.00–2.00) | 3.00 (3.00–3.00) |\n",
		largeTable:   "| 16 KiB | 15 MB/s, 9.0 / 1000.0 ms | 29 MB/s, 18.0 / 1000.0 ms | 44 MB/s, 27.0 / 1000.0 ms | 0.33 (0.33–0.33) | 0.67 (0.67–0.67) |\n",
	} {
		before := "<!-- bench-peers other -->\nkept\n<!-- /bench-peers -->\n<!-- bench-peers " + table.name + " -->\n"
		const after = "<!-- /bench-peers -->\nafter\n"
		if err := os.WriteFile(page, []byte(before+"old\n"+after), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := table.replace(page, table.render(r.points)); err != nil {
			t.Fatal(err)
		}
		b, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		if got := string(b); !strings.HasPrefix(got, before+"| "+table.heading) || !strings.HasSuffix(got, "---|\n"+want+after) {
			t.Errorf("%s:\n%s", table.name, got)
		}
		if got := table.render(nil); got != "" {
			t.Errorf("%s without measurements: %q", table.name, got)
		}
	}
}

func TestRatioHasTheRangeOfItsRounds(t *testing.T) {
	t.Parallel()
	of, to := []point{{PerSecond: 6}, {PerSecond: 2}, {PerSecond: 3}}, []point{{PerSecond: 2}, {PerSecond: 1}, {PerSecond: 6}}
	for rounds, want := range map[int]string{0: "–", 1: "3.00", 3: "1.50 (0.50–3.00)"} {
		if got := largeTable.compare(of[:rounds], to[:rounds]); got != want {
			t.Errorf("%d rounds: %s, want %s", rounds, got, want)
		}
	}
}
