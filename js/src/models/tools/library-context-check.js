// A library gives its context to a tool as the second argument. A durable tool has its step there, and the context comes
// third. A function that was written for the library would read `undefined`, such as for Mastra's `requestContext`, and
// could then act for the wrong tenant. So such a read fails the run.
import { RunlogError } from "../../errors.js";
import { isObject } from "../../json.js";
import { scopeAt } from "../../runtime/async-context.js";
import { markSymbol } from "../../steps/scope.js";
import { failRun } from "../failure-reporting.js";

/**
 * The fields in which libraries pass the data of an app. Other fields stay `undefined`, because a correct tool can give
 * its step to code that looks for options, as in `fetch(url, step)`.
 */
const fieldsWithData = ["requestContext", "configurable", "state", "store", "messages"];

/**
 * Makes a step reject the fields with data that the library's context has, and returns the step.
 * @param {any} step
 * @param {unknown} context what the library has passed after the arguments
 * @param {string} toolName
 */
export function rejectingFieldsOf(step, context, toolName) {
  if (!isObject(context)) return step;
  // A wrapper for OpenAI Agents can pass only the details of the call, which lack the `context` of its RunContext.
  for (const field of ["context", ...fieldsWithData.filter((name) => name in context)]) {
    const get = () => {
      const text = `The tool ${toolName} reads ${field} from its second argument, which is its step. The library's context comes after that. Write (args, step, context).`;
      const scope = scopeAt(step[markSymbol]);
      throw scope ? failRun(scope, "wrong_argument", text) : new RunlogError("wrong_argument", text);
    };
    // It is not enumerable, so that a program can still copy or print its step.
    if (!(field in step)) Object.defineProperty(step, field, { get });
  }
  return step;
}
