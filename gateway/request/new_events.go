package request

import "github.com/runlog/runlog/event"

// CheckNewEvents applies the rules that hold only for new events, and not for stored ones. It can add a flaw to an event, for which
// a strict run then rejects it. first is the index of the first event in its request.
func CheckNewEvents(events []event.Event, first int) error {
	for i := range events {
		events[i].FlagLostCalls(nil)
		if events[i].Header.Type == event.TypeRunFinished {
			if err := checkExpiries(events[i].Raw, first+i); err != nil {
				return err
			}
		}
	}
	return nil
}
