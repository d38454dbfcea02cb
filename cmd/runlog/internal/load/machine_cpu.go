package load

import (
	"os"
	"strconv"
	"strings"
)

// ticksPerSecond is USER_HZ, the unit of /proc/stat: 100 on every Linux that Go runs on.
const ticksPerSecond = 100

// busySeconds returns how long the machine's processors have been working since boot. It returns 0 if there is
// no /proc/stat (proc(5)).
func busySeconds() float64 {
	b, err := os.ReadFile("/proc/stat")
	if err != nil {
		return 0
	}
	first, _, _ := strings.Cut(string(b), "\n")
	total := 0.0
	// The fields of the first line, from index 0: "cpu" user nice system idle iowait irq softirq steal guest guest_nice.
	for i, field := range strings.Fields(first) {
		if i == 0 || i == 4 || i == 5 || i > 8 {
			continue // the label, idle, iowait, and fields that are already included in user time
		}
		ticks, err := strconv.ParseFloat(field, 64)
		if err != nil {
			return 0
		}
		total += ticks
	}
	return total / ticksPerSecond
}
