package proptest

import (
	"pgregory.net/rapid"

	"github.com/runlog/runlog/internal/test/agentrun"
	"github.com/runlog/runlog/proptest/conversation"
)

// exampleConversations returns a conversation with every feature, the same from a server with every habit, and a short one for
// each ending.
func exampleConversations() map[string]conversation.Conversation {
	type text = conversation.Text
	examples := map[string]conversation.Conversation{"every feature": {
		UserMessage: text{"Oslo or Rome?"},
		Turns: []conversation.Turn{{
			Reasoning: text{"That depends ", "on the weather."},
			Reply:     text{`One moment \ud83d`, `\ude00`},
			Calls: []conversation.Call{
				{Arguments: text{`{\"city\":`, `\"Os`, `lo\"}`}, Result: text{"rain"}},
				{Arguments: text{`{\"city\":\"Rome\"}`}, Result: text{"sun"}}, // starts second, and ends first
			},
			Snapshot: text{"a trip"},
			Note:     text{"compared"},
		}, {
			Reply:   text{"Go to ", "Rome."},
			Chunked: true,
			Note:    text{"decided"},
		}},
		Ending: conversation.Completed,
	}}
	withHabits := examples["every feature"]
	withHabits.Server = conversation.Server{NoInput: true, MessageSnapshots: true, NewIDs: true, NoResultEvents: true, EarlierTurn: true}
	withHabits.Ending = conversation.HostLost
	examples["every habit"] = withHabits
	for _, ending := range conversation.Endings {
		examples[string(ending)] = conversation.Conversation{
			UserMessage: text{"Hi"}, Turns: []conversation.Turn{{Reply: text{"Hello"}}}, Ending: ending,
		}
	}
	return examples
}

// conversations shrinks towards a run with only a start and an end.
var conversations = rapid.Custom(func(t *rapid.T) conversation.Conversation {
	return conversation.Conversation{
		Turns:       rapid.SliceOfN(conversationTurns, 0, 2).Draw(t, "turns"),
		Ending:      rapid.SampledFrom(conversation.Endings).Draw(t, "ending"),
		UserMessage: textsOf(1).Draw(t, "question"),
		Server:      rapid.Make[conversation.Server]().Draw(t, "server"),
	}
})

var conversationTurns = rapid.Custom(func(t *rapid.T) conversation.Turn {
	return conversation.Turn{
		Reasoning: textsOf(2).Draw(t, "reasoning"),
		Reply:     textsOf(3).Draw(t, "answer"),
		Chunked:   rapid.Bool().Draw(t, "chunked"),
		Calls:     rapid.SliceOfN(conversationCalls, 0, 3).Draw(t, "calls"),
		Order:     rapid.SliceOfN(rapid.IntRange(0, 2), 0, 12).Draw(t, "order"),
		Snapshot:  textsOf(1).Draw(t, "snapshot"),
		Note:      textsOf(1).Draw(t, "note"),
	}
})

var conversationCalls = rapid.Custom(func(t *rapid.T) conversation.Call {
	return conversation.Call{Arguments: textsOf(3).Draw(t, "arguments"), Result: textsOf(1).Draw(t, "result")}
})

func textsOf(maxDeltas int) *rapid.Generator[[]string] {
	return rapid.SliceOfN(rapid.SampledFrom(agentrun.Snippets), 0, maxDeltas)
}
