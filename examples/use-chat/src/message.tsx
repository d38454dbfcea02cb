import {
  type ChatAddToolApproveResponseFunction as Approve,
  type DynamicToolUIPart,
  type ToolUIPart,
  type UIMessage,
  getToolName,
  isToolUIPart,
} from "ai";

/** Shows a user message or a reply. A user message that waits in the queue has `remove`. */
export function Message({ message, approve, remove }: { message: UIMessage; approve: Approve; remove?: () => void }) {
  return (
    <article className={message.role}>
      {message.parts.map((part, i) => {
        if (part.type === "text") return <p key={i}>{part.text}</p>;
        if (part.type === "reasoning" && part.text)
          return (
            <details key={i}>
              <summary>Reasoning</summary>
              {part.text}
            </details>
          );
        return isToolUIPart(part) && <ToolCall key={i} call={part} approve={approve} />;
      })}
      {remove && (
        <footer>
          Queued{" "}
          <button className="quiet" onClick={remove}>
            Remove
          </button>
        </footer>
      )}
    </article>
  );
}

const states: Record<ToolUIPart["state"], string> = {
  "input-streaming": "running",
  "input-available": "running",
  "approval-requested": "needs your approval",
  "approval-responded": "answered",
  "output-available": "done",
  "output-error": "failed",
  "output-denied": "refused",
};

function ToolCall({ call, approve }: { call: ToolUIPart | DynamicToolUIPart; approve: Approve }) {
  return (
    <section className="tool" data-state={call.state}>
      <h3>
        {getToolName(call)} <code>{JSON.stringify(call.input)}</code> <span>{states[call.state]}</span>
      </h3>
      {call.state === "output-available" && (
        <pre>
          {[call.output]
            .flat()
            .map((row) => JSON.stringify(row))
            .join("\n")}
        </pre>
      )}
      {call.state === "output-error" && <pre>{call.errorText}</pre>}
      {call.state === "approval-requested" && (
        <div>
          {call.approval.requestReason && <p>{call.approval.requestReason}</p>}
          <button className="primary" onClick={() => approve({ id: call.approval.id, approved: true })}>
            Approve
          </button>
          <button onClick={() => approve({ id: call.approval.id, approved: false })}>Refuse</button>
        </div>
      )}
    </section>
  );
}
