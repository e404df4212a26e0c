// Asks the program, and tells the user of waits and failures.

import { make } from "./elements.js";

/** After so many milliseconds without an answer, the page says that it waits. */
const SIGN_OF_WAITING = 300;
/** The program answers `/.page` at once. After so many milliseconds, it is probably suspended. */
const SILENCE = 3000;

export const message = make("div", { id: "message", role: "alert", hidden: true });
document.body.prepend(message);

/**
 * @param {"waits" | "warns" | "fails"} kind
 * @param {(Node | string)[]} parts
 */
export const say = (kind, ...parts) => {
  message.replaceChildren(...parts.flatMap((it) => [it, " "]));
  message.className = kind;
  message.hidden = false;
};

/** @param {string} text */
export const reloadButton = (text) => make("button", { onclick: () => location.reload() }, text);

/** The program has stopped or has failed. Any other error is a fault of this script. */
export class ProgramFailure extends Error {}

/** @param {unknown} error */
export const complain = (error) => {
  if (error instanceof ProgramFailure) {
    say("fails", error.message, reloadButton("Reload this page"));
  } else {
    console.error(error);
    say("fails", `This page's script has failed: ${error}. Please report this, with the page's address.`);
  }
};

/** @type {string | undefined} */
let instance;

/**
 * Asks the program. If it was started again, the page loads itself again, at the same address.
 * @param {string} path
 * @param {AbortSignal} [signal]
 * @returns {Promise<any>}
 */
export const ask = async (path, signal) => {
  const stopped = () => {
    throw new ProgramFailure("The program does not answer. Start it again.");
  };
  const reply = await fetch(path, { signal }).catch(stopped);
  const text = await reply.text().catch(stopped);
  if (!reply.ok) throw new ProgramFailure(text);

  const answer = JSON.parse(text);
  instance ??= answer.instance;
  if (answer.instance === undefined || answer.instance === instance) return answer;

  location.reload();
  return new Promise(() => {});
};

/** @param {number} milliseconds */
export const pause = (milliseconds) => new Promise((resolve) => setTimeout(resolve, milliseconds));

/**
 * Says what the page waits for, until it no longer waits.
 * @param {() => boolean} waits
 */
export const showWaiting = async (waits) => {
  const goal = /^#\/run\/(.*)|&goal=([^&]*)&check=/.exec(location.hash);
  const usual = goal ? `Searching for a run to ${goal[1] ?? goal[2]}…` : "Loading…";
  let text = usual;

  await pause(SIGN_OF_WAITING);
  while (waits()) {
    say("waits", text);
    const answers = await fetch("/.page", { signal: AbortSignal.timeout(SILENCE) }).then(() => true, () => false);
    text = answers ? usual : "The program does not answer. It may be suspended, so the page goes on waiting.";
    if (answers) await pause(SIGN_OF_WAITING * 3);
  }
};
