package event

// CancelWithQuestions is a [CancelRun] after which no approval can continue the run's work. For a run that has ended with
// questions, it cancels those that are pending. For an open run, the questions that it has answered do not open again. Any other
// run is refused with [RunEnded].
type CancelWithQuestions CancelRun

// Kind implements [Command].
func (CancelWithQuestions) Kind() Kind { return KindCancelWithQuestions }

// encode writes: as CancelRun.
func (c CancelWithQuestions) encode(dst []byte) []byte { return CancelRun(c).encode(dst) }

func decodeCancelWithQuestions(w *wire) Command {
	return CancelWithQuestions(decodeCancelRun(w).(CancelRun))
}
