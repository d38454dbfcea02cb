package command

// CancelWithInterrupts is a [CancelRun] that also cancels interrupts, so that no approval can continue the run's work. For a run
// that has ended with interrupts, it cancels those that are pending. For an open run, the interrupts that it has resumed do not
// open again. Any other run is rejected with [event.RunEnded].
type CancelWithInterrupts CancelRun

// Kind implements [Command].
func (CancelWithInterrupts) Kind() Kind { return KindCancelWithInterrupts }

// encode writes: as CancelRun.
func (c CancelWithInterrupts) encode(dst []byte) []byte { return CancelRun(c).encode(dst) }

func decodeCancelWithInterrupts(w *wireDecoder) Command {
	return CancelWithInterrupts(decodeCancelRun(w).(CancelRun))
}
