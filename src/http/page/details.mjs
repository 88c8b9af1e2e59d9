// The panels below the charts: the memory by prefix, and the details of the node that serves the page.
import { Metrics, bytes, count, duration, moment, percent } from './figures.mjs';
import { ROWS, element, name, panel, request, shortened, show, table } from './panels.mjs';

const THREADS_MS = 5000, DETAILS_MS = 10000;
const SATURATED = 0.9;
const SEARCHED_KEYS_MAX = 1e6; // Beyond this, DYN.LARGEST takes too long to run unasked.

let base = ''; // the prefix whose parts are shown
let reading; // the last response from /metrics

function prefixLink(text, prefix) {
  const button = element('button', '', shortened(text));
  button.dataset.prefix = prefix;
  return button;
}

function prefixRow(label, share, all) {
  const bar = [share['bytes-without-expiry'], share.bytes - share['bytes-without-expiry']].map((part) => {
    const piece = element('span');
    piece.style.width = `${part * 100 / all}%`;
    return piece;
  });
  return [element('td', 'name', label), element('td', 'bar', ...bar), percent(share.bytes * 100 / all), bytes(share.bytes),
    count(share.keys), percent(share['keys-without-expiry'] * 100 / share.keys)];
}

function prefixesTable(sample) {
  const listed = sample.prefixes.slice(0, ROWS);
  const rows = listed.map((of) => {
    const text = `${of.prefix === base ? `${base} (no further prefix)`.trim() : of.prefix}${of.db ? ` in database ${of.db}` : ''}`;
    return prefixRow(of.prefix === base ? shortened(text) : prefixLink(text, of.prefix), of, sample.bytes);
  });
  const rest = Object.fromEntries(['keys', 'bytes', 'keys-without-expiry', 'bytes-without-expiry']
    .map((field) => [field, listed.reduce((left, of) => left - of[field], sample[field])]));
  if (rest.keys > 0) rows.push(prefixRow('all others', rest, sample.bytes));
  const onDisk = sample['keys-on-disk'] ? ` Another ${count(sample['keys-on-disk'])} keys are only on disk.` : '';
  return [
    base ? element('p', '', 'Within ', element('code', '', shortened(base)), ' ', prefixLink('Show all keys', '')) : '',
    table(['Prefix', '', 'Share', 'Memory', 'Keys', 'No expiry'], rows, 'No such key is in memory.'),
    element('p', 'faint', `From ${count(sample['sampled-keys'])} sampled keys, each counted once. The pale part of a bar expires.${onDisk}`),
  ];
}

function threadsTable(before, now) {
  const rows = now.all('quorate_thread_clients').map(({ labels, value }) => {
    const busy = now.sum('quorate_thread_busy_seconds_total', labels) - before.sum('quorate_thread_busy_seconds_total', labels);
    const share = Math.min(Math.max(busy, 0) * 1000 / Math.max(now.time - before.time, 1), 1);
    return [labels.thread, element('span', share < SATURATED ? '' : 'warning', percent(share * 100)), count(value)];
  });
  return table(['Thread', 'Busy', 'Clients'], rows, '');
}

function slowestTable(log) {
  const rows = log.sort((a, b) => b[2] - a[2]).slice(0, ROWS)
    .map(([, seconds, us, args]) => [duration(us / 1e6), name(args.join(' ')), moment(seconds * 1000)]);
  return table(['Duration', 'Command', 'When'], rows, 'No command took longer than slowlog-log-slower-than.');
}

function largestTable(keys) {
  return table(['Size', 'Key', 'Type', 'Database'], keys.map((of) => [bytes(of.bytes), name(of.key), of.type, of.db]),
    'There are no keys in memory.');
}

function hotKeysTables(reply) {
  if (!reply) {
    return element('p', 'faint', 'Keys are not being tracked. To track them for a minute, run ',
      element('code', '', 'HOTKEYS START METRICS 2 CPU NET DURATION 60'));
  }
  const [report] = reply;
  const ranking = (title, pairs, amount) => pairs ? table([title, 'Key'],
    pairs.flatMap((key, i) => i % 2 ? [] : [[amount(pairs[i + 1] * report['sample-ratio']), name(key)]]), 'No key has been used.') : '';
  return [
    element('p', 'faint', `${report['tracking-active'] ? 'Tracking' : 'Tracked'} for ${duration(report['collection-duration-ms'] / 1000)}, ` +
      `from ${moment(report['collection-start-time-unix-ms'])}.`),
    ranking('CPU time', report['by-cpu-time-us'], (us) => duration(us / 1e6)),
    ranking('Network', report['by-net-bytes'], bytes),
  ];
}

function clientsTable(list) {
  const clients = list.split('\n').filter(Boolean)
    .map((line) => Object.fromEntries([...line.matchAll(/([^ =]+)=(\S*)/g)].map(([, field, value]) => [field, value])))
    .sort((a, b) => b['tot-mem'] - a['tot-mem']);
  const rows = clients.slice(0, ROWS)
    .map((of) => [of.addr, name(of.name || '–'), of.cmd, duration(Number(of.idle)), bytes(Number(of['tot-mem']))]);
  const more = clients.length > ROWS ? `And ${count(clients.length - ROWS)} more, with less memory each.` : '';
  return [table(['Address', 'Name', 'Last command', 'Idle', 'Memory'], rows, 'No client is connected.'), element('p', 'faint', more)];
}

function whyTable(replicas, nodeName) {
  return table(['Node', 'Role', 'State', 'Changed by', 'When'], replicas.map((of) => [
    nodeName(of.node), of.role, of.values > 1 ? `${of.values} siblings` : of.state,
    of['changed-by'] ? nodeName(of['changed-by']) : '–', of['changed-ms'] ? moment(of['changed-ms']) : '–',
  ]));
}

// `nodeName` returns the address of the node with an id, and `onReading` gets each reading of /metrics.
export function startDetails(nodeName, onReading) {
  const filled = (id, subject, path, make, everyMs) =>
    panel(id, subject, async () => show(id, ...[make(await request(path()))].flat()), everyMs);
  const ask = document.getElementById('ask');
  const prefixes = filled('prefixes', 'The prefixes', () => `api/prefixes?${new URLSearchParams({ prefix: base })}`, prefixesTable);
  const largest = filled('largest', 'The largest keys', () => 'api/largest', largestTable);
  const clients = filled('clients', 'The clients', () => 'api/clients', clientsTable);
  const why = filled('why', 'The replicas', () => `api/why?${new URLSearchParams(new FormData(ask))}`, (of) => whyTable(of, nodeName));
  // These requests get more expensive as the node grows, so they run once and then only on a click.
  for (const [id, load] of Object.entries({ prefixes, largest, clients })) {
    document.querySelector(`#${id} + button`).addEventListener('click', load);
  }
  document.getElementById('prefixes').addEventListener('click', ({ target }) => {
    if (!('prefix' in target.dataset)) return;
    base = target.dataset.prefix;
    prefixes();
  });
  ask.addEventListener('submit', (event) => {
    event.preventDefault();
    why();
  });
  prefixes();
  clients();
  filled('slowest', 'The slow log', () => 'api/slowlog', slowestTable, DETAILS_MS)();
  filled('hotkeys', 'The hot keys', () => 'api/hotkeys', hotKeysTables, DETAILS_MS)();
  filled('threads', 'The threads', () => 'metrics', (text) => {
    const before = reading;
    reading = new Metrics(text);
    onReading(reading);
    if (!before && reading.sum('redis_db_keys') <= SEARCHED_KEYS_MAX) largest();
    return threadsTable(before ?? reading, reading);
  }, THREADS_MS)();
}
