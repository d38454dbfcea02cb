//go:build e2e

package sim

import (
	"fmt"
	"testing"
)

// TestAllSituationsOccur plays seeds until each situation has occurred. It begins behind the seeds of TestSimulation.
func TestAllSituationsOccur(t *testing.T) { playUntilAllOccur(t, 100, newSetting, situations()) }

func TestAllSituationsOfJobsOccur(t *testing.T) {
	playUntilAllOccur(t, 10, newSettingOfJobs, situationsOfJobs())
}

func TestAllSituationsOfDeletionsOccur(t *testing.T) {
	playUntilAllOccur(t, 5, newSettingOfDeletions, situationsOfDeletions())
}

func TestAllSituationsOfApprovalsOccur(t *testing.T) {
	playUntilAllOccur(t, 5, newSettingOfApprovals, situationsOfApprovals())
}

func playUntilAllOccur(t *testing.T, least uint64, settingOf func(uint64) setting, wanted []situation) {
	const first, most = 100, 1000
	seen := tally{wanted: wanted}
	for n := uint64(0); n < least || len(seen.situations) < len(wanted); n++ {
		if n == most {
			t.Fatalf("some situations do not occur: %v", &seen)
		}
		if !t.Run(fmt.Sprint("seed=", first+n), func(t *testing.T) { seen.add(play(t, settingOf(first+n))) }) {
			return
		}
	}
	t.Log(&seen)
}
