// Package archive connects a node with the cluster's bucket. Ended runs move there in packs and stay readable. The same
// bucket has a continuous backup, and tables for SQL.
//
// Every node reads from the bucket (pack_reader.go), and drops its own copies of archived runs (drop_local_copies.go). Only the
// leader writes, and only in the folder that has the cluster's id:
//
//	owner                       the token of the leader that writes (bucket_owner.go)
//	packs/<term>-<number>       the records of ended runs (packing.go)
//	tables/<table>/day=…/…      the rows of each pack (table_files.go, package tables)
//	index/<version>/…           the search index of each pack (pack_indexer.go)
//	log/…, base/…               the continuous backup (package backup)
//
// While the archive is on, the leader runs a session (leader_session.go). The session ships the log, packs runs, and does a
// round every six hours (maintenance_round.go). The round removes deleted content from the bucket and compares a listing with the
// state (orphan_objects.go). It also saves what it can of damaged packs (damaged_packs.go). Between the rounds, an audit looks for
// objects that the bucket has lost (audit.go). An operator can ask for an erasure ahead of the rounds (erasure.go).
//
// Words of this package: "the setting" is the replicated configuration that `runlog cluster archive` sends. A pack is stale if
// one of its runs was deleted or changed, and retired if it has no runs any more. It is inherited if it is in the folder of the
// cluster from which this one was restored.
//
// A leader can die between any two steps. So it keeps nothing in memory that the next leader needs. An object is
// uploaded before the state refers to it, and deleted before the state forgets it. Each session begins with a listing,
// which finds what an earlier one left unfinished.
//
// docs/adr/0067-the-leader-writes-the-archive.md has the reasons.
package archive
