package event

// CancelWithQuestions is a [CancelRun] that also cancels interrupts, so that no approval can continue the run's work. For a run
// that has ended with interrupts, it cancels those that are pending. For an open run, the interrupts that it has resumed do not
// open again. Any other run is rejected with [RunEnded].
type CancelWithQuestions CancelRun

// Kind implements [Command].
func (CancelWithQuestions) Kind() Kind { return KindCancelWithQuestions }

// encode writes: as CancelRun.
func (c CancelWithQuestions) encode(dst []byte) []byte { return CancelRun(c).encode(dst) }

func decodeCancelWithQuestions(w *wireDecoder) Command {
	return CancelWithQuestions(decodeCancelRun(w).(CancelRun))
}
