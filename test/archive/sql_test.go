//go:build e2e

package archive

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/await"
	"github.com/runlog/runlog/internal/test/tier"
	"github.com/runlog/runlog/proptest/conversation"
)

// apiRun is what the HTTP API says about a run.
type apiRun struct {
	event.Run
	ordinal  int
	messages []client.Message
	calls    []client.ToolCall
}

// TestQueries runs the SQL of the manual with DuckDB, and compares the results with the responses of the API.
func TestQueries(t *testing.T) {
	t.Parallel()
	duckdb, ctx, dir := program(t, "duckdb"), t.Context(), t.TempDir()
	c := newCluster(t, 1, "--archive", dir).restart()
	blocks := sqlOf(t, "howto/inspect.md")
	queries := []func([]apiRun) [][]any{toolFigures, refundMessages}
	if len(blocks) != 1+len(queries) {
		t.Fatalf("the page has %d blocks of SQL", len(blocks))
	}
	db := database{duckdb, filepath.Join(dir, must(c.Client.Cluster(ctx))(t).ClusterID), blocks[0][1]}

	// The first pack has no messages and no calls. Its empty files must not break a query.
	ids := []event.RunID{c.write(client.NewRun{RunID: "empty", ThreadID: "empty"}, `{"type":"RUN_FINISHED"}`)}
	c.archiveAll(1)
	db.expect(t, "SELECT (SELECT count(*) FROM runs) a, (SELECT count(*) FROM messages) b, (SELECT count(*) FROM tool_calls) c", [][]any{{1, 0, 0}})
	allCells := database{program: duckdb, dir: dir}
	allCells.expect(t, sqlOf(t, "reference/limits.md")[0][1], [][]any{{"completed", 1}})

	ids = slices.Concat(ids, c.writeAll("corpus", corpus(t)...), c.writeAll("generated", generated(30)...), c.writeShop())
	var runs []apiRun
	ordinals := map[event.ThreadID]int{}
	for _, id := range ids {
		run := must(c.Client.Run(ctx, id, client.View{}))(t)
		runs = append(runs, apiRun{run, ordinals[run.ThreadID], must(c.Client.Transcript(ctx, id, client.View{}))(t).Messages, must(c.Client.Tools(ctx, id, client.View{}))(t).ToolCalls})
		ordinals[run.ThreadID]++
	}
	slices.SortFunc(runs, func(a, b apiRun) int { return cmp.Compare(a.RunID, b.RunID) })
	c.archiveAll(len(runs))

	for i, query := range queries {
		db.expect(t, blocks[1+i][1], query(runs))
	}
	db.expectAllRows(t, runs)
	db.expect(t, `SELECT count(*) FROM (SELECT runs::VARCHAR AS row FROM runs UNION ALL SELECT messages::VARCHAR FROM messages
		UNION ALL SELECT tool_calls::VARCHAR FROM tool_calls) WHERE row LIKE '%not for analysts%'`, [][]any{{0}})
	db.expect(t, "SELECT run_id FROM messages WHERE text = repeat('😀', 999)", [][]any{{"shop-1"}}) // its bounds are not in the footer
	db.expect(t, `SELECT arguments->>'name' a, result->>'name' b FROM tool_calls WHERE name = 'halves'`, [][]any{{"\ufffd", "\ufffd"}})

	// A deletion and a change of metadata replace the files. All other rows stay, once each.
	check(t, c.Client.DeleteRun(ctx, "shop-2"))
	patched := must(c.Client.PatchRun(ctx, "shop-1", []byte(`{"customer":"b"}`)))(t)
	runs = runs[:len(runs)-1] // the runs of the shop are the last ones
	runs[len(runs)-1].Metadata = patched.Metadata
	c.archiveAll(len(runs))
	await.Until(c.t, "the files are replaced", func() bool {
		out, _ := db.query(ctx, `SELECT DISTINCT run_id, metadata->>'customer' c FROM runs JOIN messages USING (run_id) JOIN tool_calls USING (run_id)
			WHERE run_id LIKE 'shop%'`) // it can fail while files are replaced
		return strings.TrimSpace(string(out)) == `{"run_id":"shop-1","c":"b"}`
	})
	db.expectAllRows(t, runs)
}

