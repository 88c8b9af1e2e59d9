// Renders the panels about the whole cluster: its state, its events, its charts and its nodes.
import { colourOf, drawHistory, drawRing } from './charts.mjs';
import { startDetails } from './details.mjs';
import { Total, bytes, count, duration, moment, percent, perSecond } from './figures.mjs';
import { COLOURS, ROWS, element, panel, request, show, table } from './panels.mjs';

const STATE_MS = 1000, EVENTS_MS = 3000, HISTORY_MS = 5000;
const SLOTS = 16384, EVENTS_SHOWN_AT_ONCE = 100;
const FINE_SPAN_S = 10, KEPT_S = { 10: 3600, 300: 86400 };
const LATE_SAMPLE_MS = 1500; // The samples of one time arrive from all nodes within this.
const INCIDENT_MS = 3600000; // A healthy state mentions an incident for this long.
const CACHE_WINDOW_MS = 300000; // Refilled keys are sampled, and need a longer time than other figures.
const WORK = {
  loading: 'is loading its keys',
  following: 'is receiving a full sync from the master',
  moving: 'is taking over slots',
  catching_up: 'is catching up',
  repair: 'is repairing slots',
};

const SUMMARY = { slots: 'Slots', disk: 'Disk', source: 'Replication source', backup: 'Backup', regions: 'Other regions' };

const view = document.getElementById('view');
const histories = { 10: [], 300: [] }; // the samples of each span, oldest first
let status = { nodes: [], summary: {} }; // the last DYN.STATUS
let ring, ownId;
let events = [], eventRows = ROWS;

const nodeName = (id) => status.nodes.find((of) => of.id === id)?.address ?? id.slice(0, 12);
const isJoining = (node) => ['joining', 'handover'].includes(node.status);
const definitions = (entries) => entries.map(([title, value]) => element('div', '', element('dt', '', title), element('dd', '', value)));

// Returns the samples of the last `ms`, of one node or of all. A lone node may not know its address.
function recent(ms, node) {
  const samples = histories[FINE_SPAN_S];
  const isOf = (sample) => !node || status.nodes.length === 1 || sample.node === node.address;
  return new Total(samples.filter((of) => of.time > samples.at(-1).time - ms && isOf(of)));
}

// ---- the state

function finding(className, headline, advice = '', command = '') {
  return element('li', className, element('strong', '', headline), ' ', element('span', '', advice),
    command ? element('code', '', command) : '');
}

function showFigures() {
  const now = recent(1), cache = recent(CACHE_WINDOW_MS);
  const sum = (field) => status.nodes.reduce((total, of) => total + (of[field] ?? 0), 0);
  const atDoubleSize = cache.hitRateAtDoubleSize();
  show('figures', ...definitions(Object.entries({
    'Nodes': status.summary.nodes ?? '–',
    'Keys': status.summary.keys ?? '–',
    'Commands/s': count(sum('commands-per-second')),
    'Execution p50, p99': `${duration(now.percentile('execution', 0.5))}, ${duration(now.percentile('execution', 0.99))}`,
    'Errors/s': perSecond(now.rate('errors')),
    'Memory of all nodes': bytes(sum('memory-bytes')) + (sum('maxmemory-bytes') ? ` of ${bytes(sum('maxmemory-bytes'))}` : ''),
    'Hit rate': percent(cache.hitRate()),
    ...atDoubleSize === null ? {} : { 'With twice the memory': `about ${percent(atDoubleSize)}` },
    'Clients': count(sum('clients')),
  })));
}

function workBar(node, work) {
  const amount = work.unit === 'bytes' ? bytes : count;
  const left = work['seconds-left'];
  const bar = element('progress');
  if (work.all) Object.assign(bar, { max: work.all, value: work.done });
  const mover = status.nodes.find((of) => of.status !== 'normal' && (of.id === node || !isJoining(of)));
  const purpose = work.name === 'moving' && mover
    ? isJoining(mover) ? ' to join' : ` from ${mover.address}, which is leaving` : '';
  return element('label', '',
    element('strong', '', `Node ${nodeName(node)} ${WORK[work.name] ?? work.name}${purpose}`,
      left === null ? '.' : `: about ${duration(left)} left.`),
    ` ${amount(work.done)}${work.all ? ` of ${amount(work.all)}` : ''}${work.unit === 'bytes' ? '' : ` ${work.unit}`}`, bar);
}

