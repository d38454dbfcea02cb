package event

// CodePreconditionFailed is the code of [PreconditionFailed].
const CodePreconditionFailed = "precondition_failed"

// ErrPreconditionFailed is a [PreconditionFailed] for errors.Is.
var ErrPreconditionFailed error = &PreconditionFailed{}

// PreconditionFailed: If-Match or If-None-Match does not hold.
type PreconditionFailed struct {
	Excluded bool `json:"excluded,omitempty"` // it is If-None-Match
}

// Code returns [CodePreconditionFailed].
func (*PreconditionFailed) Code() string { return CodePreconditionFailed }

// Error says which header does not hold.
func (e *PreconditionFailed) Error() string {
	if e.Excluded {
		return "the run, stream or schedule exists and matches If-None-Match, so nothing was written"
	}
	return "If-Match does not name the current ETag, so nothing was written; only streams have an ETag for writes"
}

// Is matches any [PreconditionFailed].
func (e *PreconditionFailed) Is(t error) bool { return sameCode(e, t) }
