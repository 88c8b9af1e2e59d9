// Derives the problems that the page lists at its top. Each is [severity, headline, explanation],
// and the most severe come first.
import { addressOf, bytes, count, duration } from './figures.mjs';

const SLOW_S = 0.02;

const UNHEALTHY = {
  dead: ['bad', 'is down', 'No other node can reach it. The others coordinate its slots and keep the writes that it misses.'],
  suspected: ['bad', 'is not responding', 'Other nodes coordinate its slots. It will be declared dead unless it responds soon.'],
  impaired: ['bad', 'cannot store data', 'Its disk is full or failing, or it is shutting down. Other nodes coordinate its slots.'],
  returning: ['warning', 'is catching up', 'It has restarted, and will coordinate its slots once it has the writes that it missed.'],
};

const NOT_READY = {
  loading: 'It is loading its keys; clients get LOADING errors.',
  load_interrupted: 'A load was interrupted, so keys are missing; clients get LOADING errors. Repeat it with DYN.LOAD.',
  conflict: 'A seed holds the data of another cluster of the same name. The log says what to do.',
  joining: 'It is joining its cluster.',
  leaving: 'It is leaving its cluster.',
  returning: 'It is catching up with the other nodes.',
  cut_off: 'It reaches too few other nodes; clients get NOQUORUM errors.',
};

function* memberFindings(members, now) {
  // A user who may not see the members still sees the metrics.
  for (const { labels, value } of members.length ? [] : now.all('quorate_peer_healthy')) {
    if (value === 0) yield ['bad', `Node ${labels.address} is unhealthy.`, 'Other nodes coordinate its slots.'];
  }
  for (const member of members) {
    const [severity, what, why] = UNHEALTHY[member.liveness] ?? [];
    if (severity) yield [severity, `Node ${addressOf(member)} ${what}.`, why];
  }
}

function* nodeFindings(interval) {
  const { now } = interval;
  const why = NOT_READY[now.all('redis_instance_info')[0].labels.readiness];
  if (why) yield ['warning', 'This node is not ready.', why];
  const slots = now.sum('quorate_slots_without_quorum');
  if (slots > 0) yield ['bad', `${count(slots)} of 16,384 slots cannot be written.`, 'Too few of their replicas are healthy.'];
  if (now.sum('redis_aof_last_write_status') === 0) {
    yield ['bad', 'This node refuses writes.', 'Its disk is full or failing; the log says which.'];
  }
  if (now.sum('redis_aof_last_bgrewrite_status') === 0) yield ['bad', 'Checkpoints are failing.', 'The journal grows until one succeeds.'];
  if (now.all('redis_master_link_up').some((of) => of.value === 0)) {
    yield ['warning', 'The replication link to the master is down.', 'The log says why.'];
  }
  const [commands, keys] = [now.sum('quorate_left_out_commands'), now.sum('quorate_left_out_keys')];
  if (commands + keys > 0) {
    yield ['bad', `Data of another server was left out (commands: ${count(commands)}, keys: ${count(keys)}).`,
      'The log of the node that replicated or loaded it says which. DYN.LEFTOUT RESET accepts the loss.'];
  }
  if (now.sum('quorate_master_is_cluster_shard') > 0) {
    yield ['warning', 'The master is a node of a Redis Cluster.', 'Only the keys of its own slots are replicated.'];
  }
  if (interval.increase('redis_rejected_connections_total') > 0) {
    yield ['warning', 'Connections are refused.', 'The limit maxclients is reached, or protected mode rejects them.'];
  }
}

// Uses the largest lag of several readings, because one may come just after an acknowledgement.
function laggingPeers(readings) {
  const now = readings.at(-1);
  return now.all('quorate_peer_healthy').filter((of) => of.value === 1).flatMap(({ labels }) => {
    const lag = Math.max(...readings.map((of) => of.sum('quorate_peer_lag_seconds', labels)));
    return lag > SLOW_S ? [`${labels.address} (up to ${duration(lag)} behind)`] : [];
  });
}

function* latencyFindings(interval, lagging) {
  const { now } = interval;
  const wait = interval.quorumWait('write');
  if (wait > SLOW_S) {
    yield ['warning', `Writes are slow: they wait ${duration(wait)} for their quorum.`,
      lagging.length ? `They wait for ${lagging.join(' and ')}.` : 'Other nodes, or the links to them, are slow.'];
  }
  if (interval.increase('quorate_quorum_writes_uncertain_total') > 0) {
    yield ['bad', 'Writes fail with -UNCERTAIN.', 'Too few replicas acknowledge them in time.'];
  }
  const unsynced = now.sum('quorate_journal_sync_lag_seconds');
  if (unsynced > 2) yield ['warning', 'The disk is slow.', `Changes have waited ${duration(unsynced)} to be synced.`];
  for (const { labels } of now.all('redis_commands_total')) {
    const share = interval.rate('redis_commands_duration_seconds_total', labels);
    const each = share / interval.rate('redis_commands_total', labels);
    if (share > 0.1 && each > 0.001) {
      yield ['warning', `Commands are slow: ${labels.cmd.toUpperCase()} delays other commands.`,
        `Each call takes ${duration(each)}, together ${Math.round(share * 100)} % of a thread.`];
    }
  }
  const loads = interval.rate('quorate_loaded_keys_total');
  if (loads > 100 && now.sum('redis_memory_max_bytes') > 0) {
    yield ['warning', `${count(loads)} keys per second are read from disk.`,
      `Not all keys in use fit into maxmemory, ${bytes(now.sum('redis_memory_max_bytes'))}.`];
  }
}

export function findings(interval, readings, members) {
  const all = [...memberFindings(members, interval.now), ...nodeFindings(interval), ...latencyFindings(interval, laggingPeers(readings))];
  return all.length ? all.sort((a, b) => a[0].localeCompare(b[0])) : [['good', 'No problems found.', '']];
}