const workBars = (nodes) => nodes.flatMap(({ node, work }) => work.map((of) => workBar(node, of)));

// The node responds to api/watch after it has observed the cluster for two seconds.
async function loadState() {
  const path = status.nodes.length ? 'api/watch' : 'api/status';
  const loaded = await request(path);
  showState(loaded);
  // The findings name the same tasks, so a failure only leaves out the bars.
  show('work', ...workBars(await request('api/progress').catch(() => [])));
}

// A cluster that has recovered is healthy, so its state points to the last incident.
function lastIncident() {
  const last = events.find((event) => event.severity !== 'notice' && Date.now() - event['time-ms'] < INCIDENT_MS);
  return last && `The last incident was at ${moment(last['time-ms'])}: see event ${last.number}.`;
}

function showState(loaded) {
  status = loaded;
  show('findings', ...status.healthy ? [finding('good', 'The cluster is healthy.', lastIncident())] : [],
    ...status.problems.map((of) => finding(COLOURS[of.severity], of.problem, of.advice, of.command)));
  show('summary', ...definitions(Object.entries(SUMMARY).filter(([field]) => field in status.summary)
    .map(([field, title]) => [title, status.summary[field]])));
  showFigures();
  showNodes();
  showDatabases();
}

function showDatabases() {
  const rows = status.databases.map((of) => [
    String(of.db),
    bytes(of['memory-bytes']),
    of['maxmemory-bytes'] ? bytes(of['maxmemory-bytes']) : 'shared',
    of.policy,
    count(of.hits),
    count(of.misses),
    percent(of.hits + of.misses ? of.hits * 100 / (of.hits + of.misses) : null),
    count(of['evicted-keys']),
  ]);
  show('databases', table(['Database', 'Memory', 'Limit', 'Policy', 'Hits', 'Misses', 'Hit rate', 'Evictions'], rows, 'No database is in use.'));
}

// ---- the nodes

function roleOf(node) {
  const slots = node['coordinated-slots'];
  if (node.status !== 'normal') return element('span', 'warning', node.status);
  if (slots === null) return '–';
  if (slots === 0) return 'replica';
  return slots === SLOTS ? 'coordinator' : `coordinates ${percent(slots * 100 / SLOTS)}`;
}

function nodeRow(node) {
  const swatch = element('span', 'swatch');
  swatch.style.background = colourOf(node.address);
  const known = (field, format) => node[field] === null ? '–' : format(node[field]);
  const now = recent(1, node);
  const held = ring?.ranges.reduce((sum, [first, last, ids]) => sum + (ids.includes(node.id) ? last - first + 1 : 0), 0);
  const isSilent = node.liveness === 'alive' && !node.version;
  return [
    element('td', '', swatch, node.address, element('span', 'faint', node.id === ownId ? ' this node' : '')),
    element('strong', isSilent ? 'warning' : { alive: 'good', returning: 'warning' }[node.liveness] ?? 'bad', isSilent ? 'no status' : node.liveness),
    roleOf(node),
    node.version || '–',
    known('uptime-seconds', duration),
    known('commands-per-second', count),
    duration(now.percentile('execution', 0.5)),
    duration(now.percentile('execution', 0.99)),
    now.samples.length ? perSecond(now.rate('errors')) : '–',
    known('memory-bytes', bytes) + (node['maxmemory-bytes'] ? ` of ${bytes(node['maxmemory-bytes'])}` : ''),
    duration(node['lag-ms'] / 1000),
    known('disk-free-bytes', bytes),
    ring ? percent(held * 100 / SLOTS) : '–',
    node.zone || '–',
  ];
}

