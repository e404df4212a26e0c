// Reads and writes the links of both pages. A link has a path, names its model, and ends with the
// fingerprint of its last state: `#/steps/0/3/1?slice=election-two&mutant=HalfIsAQuorum&state=…`.

/**
 * What an Explorer serves.
 * @typedef {{kind: string, slice: string, mutant: {name: string} | null, source?: string}} Served
 */
/**
 * The parts of a link. `path` is null if the link has none.
 * @typedef {{path: number[] | null, asked: URLSearchParams}} Link
 */

// The number of digits in a fingerprint.
const FINGERPRINT = 16;

export const STOPPED = "The Explorer does not answer. Start quorate-model explore again, and this page continues.";

/**
 * @param {string} hash
 * @returns {Link}
 */
export function parse(hash) {
  // In a text, punctuation may follow a link.
  const [route, query = ""] = hash.replace(/(state=[0-9a-f]{16})(\W|%3E|%22)+$/, "$1").split("?");
  const [, view, ...steps] = route.split("/").filter(Boolean);
  const isPath = view === "steps" && steps.every((step) => /^\d+$/.test(step));
  return { path: isPath ? steps.map(Number) : null, asked: new URLSearchParams(query) };
}

/**
 * The parts of a link that name a model.
 * @param {Served} served
 */
function identity({ kind, slice, mutant, source }) {
  const parts = new URLSearchParams({ slice });
  if (kind !== "slice") parts.set("kind", kind);
  if (mutant) parts.set("mutant", mutant.name);
  // The source of a recorded run is a whole file, or else one line that begins with the run's name.
  if (source?.startsWith(`${slice} `) && !source.includes("\n")) parts.set("from", source);
  return parts;
}

/**
 * The hash of a link.
 * @param {Served} served
 * @param {number[]} path
 * @param {string} state The fingerprint at the end of the path.
 * @param {Record<string, string>} more The page and its selected step.
 */
export function written(served, path, state, more = {}) {
  return `#/steps/${path.join("/")}?${new URLSearchParams([...identity(served), ...Object.entries({ ...more, state })])}`;
}

/**
 * Whether the link has lost its end.
 * @param {Link} link
 */
export const isCut = ({ asked }) => (asked.get("state") ?? "").length < FINGERPRINT;

/**
 * Whether the link was made for this model.
 * @param {Link} link
 * @param {Served} served
 */
export function fits({ asked }, served) {
  const own = identity(served);
  const keys = ["slice", "kind", "mutant", ...(asked.has("from") ? ["from"] : [])];
  return keys.every((key) => asked.get(key) === own.get(key));
}

/** @param {URLSearchParams} parts */
function inWords(parts) {
  const [kind, slice, mutant] = ["kind", "slice", "mutant"].map((key) => parts.get(key));
  const model = kind === "trace" ? `trace ${slice}` : `${kind === "actors" ? "the actors of " : ""}slice ${slice}`;
  return model + (mutant ? ` with mutant ${mutant}` : kind === "trace" ? "" : " under the sound rules");
}

/**
 * The name of a model in a sentence.
 * @param {Served} served
 */
export const named = (served) => inWords(identity(served));

/**
 * A text, followed by the command that opens the link.
 * @param {string} text
 * @param {Link} link
 * @returns {(string | Node)[]}
 */
export function withAdvice(text, { path, asked }) {
  const code = document.createElement("code");
  if (asked.get("kind") === "trace" && !asked.has("from")) {
    code.textContent = "quorate-model explore --trace FILE";
    return [`${text} To open the link, repeat the command that printed it, such as: `, code];
  }

  // URLSearchParams escapes each quote, so a shell takes all of this as one word.
  code.textContent = `quorate-model explore --link '#/steps/${path?.join("/")}?${asked}'`;
  return [`${text} To open the link, stop this Explorer, and run: `, code];
}

/**
 * Why an Explorer of this model cannot follow the link at all, or null.
 * @param {Link} link
 * @param {Served} served
 */
export function objection(link, served) {
  if (!link.path) return ["This link is not valid, or is incomplete. You see the start."];
  if (isCut(link)) return ["This link is incomplete: copy all of it again. You see the start."];
  if (fits(link, served)) return null;

  const [there, here] = [inWords(link.asked), named(served)];
  const other = there === here ? `another run of ${there}` : `${there}, but this Explorer was started for ${here}`;
  return withAdvice(`This link was made for ${other}. You see this Explorer's start.`, link);
}

/**
 * What is wrong with a link whose path was followed for so many steps, to this fingerprint, or null.
 * @param {Link} link
 * @param {number} steps
 * @param {string} state
 */
export function outdated(link, steps, state) {
  const origin = "It was made for another version of the specification, or for another first state.";
  if (steps + 1 < (link.path?.length ?? 0)) {
    return withAdvice(`Step ${steps + 1} of this link does not exist here. ${origin} You see the state after step ${steps}.`, link);
  }
  return link.asked.get("state") === state ? null : withAdvice(`The steps of this link lead to another state here. ${origin}`, link);
}

/** A text that differs after each start of the program. Null if the program does not answer. */
export const instance = () => fetch("/quorate/.instance").then((answer) => answer.text()).catch(() => null);

/** Waits until the program answers again. */
export async function answersAgain() {
  do await new Promise((resolve) => setTimeout(resolve, 1000));
  while ((await instance()) === null);
}
