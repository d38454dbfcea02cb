package conversation

import "pgregory.net/rapid"

// Threads draws threads. It shrinks towards one exchange without calls.
var Threads = rapid.Custom(func(t *rapid.T) Thread {
	return Thread{
		Exchanges: rapid.SliceOfN(exchanges, 1, 3).Draw(t, "exchanges"),
		Habits:    rapid.Make[Habits]().Draw(t, "habits"),
		Abandoned: rapid.IntRange(0, 4).Draw(t, "abandoned") == 4,
	}
})

// TroubledThreads draws threads in which calls are also denied, ignored and cut off, and interrupts reopen.
var TroubledThreads = rapid.Custom(func(t *rapid.T) Thread {
	thread := Threads.Draw(t, "thread")
	thread.Approvals = rapid.Make[ApprovalHabits]().Draw(t, "approvals")
	for _, exchange := range thread.Exchanges {
		for i := range exchange.Replies {
			exchange.Replies[i].Course = Course(rapid.IntRange(0, int(courses)-1).Draw(t, "course"))
		}
	}
	return thread
})

var exchanges = rapid.Custom(func(t *rapid.T) Exchange {
	return Exchange{SaysYes: rapid.Bool().Draw(t, "yes"), Replies: rapid.SliceOfN(replies, 0, 3).Draw(t, "replies")}
})

var replies = rapid.Custom(func(t *rapid.T) Reply {
	return Reply{
		HasText: rapid.Bool().Draw(t, "text"),
		Calls:   rapid.SliceOfN(threadCalls, 1, 3).Draw(t, "calls"),
		Aside:   rapid.Bool().Draw(t, "aside"),
	}
})

var threadCalls = rapid.Custom(func(t *rapid.T) ThreadCall {
	return ThreadCall{Executor: rapid.SampledFrom(Executors).Draw(t, "executor"), Fails: rapid.Bool().Draw(t, "fails")}
})
