// Asks the server on this machine for runs. The static pages have another file of this name, which
// runs the same code as WebAssembly.

import { request } from "./dom.js";

// Whether a server can check slices again.
export const live = true;

// The run at this address as text, or an error with a sentence for the person.
export async function answer(query) {
  return ask(`run?${query}`);
}

// Checks a slice again, and returns the result.
export async function check(slice) {
  return JSON.parse(await ask(`check/${slice}`));
}

async function ask(path) {
  const reply = await request(path);
  const text = await reply.text();
  if (!reply.ok) throw new Error(text);
  return text;
}
