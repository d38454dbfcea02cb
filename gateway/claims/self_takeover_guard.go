package claims

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
)

// A host that was cut off or paused still works on runs whose leases have expired. It also keeps claiming further runs. If
// such a claim came before its renewal, the host could get its own run under a new epoch. Its running steps, which have the
// old epoch, could then no longer store their results.
//
// Only the host knows which runs it still has: its name can be that of a dead process, and one process can have several
// names. So a claim can demand to see the expired leases before it takes them over. It then gets no runs, but the list and a
// hash of it. If some of the leases are its own, the host renews them and claims again. Otherwise it repeats the claim with
// the hash as ?confirmed, which allows the takeover.
//
// The leader keeps the runs that it has picked reserved for a short time. So the repeated claim gets the same ones, apart from
// those that were renewed.

// expiredLease is a lease that a claim is about to take over.
type expiredLease struct {
	RunID event.RunID `json:"runId"`
	Epoch event.Epoch `json:"epoch"`
}

// confirmationRequest is the part of a response that asks the host to confirm a takeover.
type confirmationRequest struct {
	Expired      []expiredLease `json:"expired,omitempty"`
	Confirmation string         `json:"confirmation,omitempty"` // stands for exactly these leases
}

// needsConfirmation reports whether the host must see these picks before it gets them, and returns what to send to it.
func (r *claimRequest) needsConfirmation(expired []command.Pick) (toConfirm confirmationRequest, needed bool) {
	// Without ?confirmed, the host does not want to be asked. A host that does begins with ?confirmed=none.
	if r.confirmed == "" || len(expired) == 0 {
		return toConfirm, false
	}
	byRun := func(a, b command.Pick) int { return strings.Compare(string(a.Run), string(b.Run)) }
	hash := sha256.New()
	for _, p := range slices.SortedFunc(slices.Values(expired), byRun) {
		toConfirm.Expired = append(toConfirm.Expired, expiredLease{p.Run, p.Epoch})
		fmt.Fprintf(hash, "%q%d", p.Run, p.Epoch)
	}
	toConfirm.Confirmation = hex.EncodeToString(hash.Sum(nil)[:16])
	return toConfirm, toConfirm.Confirmation != r.confirmed
}
