package lasting

import (
	"sync/atomic"
	"time"
)

// patience is for how many seconds a user may wait.
const patience = 35

// RequireService watches the users for a time, which must be longer than their max wait. Writes and claims must go on,
// and each reader must keep up.
func (u *Users) RequireService(lasts time.Duration) {
	u.t.Helper()
	ender := u.client(u.cfg.Web())
	u.running.Go(func() {
		u.append(ender, awaited, 1, `{"type":"RUN_FINISHED","result":"`+large+`"}`)
		u.results.Store(1)
	})
	work := map[string]*atomic.Int64{"appends": &u.events, "new jobs": &u.jobs, "finished jobs": &u.finished}
	past := map[*atomic.Int64][]int64{&u.events: nil, &u.jobs: nil, &u.finished: nil, &u.results: nil} // one value for each second
	for second := 0; second <= int(lasts.Seconds()) && !u.t.Failed(); second++ {
		time.Sleep(time.Second)
		for count := range past {
			past[count] = append(past[count], count.Load())
		}
		if second < patience {
			continue
		}
		for name, count := range work {
			if count.Load() == past[count][second-patience] {
				u.t.Errorf("second %d: there were no %s for %d s", second, name, patience)
			}
		}
		for _, r := range u.readers {
			if seen, due := r.seen.Load(), past[r.written][second-patience]; seen < due {
				u.t.Errorf("second %d: %s is more than %d s behind: it has %d of %d", second, r.name, patience, seen, due)
			}
		}
	}
}
