package stored

// An overlay holds the changes in memory until a flush writes them to disk. A "cut" freezes it for that. This file decides when
// the overlay is large enough for a cut, and when it is full.
//
// A log is the records of one run or stream. For each log that got records, even a single one, a flush writes up to three keys:
// the head (the log's state), a segment (the new records), and usually a producer (the sequence number of its writer). If
// thousands of runs shared a small overlay, each append would cost these keys, and segments would be too small to compress. So
// the limits of an overlay grow with the number of continued logs: those with records both in this overlay and before it.
const (
	cutBytes = 1 << 20
	cutKeys  = 8000

	// Each continued log raises the limits by bytesPerLog and keysPerLog. A timer also flushes the overlay, normally after one
	// flush interval. It waits one more interval for each logsPerInterval continued logs.
	bytesPerLog     = 4 << 10
	keysPerLog      = 8
	logsPerInterval = 512

	// cutLogs limits the logs with new records. With more, most flushes would need several transactions, and reads that list
	// runs or threads would hold the state's lock too long.
	cutLogs = 3000
)

// WantsCut reports whether the overlay should be written soon.
func (o *Overlay) WantsCut() bool { return o.reaches(cutBytes, cutKeys, cutLogs) }

// Full reports whether the overlay must take no more Raft entries. The last one can exceed the limit by command.MaxEntryCost.
func (o *Overlay) Full() bool { return o.reaches(2*cutBytes, 2*cutKeys, 2*cutLogs) }

// reaches reports whether the overlay has reached one of these limits. Continued logs raise the first two. o.Chunks has one
// element for each log with new records.
func (o *Overlay) reaches(bytes, keys, logs int) bool {
	continued := min(o.continued, cutLogs)
	return o.Bytes >= bytes+continued*bytesPerLog || o.Keys >= keys+continued*keysPerLog || len(o.Chunks) >= logs
}

// Intervals returns after how many flush intervals the overlay should be written, also if it is still small.
func (o *Overlay) Intervals() int { return 1 + min(o.continued, cutLogs)/logsPerInterval }
