// Package lease decides which leases are live, which host gets a ready run, and which runs the cluster must end.
//
// Only the leader has a [Lessor]. For each open run and each lock it knows when the lease expires and when the
// takeover window ends. When one of these times has passed, the Lessor returns a verdict: a command with the
// epoch and tail that it is based on. The state machine checks them again, so a verdict that comes too late
// changes nothing.
//
// A Lessor has no clock. Its time moves only through [Lessor.Advance], and only by time in which the leader
// could have received every renewal. All other time is not counted, which moves every deadline back by the same
// amount. So a lease may last longer than promised, but never shorter. This is the rule of Gray and Cheriton
// ("Leases: An Efficient Fault-Tolerant Mechanism for Distributed File Cache Consistency", 1989), with a clock
// error in one direction only. The lessor of etcd (server/lease/lessor.go) also extends all leases at a new
// leader.
//
// Renewals are kept only in memory. The log has the holder, the epoch and the duration of each lease. A new
// leader reads them and gives every lease its full time again ([Lessor.Restart]).
//
// The Lessor also knows the runs that claims can get. [Claims] assigns them to the waiting claims round-robin. The tenant with
// the fewest runs on hosts comes first, and among equals the one that was served longest ago. Within a tenant, the highest
// priority comes first, and then the oldest run. None of this is in the log: a new leader builds it from the runs and the
// settings, and the hosts send their claims again.
//
// # Files
//
// Begin with lessor.go for leases, and with claims.go for claims.
//
//	lease_state.go, deadline_heap.go      the deadlines of one run or lock, and their order
//	renewals.go                           extending a lease
//	next_verdict.go, due_verdicts.go      what happens at a deadline
//	takeover_window_pause.go, window_extension.go  when a takeover window does not count, such as while a host for the run is alive
//	live_hosts.go, live_hosts_lookup.go   which hosts are alive, and which of them could claim a run
//	claimable_runs.go, ready_runs.go      the runs that claims can get
//	tenant_queues.go, ready_run_tree.go   their order, by agent and by tenant
//	tenant_fairness.go                    which tenant was served last
//	claim_search.go                       the next run for one claim
//	agent_settings.go                     paused agents, and the concurrency of an agent
//	slot_deadlocks.go                     the runs that may exceed that concurrency
//	concurrency_limits.go                 limits that runs share
//	crash_loop.go, crash_probe.go         keeping runs apart that may crash their hosts, and for how long
//	host_identity.go                      which host has a run
//	fail_given_back_runs.go               failing a run that all of its hosts have given back
//	backlog.go                            figures for metrics and for starting hosts
package lease