// viewsWithFinishedCalls returns the manual's SQL that creates the views of the tables, and finished_calls.
func viewsWithFinishedCalls(t *testing.T) string {
	blocks := sqlOf(t, "reference/operations.md")
	at := slices.IndexFunc(blocks, func(block []string) bool { return strings.Contains(block[1], "VIEW finished_calls") })
	return sqlOf(t, "howto/inspect.md")[0][1] + blocks[at][1]
}

// TestFinishedCalls runs the manual's view for audits on drawn threads, and compares it with the calls that their generator knows.
func TestFinishedCalls(t *testing.T) {
	t.Parallel()
	duckdb, dir := program(t, "duckdb"), t.TempDir()
	c := newCluster(t, 1, "--archive", dir).restart()
	var want [][]any
	runs := 0
	var threads []conversation.Thread
	for _, seed := range tier.Seeds(40, 600) {
		troubled := conversation.TroubledThreads.Example(int(seed))
		troubled.Habits.NoArgsEvents = false // a run that fails before its snapshot would lack the arguments, by which rows are sorted
		threads = append(threads, conversation.Threads.Example(int(seed)), troubled)
	}
	for n, drawn := range threads {
		id := fmt.Sprintf("thread-%04d", n)
		drawn.RunIDPrefix = id + "-"
		thread := drawn.Write()
		for i, events := range thread.Runs {
			c.write(client.NewRun{RunID: event.RunID(fmt.Sprint(id, "-", i)), ThreadID: event.ThreadID(id)}, events...)
			runs++
		}
		for _, call := range thread.Calls {
			if call.ResultRun >= 0 {
				want = append(want, []any{id, call.Name, call.Arguments, call.Result, fmt.Sprint(id, "-", call.ResultRun), call.Outcome})
			}
		}
	}
	c.archiveAll(runs)
	db := database{duckdb, filepath.Join(dir, must(c.Client.Cluster(t.Context()))(t).ClusterID), viewsWithFinishedCalls(t)}
	db.expect(t, "FROM finished_calls ORDER BY thread_id, (arguments->'n')::INT", want)
}

// sqlOf returns the blocks of SQL in a page of the manual. The second element of each is its text.
func sqlOf(t *testing.T, page string) [][]string {
	return regexp.MustCompile("(?s)```sql\n(.*?)```").FindAllStringSubmatch(string(must(os.ReadFile("../../docs/"+page))(t)), -1)
}

