// Package stored defines the state of the state machine on disk, and in memory between two flushes. It needs no running machine.
//
// Apply writes its changes into an [Overlay] in memory. A flush freezes that overlay (a "cut"), and a [Writer] turns it into
// keys of the [Store], which is a Badger database. Readers look in the overlays first, and then in a [View] of the store.
//
// # Where to begin
//
// Read keys.go (all kinds of keys), run_head.go (the head of a run), segment.go (its records), overlay.go and flush_writer.go.
// Each kind of value has a file with its type, its encoder and its decoder. docs/internals/storage.md explains the notation
// of the layouts. Stored numbers stay stable.
//
// # Files
//
// The database and the flush:
//
//	database   store.go, read_transaction.go, keys.go, stream_id.go, codec.go, compress.go, meta.go, in_memory_state.go
//	flush      overlay*.go, flush_*.go, large_flush.go
//
// The replicated values:
//
//	runs       run*.go, framing_and_closing_events.go, producer.go
//	records    segment*.go, compressed_records.go, change_feed.go
//	threads    thread_head.go, thread_review.go, interrupt*.go
//	scheduler  dispatch_codec.go, crash_loop_codec.go, job*.go, agent_settings.go, schedule_codec.go
//	streams    stream_head.go, subscription.go
//	cluster    cluster_members.go, access_key.go, named_lock.go
//	archive    archive_state.go, pack*.go
//
// What each node derives from these values:
//
//	in memory  open_runs.go, call_tree.go, queued_message_inbox.go, concurrency_*.go, timeouts.go, schedule_index.go, stream_expiry.go
//	names      name_*.go, hash_set.go: which ids exist, and the proof that an id does not
//	indexes    label_index.go, ended_index.go, thread_id_index.go, root_thread_index*.go, archive_queue.go, index_progress.go,
//	           start_time_lookup.go
//	caches     checkpoint.go, thread_summary.go
//
// Work on the whole state:
//
//	deletion   tombstone_scan.go, forget*.go, deleted_leftovers.go, deleted_content_scan.go
//	copies     export*.go, snapshot_import.go, backup*.go
//	checks     integrity_check*.go, verify.go, state_digest.go
//
// # Words
//
//	log      the records of one run or plain stream. Its sid is its [StreamID]
//	chain    the rolling hash over the records of a log
//	sealed   a value with its checksum
//	mark     a key that records pending work, or the progress of an index
//	Doomed   deleted, with keys that the background sweep must still remove
//	Prove    to verify against stored counts and checksums
package stored
