// Package importer loads recorded AG-UI streams into a cluster, for `runlog import`.
//
// A file is divided into recordings, one for each run. Each has a digest, which goes into the metadata of its run. So a
// later import finds the run again, and the importer needs no state of its own.
package importer
