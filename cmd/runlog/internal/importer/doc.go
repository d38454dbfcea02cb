// Package importer loads recorded AG-UI streams into a cluster, for `runlog import`.
//
// A file is divided into recordings, one for each run. Each has a digest, which goes into the metadata of its run. So a
// later import finds the run again, and the importer needs no state of its own.
//
// A recording need not be perfect. A run whose events break the strict grammar becomes lenient. The cluster closes a run
// without an end as lost. Events after the end of a run are left out and counted. A run that starts in the future is rejected.
package importer
