package prompt

import (
	"encoding/json"
	"slices"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/runlog/runlog/projection"
	"github.com/runlog/runlog/projection/internal/foldtest"
)

func TestPromptGetsLaterResults(t *testing.T) {
	t.Parallel()
	before := []json.RawMessage{
		foldtest.Expand(`RUN_STARTED input={"messages":[{"id":"u","role":"user","content":"Pay"}]}`),
		foldtest.Expand(`TOOL_CALL_CHUNK toolCallId=c toolCallName=pay delta="{}"`),
		foldtest.Expand(`TOOL_CALL_RESULT toolCallId=c messageId=r content=first`),
		foldtest.Expand(`TEXT_MESSAGE_CHUNK messageId=a delta=Done`),
	}
	for name, c := range map[string]struct{ later, want string }{
		"another result": {`TOOL_CALL_RESULT toolCallId=c messageId=r content=second`, `["Pay","second","Done","[An earlier tool call has now got its result.]"]`},
		"the same":       {`TOOL_CALL_RESULT toolCallId=c messageId=r content=first`, `["Pay","first","Done"]`},
	} {
		later := foldAll(projection.KindTranscript, foldtest.Records(append(slices.Clone(before), foldtest.Expand(c.later))))
		prompt := ForPrompt(foldAll(projection.KindTranscript, foldtest.Records(before)), later, 10_000, EnvelopeOpenAI)
		if got := gjson.GetBytes(envelopeJSON(prompt), "#.content").Raw; got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}
