package conversation

// Conversation is a user's message and the agent's work on it.
type Conversation struct {
	UserMessage Text
	Turns       []Turn
	Ending      Ending
	Server      Server
}

// Turn is one reply of a model with its effects. Each part is optional.
type Turn struct {
	Reasoning Text
	Reply     Text
	Chunked   bool   // the reply uses TEXT_MESSAGE_CHUNK instead of START, CONTENT and END
	Calls     []Call // they run in parallel
	// Order interleaves the calls. Each number chooses the unfinished call that sends the next event. After the last
	// number, the calls take turns.
	Order    []int
	Snapshot Text // replaces the state
	Note     Text // a STATE_DELTA adds it to the state
}

// Call is a tool call that gets a result.
type Call struct{ Arguments, Result Text }

// Text is a text in deltas. Each delta is the body of a JSON string, so it can end inside a surrogate pair.
type Text []string

// Run is a conversation as a host sends it, and as readers must get it. All strings are JSON.
type Run struct {
	Events []string

	Transcript string
	Tools      string // without offsets and times
	State      string
	Terminal   string // the run's status, and its outcome, result and error code if it has them
}

// Run returns the conversation's events and its expected projections.
func (c Conversation) Run() Run {
	userMessage := object{"id": "question", "role": "user", "content": c.UserMessage.whole()}
	b := &builder{server: c.Server, userMessage: userMessage, messages: []object{}, tools: []object{}, state: object{}}
	if c.Server.NoInput {
		b.send("RUN_STARTED", object{})
	} else {
		b.messages = append(b.messages, userMessage)
		b.send("RUN_STARTED", object{"input": object{"messages": b.messages}})
	}
	for i, turn := range c.Turns {
		if b.turn(i, turn); c.Server.MessageSnapshots {
			b.snapshotMessages(i)
		}
	}
	terminal := b.end(c.Ending)
	return Run{b.events, encode(b.messages), encode(b.tools), encode(b.state), encode(terminal)}
}
