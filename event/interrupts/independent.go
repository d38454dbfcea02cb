package interrupts

import "github.com/runlog/runlog/event/scan"

// IndependentKey is a field of the metadata of RUN_STARTED. With the value true, the run begins an independent job.
//
// A run that is created with the option newBranch follows no earlier run. That can mean two things. It can be an edit of a chat's
// first message, which replaces the interrupts of the old branch. Or it can be one of several independent jobs in one thread,
// which must not do that. The field independent of the request says which it is.
const IndependentKey = "runlog.independent"

// IsIndependent reports whether a RUN_STARTED has the mark [IndependentKey]. Apply stores the result, so the rule must not change.
func IsIndependent(started []byte) bool {
	return string(scan.Field(scan.Field(started, "metadata"), IndependentKey)) == "true"
}
