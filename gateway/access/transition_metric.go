package access

import "time"

// With --transition, a secure node still serves requests without a credential or without TLS. This file counts such
// "open" requests, so that an operator can see when all clients have moved.

// recountEvery is how often a long request counts again. Otherwise the counter would stand still while a client reads or
// appends in one request.
const recountEvery = 10 * time.Second

// countOpen counts a request that the node will reject after the transition. A second call does nothing. The session is the
// request's context, so s.Err is nil for as long as the request lasts.
func (s *session) countOpen() {
	if s.recount != nil {
		return
	}
	counter := s.checker.open.WithLabelValues(s.route)
	counter.Inc()
	var again func()
	again = func() {
		if s.Err() == nil {
			counter.Inc()
			time.AfterFunc(recountEvery, again)
		}
	}
	s.recount = time.AfterFunc(recountEvery, again)
}
