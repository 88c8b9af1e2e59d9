// Builds the elements of the page, and loads its panels. Strings always become text nodes, never
// markup, because clients choose the names of keys, users and connections.
import { moment } from './figures.mjs';

const TIMEOUT_MS = 8000, RETRY_MS = 2000, RETRY_REFUSED_MS = 60000;
const NAME_LENGTH = 200;

export const ROWS = 10;
export const COLOURS = { critical: 'bad', warning: 'warning', notice: 'notice' };

export function element(tag, className, ...children) {
  const made = document.createElement(tag);
  if (className) made.className = className;
  made.append(...children);
  return made;
}

// Keeps the children that have not changed, so that selected text can be copied.
export function show(id, ...children) {
  const parent = document.getElementById(id);
  children.forEach((child, i) => {
    const made = typeof child === 'string' ? new Text(child) : child;
    const shown = parent.childNodes[i];
    if (!shown) parent.append(made);
    else if (!shown.isEqualNode(made)) shown.replaceWith(made);
  });
  while (parent.childNodes.length > children.length) parent.lastChild.remove();
}

export const shortened = (text) => text.length > NAME_LENGTH ? `${text.slice(0, NAME_LENGTH)}…` : text;
export const name = (text) => element('td', 'name', shortened(text));

export function table(titles, rows, none) {
  if (rows.length === 0) return element('p', 'faint', none);
  const cell = (of) => of instanceof HTMLTableCellElement ? of : element('td', '', of);
  return element('table', '',
    element('thead', '', element('tr', '', ...titles.map((title) => element('th', '', title)))),
    element('tbody', '', ...rows.map((row) => element('tr', '', ...row.map(cell)))));
}

class Failure extends Error {
  constructor(reason, isRefusal = false) {
    super(reason);
    this.isRefusal = isRefusal;
  }
}

export async function request(path) {
  let response, body;
  try {
    // fetch() rejects a URL that contains credentials, so they are left out. The browser still sends them.
    response = await fetch(new URL(path, location.origin + location.pathname), { signal: AbortSignal.timeout(TIMEOUT_MS) });
    body = await response.text();
  } catch (error) {
    throw new Failure(error instanceof TypeError
      ? 'This node cannot be reached. The page of any other node shows the same cluster.'
      : `This node, or one that it has asked, has not responded within ${TIMEOUT_MS / 1000} s.`);
  }
  if (!response.ok) throw new Failure(body.trim().replace(/\.?$/, '.'), response.status < 500);
  return path.startsWith('api/') ? JSON.parse(body) : body;
}

// Returns a function that runs `load`. It runs again after a failure, and every `everyMs` if that is
// given. Meanwhile the panel keeps what it shows, and says that `subject` is missing or out of date.
export function panel(id, subject, load, everyMs) {
  const note = element('p', 'lacking warning');
  note.setAttribute('role', 'status');
  document.getElementById(`${id}-title`).after(note);
  let timer, loadedAt, runs = 0;
  const repeat = (number, delayMs) => {
    if (number === runs && delayMs !== undefined) timer = setTimeout(run, delayMs);
  };
  async function run() {
    clearTimeout(timer);
    const number = ++runs;
    // A hidden tab costs the node nothing.
    if (document.hidden) await new Promise((seen) => document.addEventListener('visibilitychange', seen, { once: true }));
    let delayMs = everyMs;
    try {
      await load();
      loadedAt = Date.now();
      note.textContent = '';
    } catch (error) {
      if (!(error instanceof Failure)) throw error;
      const state = loadedAt ? `${subject} could not be updated since ${moment(loadedAt)}` : `${subject} could not be loaded`;
      note.textContent = `${state}. ${error.message} The page keeps trying.`;
      delayMs = error.isRefusal ? RETRY_REFUSED_MS : RETRY_MS;
    }
    repeat(number, delayMs);
  }
  return run;
}