// Nodes that need attention come first, so that they are found among thirty.
function showNodes() {
  const isWell = (node) => Number(node.liveness === 'alive' && node.status === 'normal');
  const titles = ['Node', 'Health', 'Role', 'Version', 'Up', 'Commands/s', 'p50', 'p99', 'Errors/s', 'Memory', 'Lag', 'Free disk', 'Holds', 'Zone'];
  show('nodes', table(titles, [...status.nodes].sort((a, b) => isWell(a) - isWell(b)).map(nodeRow), 'The nodes appear with the state.'));
  if (ring) drawRing(ring, status.nodes);
}

async function loadRing() {
  ring = await request('api/ring');
  show('ring-caption', `Colours show which nodes hold each range of keys. Reads need ${ring.r} of ${ring.n} replicas, writes ${ring.w}.`);
  showNodes();
}

// ---- events and charts

function showCharts() {
  const spanS = Number(view.elements.span.value), node = view.elements.node.value;
  drawHistory(histories[spanS].filter((of) => !node || of.node === node), spanS * 1000, events.slice(0, eventRows));
}

function eventRow(event) {
  const ago = Math.max(Math.round((Date.now() - event['time-ms']) / 1000), 0);
  // A text that begins with "This node" is about the node of its event, and not the one of the page.
  const text = event.text.replace(/^This node/, `Node ${event.node}`);
  return [
    element('strong', COLOURS[event.severity], event.number),
    element('td', '', moment(event['time-ms']), element('span', 'faint', ` ${ago < 60 ? '< 1 min' : duration(ago - ago % 60).replace('60 s', '1 min')} ago`)),
    element('span', COLOURS[event.severity], event.kind),
    element('td', 'text', text.includes(`ode ${event.node}`) ? text : `On node ${event.node}: ${text}`),
  ];
}

async function loadEvents() {
  const loaded = await request(`api/events?count=${eventRows + 1}`);
  events = loaded.map((event, i) => ({ ...event, number: i + 1 }));
  show('events', table(['No.', 'When, newest first', 'Kind', 'Event'], events.slice(0, eventRows).map(eventRow), 'No event is known.'));
  document.querySelector('#events + button').hidden = events.length <= eventRows;
  showCharts();
}

// The last samples are loaded again, because a slow node may have added some.
async function loadSamples(spanS) {
  const since = Math.max((histories[spanS].at(-1)?.time ?? 0) - 3 * spanS * 1000, 0);
  addSamples(spanS, since, await request(`api/history?span=${spanS}&since=${since / 1000}`));
}

function addSamples(spanS, since, loaded) {
  const known = histories[spanS];
  const newest = loaded.at(-1)?.time ?? 0;
  // The total of a time would be too low while some of its samples are under way.
  const isEarly = (of) => of.time === newest && Math.abs(Date.now() - newest) < LATE_SAMPLE_MS;
  histories[spanS] = [...known.filter((of) => of.time < since && of.time >= newest - KEPT_S[spanS] * 1000), ...loaded.filter((of) => !isEarly(of))];
}

async function loadHistory() {
  await Promise.all([...new Set([FINE_SPAN_S, Number(view.elements.span.value)])].map(loadSamples));
  const choice = view.elements.node;
  for (const node of [...new Set(histories[FINE_SPAN_S].map((of) => of.node))].sort()) {
    if (![...choice.options].some((option) => option.value === node)) choice.add(new Option(node, node));
  }
  showCharts();
}

function showOwnNode(metrics) {
  const { labels } = metrics.all('redis_instance_info')[0];
  ownId = labels.node_id;
  show('node', `Served by ${nodeName(ownId)} · version ${labels.quorate_version} · ${moment(metrics.time)} ${Intl.DateTimeFormat().resolvedOptions().timeZone}`);
}

const refreshEvents = panel('events', 'The events', loadEvents, EVENTS_MS);
const refreshCharts = panel('charts', 'The charts', loadHistory, HISTORY_MS);
document.querySelector('#events + button').addEventListener('click', () => {
  eventRows += EVENTS_SHOWN_AT_ONCE;
  refreshEvents();
});
view.addEventListener('change', refreshCharts);
panel('state', 'The state and the table of nodes', loadState, STATE_MS)();
panel('ring', 'The ring', loadRing, HISTORY_MS)();
refreshEvents();
refreshCharts();
startDetails(nodeName, showOwnNode);
