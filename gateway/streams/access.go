package streams

import (
	"net/http"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/gateway/access"
)

// This file checks the caller's grants for streams and subscriptions. The routes cannot do that, because the kind of a
// stream follows from its name. A subscription watches streams, and sends a consumer a "wake" when there is something new.

// verbs say what the HTTP methods of the Durable Streams protocol do with a stream. HEAD counts as GET.
var verbs = map[string]event.Verb{
	http.MethodGet: event.MayRead, http.MethodHead: event.MayRead, http.MethodPut: event.MayCreate,
	http.MethodPost: event.MayWrite, http.MethodDelete: event.MayDelete,
}

// allow checks that the caller may use a stream with the request's method. It comes before the first read of the stream.
func allow(c *gin.Context, s stream) error {
	who, verb := access.Of(c.Request.Context()), verbs[c.Request.Method]
	if verb == event.MayDelete {
		access.Audited(c, c.Param("name"))
	}
	switch s := s.(type) {
	case plainStream:
		return who.Stream(verb, s.name)
	case runStream:
		if verb == event.MayCreate {
			return who.ID(verb, string(s.id)) // the body can name the thread, which is checked with the command
		}
		return who.Run(c.Request.Context(), verb, s.id)
	}
	// The only other kind is the stream of changes. The caller needs the right to read at least one prefix of ids.
	_, err := who.Prefixes(event.MayRead)
	return err
}

// allowControl checks that the caller may do something with a subscription. action is the path after the subscription's id.
// A read needs read, claiming a wake needs write, and any other change needs create. It is not called for consumers that
// were woken: they have the wake's own token instead of a credential. See [wakeAPI.wakeCommand].
func allowControl(c *gin.Context, id command.SubscriptionID, action string) error {
	who, err := access.Authenticate(c)
	if err != nil {
		return err
	}
	verb := event.MayCreate
	switch {
	case action == "claim":
		verb = event.MayWrite
	case c.Request.Method == http.MethodGet, c.Request.Method == http.MethodHead:
		verb = event.MayRead
	}
	// The request creates the subscription. Its body is not read yet, so an empty configuration is checked here. The real
	// one is checked with the command.
	if verb == event.MayCreate && action == "" && c.Request.Method == http.MethodPut {
		return who.Subscribes(id, &command.SubscriptionConfig{})
	}
	return who.ID(verb, string(id))
}

// readable returns the streams of a subscription that the caller may see.
func readable(c *gin.Context, all []command.SubscribedStream) (views []subscribedView) {
	who := access.Of(c.Request.Context())
	for i := range all {
		if who.Stream(event.MayRead, all[i].Name) == nil {
			views = append(views, subscribedOf(&all[i]))
		}
	}
	return views
}
