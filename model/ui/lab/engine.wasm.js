// Runs the scenes in this page: the program `quorate-lab`, compiled to WebAssembly. The program gets
// the address as its argument, and writes the run to its standard output.

import { request } from "./dom.js";

// Checking a slice again needs a server.
export const live = false;

let program = null;

async function compile() {
  const reply = await request("quorate-lab.wasm");
  if (!reply.ok) throw new Error("The file quorate-lab.wasm is missing. Copy the whole site to its host again.");
  return WebAssembly.compile(await reply.arrayBuffer());
}

// The run at this address as text, or an error with a sentence for the person.
export async function answer(query) {
  const [output, errors] = [[], []];
  const code = await run(["quorate-lab", query], { 1: output, 2: errors });
  if (code !== 0) throw new Error(await text(errors));
  return text(output);
}

export async function check() {
  throw new Error("Start quorate-model lab to check a slice again.");
}

const text = (parts) => new Blob(parts).text();

// Runs the program once. It uses these functions of WASI, the system interface of WebAssembly.
async function run(words, files) {
  const bytes = words.map((word) => new TextEncoder().encode(`${word}\0`));
  let memory;
  const set = (at, value) => new DataView(memory.buffer).setUint32(at, value, true);
  const system = {
    args_sizes_get(count, size) {
      set(count, bytes.length);
      set(size, bytes.reduce((sum, word) => sum + word.length, 0));
      return 0;
    },
    args_get(places, at) {
      for (const word of bytes) {
        set(places, at);
        new Uint8Array(memory.buffer).set(word, at);
        places += 4;
        at += word.length;
      }
      return 0;
    },
    environ_sizes_get(count, size) {
      set(count, 0);
      set(size, 0);
      return 0;
    },
    environ_get: () => 0,
    fd_write(file, parts, count, written) {
      const view = new DataView(memory.buffer);
      let sum = 0;
      for (let i = 0; i < count; i += 1) {
        const [at, size] = [view.getUint32(parts + 8 * i, true), view.getUint32(parts + 8 * i + 4, true)];
        files[file].push(memory.buffer.slice(at, at + size));
        sum += size;
      }
      set(written, sum);
      return 0;
    },
    proc_exit(code) {
      throw new Exit(code);
    },
  };
  program ??= await compile();
  const instance = await WebAssembly.instantiate(program, { wasi_snapshot_preview1: system });
  memory = instance.exports.memory;
  try {
    instance.exports._start();
    return 0;
  } catch (why) {
    if (why instanceof Exit) return why.code;
    throw why;
  }
}

class Exit {
  constructor(code) {
    this.code = code;
  }
}
