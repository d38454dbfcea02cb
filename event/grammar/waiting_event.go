package grammar

import (
	"strconv"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
)

// WaitingEvent returns the event with the name [event.WaitingEventName]. Apply uses it, so its bytes must stay stable.
func WaitingEvent(w event.Wait) event.Event {
	until := ""
	if w.Until != 0 {
		until = `,"until":` + strconv.FormatInt(int64(w.Until), 10)
	}
	// closers is used here only to build the JSON of one event.
	var c closers
	c.add(event.Header{Type: event.TypeCustom}, `"name":"`+event.WaitingEventName+`","value":{"for":`, scan.Quote(string(w.For)), until, "}")
	return c.events[0]
}
