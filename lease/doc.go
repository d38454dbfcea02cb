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
// The Lessor also has a board of the runs that claims can get (ready_runs.go), by agent and by tenant (tenant_queues.go). [Claims] deals
// them to the waiting claims in turn. The tenant with the fewest runs on hosts comes first, and among equals the one that was
// served longest ago (tenant_fairness.go). Within a tenant, the highest priority comes first, and then the oldest run (claim_search.go).
// It keeps runs apart that may crash their hosts (crash_loop.go, hosts.go). A host
// does not get a run that it has given back, and such a run fails if no other host is left (give_back.go).
//
// A takeover window does not count while a run has an excuse (window_pause.go): a host for it is alive, its limit is full
// (concurrency_limits.go), or its agent is paused, keeps its runs waiting, or has no free place (agent_settings.go). The board is not in the log: a
// new leader builds it from the runs and the settings, and the claims come again.
package lease