// writeShop writes runs with everything that the queries look for, and with half surrogate pairs in every field.
func (c *cluster) writeShop() []event.RunID {
	const userMessage = `{"id":"q1","role":"user","content":"Can I get a REFUND? \ud83d"}`
	call := func(id, name, result string) []string {
		return []string{
			`{"type":"TOOL_CALL_START","toolCallId":"` + id + `","toolCallName":"` + name + `"}`,
			`{"type":"TOOL_CALL_ARGS","toolCallId":"` + id + `","delta":"{\"name\":\"\\ud83d\"}"}`,
			`{"type":"TOOL_CALL_END","toolCallId":"` + id + `"}`,
			`{"type":"TOOL_CALL_RESULT","toolCallId":"` + id + `","messageId":"result-` + id + `",` + result + `}`,
		}
	}
	return []event.RunID{
		c.write(client.NewRun{RunID: "shop-1", ThreadID: "shop", Metadata: []byte(`{"customer":"a"}`), Input: []byte(`{"messages":[` + userMessage + `]}`)}, slices.Concat(
			call("c1", "halves", `"content":"{\"name\":\"\ude00\"}"`),
			call("c2", "pay", `"content":"declined","metadata":{"failed":true}`),
			[]string{
				`{"type":"RAW","source":"runlog.record","event":{"result":"not for analysts"}}`,
				`{"type":"TEXT_MESSAGE_START","messageId":"m1","role":"assistant"}`,
				`{"type":"TEXT_MESSAGE_CONTENT","messageId":"m1","delta":"not for analysts"}`,
				`{"type":"TEXT_MESSAGE_END","messageId":"m1","metadata":{"runlog.withdrawn":true}}`,
				`{"type":"TEXT_MESSAGE_CHUNK","messageId":"m2","role":"assistant","delta":"\u0000 \ud83d"}`,
				`{"type":"TEXT_MESSAGE_CHUNK","delta":"\ude00 \ud83d"}`,
				`{"type":"TEXT_MESSAGE_CHUNK","messageId":"m3","role":"assistant","delta":"` + strings.Repeat("😀", 999) + `"}`,
				`{"type":"RUN_FINISHED","result":{"\udc00":12345678901234567890},"usage":[{"model":"small","inputTokens":10,"outputTokens":2},{"model":"large\ud83d","inputTokens":5}]}`,
			})...),
		c.write(client.NewRun{
			RunID: "shop-2", ThreadID: "shop", ParentRunID: "shop-1", Metadata: []byte(`{"customer":"a","note":"\ud83d"}`),
			Input: []byte(`{"messages":[` + userMessage + `,{"id":"q2","role":"user","content":[{"type":"text","text":"Where is my re"},{"type":"text","text":"fund?"}]}]}`),
		}, append(call("c2", "pay", `"content":"paid"`), `{"type":"RUN_ERROR","code":"limit","message":"too long \ud83d","usage":[{"model":"small","inputTokens":7,"outputTokens":1}]}`)...),
	}
}

// database runs DuckDB in the folder of a cluster.
type database struct{ program, dir, views string }

// query returns one line of JSON for each row.
func (db database) query(ctx context.Context, sql string) ([]byte, error) {
	cmd := exec.CommandContext(ctx, db.program, "-init", os.DevNull, "-bail", "-jsonlines", "-c", "SET autoinstall_known_extensions = false; "+db.views+sql)
	var problems bytes.Buffer
	cmd.Dir, cmd.Stderr = db.dir, &problems
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("%s\n%w: %s", sql, err, &problems)
	}
	return out, nil
}

// expect compares the rows of a query. A wanted json.RawMessage matches a text with the same JSON value.
func (db database) expect(t *testing.T, query string, want [][]any) {
	t.Helper()
	out := must(db.query(t.Context(), query))(t)
	lines := slices.Collect(bytes.Lines(out))
	if len(lines) != len(want) || len(want) == 0 {
		t.Fatalf("%s\ngives %d rows, want %d and at least one:\n%.3000s\n%.3000v", query, len(lines), len(want), out, want)
	}
	for i, line := range lines {
		decoder := json.NewDecoder(bytes.NewReader(line))
		decoder.UseNumber()
		must(decoder.Token())(t) // {
		for _, cell := range want[i] {
			column, got := must(decoder.Token())(t), must(decoder.Token())(t)
			if raw, isJSON := cell.(json.RawMessage); isJSON {
				text, _ := got.(string)
				got, cell = canonical([]byte(text)), canonical(raw)
			}
			if (got == nil) != (cell == nil) || fmt.Sprint(got) != fmt.Sprint(cell) {
				t.Fatalf("%s\nhas %s = %#v, want %#v, in row %d:\n%.3000s", query, column, got, cell, i, line)
			}
		}
	}
}

// canonical returns JSON in one form, with all digits, and with U+FFFD for half surrogate pairs. It returns nil for
// null and for a text that is not JSON.
func canonical(raw []byte) any {
	decoder := json.NewDecoder(bytes.NewReader(raw))
	decoder.UseNumber()
	var value any
	if !json.Valid(raw) || decoder.Decode(&value) != nil || value == nil {
		return nil
	}
	text, _ := json.Marshal(value) // it was decoded from JSON
	return string(text)
}

