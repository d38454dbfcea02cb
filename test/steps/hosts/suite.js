// How the JavaScript host talks to the test. ../processes.js describes the messages.

/** @type {Map<number, (word: string) => void>} */
const questions = new Map();

/**
 * @param {number} job
 * @param {string} kind
 * @param {object} details
 */
export const tell = (job, kind, details) => console.log(JSON.stringify({ job, kind, ...details }));

/**
 * Sends a message, and returns the response of the test.
 * @param {number} job
 * @param {string} kind
 * @param {{ label: string, key?: string, attempt?: number }} details
 * @param {AbortSignal} [signal]
 * @returns {Promise<string>}
 */
export const ask = (job, kind, details, signal) =>
  new Promise((resolve, reject) => {
    const id = questions.size + 1;
    const stop = () => (tell(job, "stopped", { id, ...details }), reject(signal?.reason));
    questions.set(id, (word) => (signal?.removeEventListener("abort", stop), resolve(word)));
    if (signal?.aborted) return stop();
    signal?.addEventListener("abort", stop);
    tell(job, kind, { id, ...details });
  });

/** @param {{ id: number, word: string }} message */
export const answer = ({ id, word }) => questions.get(id)?.(word);
