// Package backup keeps a continuous backup of a cluster in a bucket, and reads it again.
//
// The backup consists of two kinds of objects in the cluster's folder:
//
//	base/<index>         the state at one entry: a backup file without the events that are in packs
//	log/<first>-<last>   the Raft entries of about one second, with the state hash after the last one
//
// The leader runs a [Shipper], which uploads ("ships") them. It does not store its progress in the Raft log, because then a
// cluster would never be idle. A new leader finds the end of the backup in a listing. Log objects can overlap, so a late
// upload of an earlier leader does no harm.
//
// The shipper does not trust the bucket to keep what it has acknowledged. If objects are lost, the status says so, and a
// new base closes the gap (lost_objects.go).
//
// [Replay] applies the log objects to a base and writes a backup file. [Verify] does the same, restores the file, and
// checks all other objects.
package backup