// orNull returns nil for the zero value.
func orNull[T comparable](value T) any {
	if value == *new(T) {
		return nil
	}
	return value
}

func pointee[T any](p *T) any {
	if p == nil {
		return nil
	}
	return *p
}

// payload returns what the tables have for the arguments or the result of a call.
func payload(text string) any {
	if canonical([]byte(text)) != nil {
		return json.RawMessage(text)
	}
	return text
}

// expectAllRows compares every column of every row. The cast to JSON makes DuckDB parse each value.
func (db database) expectAllRows(t *testing.T, runs []apiRun) {
	t.Helper()
	var runRows, messageRows, callRows [][]any
	for _, r := range runs {
		runRows = append(runRows, []any{
			r.RunID, r.ThreadID, orNull(r.ParentRunID), r.ordinal, r.Status, int64(r.StartedAt), int64(*r.EndedAt), r.Tail, r.Epoch,
			json.RawMessage(must(json.Marshal(r.Error))(t)), r.Outcome, r.Usage, r.Result, r.Metadata,
		})
		for i, m := range r.messages {
			messageRows = append(messageRows, []any{r.RunID, r.ThreadID, i, m.ID, m.Role, m.Text(), m.Raw})
		}
		for i, c := range r.calls {
			var result any = c.Result
			if text := ""; len(c.Result) > 0 && c.Result[0] == '"' && json.Unmarshal(c.Result, &text) == nil {
				result = payload(text)
			}
			callRows = append(callRows, []any{r.RunID, r.ThreadID, i, c.ToolCallID, c.Name, c.Status, payload(c.Arguments), result, c.StartedAt, pointee(c.EndedAt), pointee(c.ResultAt)})
		}
	}
	db.expect(t, `SELECT run_id, thread_id, parent_run_id, ordinal, status, epoch_ms(started_at), epoch_ms(ended_at), events, epoch,
		COLUMNS('^(error|outcome|usage|result|metadata)$')::JSON::VARCHAR FROM runs ORDER BY run_id`, runRows)
	db.expect(t, `SELECT run_id, thread_id, position, coalesce(message_id, ''), role, coalesce(text, ''), json::JSON::VARCHAR
		FROM messages ORDER BY run_id, position`, messageRows)
	db.expect(t, `SELECT run_id, thread_id, position, tool_call_id, name, status, arguments, result,
		epoch_ms(started_at), epoch_ms(ended_at), epoch_ms(result_at) FROM tool_calls ORDER BY run_id, position`, callRows)
}

// The functions below compute the results of the queries from the responses of the API. The runs are sorted by id.

type pair [2]string

func toolFigures(runs []apiRun) (rows [][]any) {
	calls, failed, slowest := map[string]int{}, map[string]int{}, map[string]any{}
	for _, r := range runs {
		for _, c := range r.calls {
			if calls[c.Name]++; c.Failed {
				failed[c.Name]++
			}
			if before, _ := slowest[c.Name].(event.Time); c.ResultAt != nil {
				slowest[c.Name] = max(before, *c.ResultAt-c.StartedAt)
			}
		}
	}
	for _, name := range slices.SortedFunc(maps.Keys(calls), func(a, b string) int { return cmp.Or(calls[b]-calls[a], cmp.Compare(a, b)) }) {
		rows = append(rows, []any{name, calls[name], failed[name], slowest[name]})
	}
	return rows
}

func refundMessages(runs []apiRun) (rows [][]any) {
	seen := map[pair]bool{}
	for _, r := range runs {
		for _, m := range r.messages {
			if key := (pair{string(r.ThreadID), m.ID}); m.Role == "user" && strings.Contains(strings.ToLower(m.Text()), "refund") && !seen[key] {
				seen[key] = true
				rows = append(rows, []any{r.ThreadID, r.RunID, m.Text()})
			}
		}
	}
	return rows
}
