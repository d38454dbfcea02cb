// Package spending finds out which model calls a run has paid for, and whether that list is complete.
//
// A [Ledger] reads the run's records, and returns a [Bill]. The bill has no prices, because these belong to a node.
//
//	entry.go       reads one entry of a list of usage
//	ledger.go      reads the usage in step records and in the terminal event
//	unrecorded.go  decides whether a call can have been sent without a record
//	bill.go        the result, with bill_builder.go and bill_codec.go
package spending
