"""The network, the disks and the clients around the replicas of protocol.py, and the invariants that must hold.

The seed chooses the number of voters, `appendfsync`, the kinds of faults and their rates.
"""

import collections
import random

from protocol import DAMAGED, INTACT, KEYS, RECOVERING, Replica, majority_of

STEPS = 70
RATES = dict(write=12, elect=3, deliver_late=3, repair=3, read=3, sync=1, pass_second=1, cut=3, start=3, crash=1,
             cut_power=2, damage=1)


class Violation(Exception):
    pass


class World:
    def __init__(self, seed, broken_rule=None):
        self.random = rng = random.Random(seed)
        self.obeys = lambda rule: rule != broken_rule
        voters = (3, 3, 5)[seed % 3]
        self.syncs_always, self.has_damage = seed % 4 == 0, seed % 5 == 0
        self.only_minority_forgets = seed % 4 == 1 or self.has_damage
        self.voters, self.now, self.lease = frozenset(range(voters)), 0, rng.choice((0, 0, 3))
        self.loss, self.delay, self.haste = (rng.choice((0, 0, 0.1, 0.3)) for _ in range(3))
        self.rates = [rate * rng.choice((0, 0.5, 1, 1, 3)) + (name in ("write", "elect"))
                      for name, rate in RATES.items()]
        self.queue, self.late, self.isolated, self.reached = collections.deque(), [], set(), set()
        self.past, self.turns, self.discarded = {}, {}, {}
        # `stable` turns were acknowledged and then synced wherever they were. `excused` ones may be rolled back.
        self.acknowledged, self.unsynced, self.stable, self.excused = set(), set(), set(), set()
        self.nodes = [Replica(self, number) for number in range(voters)]

    def reach(self, branch, is_reached=True):
        if is_reached:
            self.reached.add(branch)

    def is_interrupted(self):
        return self.random.random() < self.haste

    # ---- the network

    def are_linked(self, one, other):
        return self.nodes[one].is_up and self.nodes[other].is_up and (one in self.isolated) == (other in self.isolated)

    def send(self, sender, node, handler, *fields):
        if self.are_linked(sender.id, node) and self.random.random() >= self.loss:
            message = (self.nodes[node], self.nodes[node].incarnation, handler, sender.id, fields)
            (self.late if self.random.random() < self.delay else self.queue).append(message)

    def perform(self, *actions):
        """Runs each action and delivers what follows from it. Messages die with their receiver's process."""
        for action in actions:
            action()
            while self.queue:
                node, incarnation, handler, sender, fields = self.queue.popleft()
                if node.is_up and node.incarnation == incarnation:
                    handler(node, sender, *fields)

    def end_transfers_with(self, number):
        """A repair that is in flight when a quarantine begins or ends is not merged."""
        self.late = [sent for sent in self.late
                     if sent[2] is not Replica.on_repair or number not in (sent[0].id, sent[3])]

    # ---- invariants

    def record(self, position, keys, read, written):
        self.past[position] = frozenset({position} if written else ()).union(*keys)
        self.turns[position] = ({key: keys[key] for key in read}, written)
        self.unsynced.add(position)

    def acknowledge(self, positions):
        self.acknowledged.update(position for position in positions if self.turns[position][1])

    def check_no_merge(self, state):
        for key, changes in enumerate(state.keys):
            if changes and key not in state.tail and state.memory != DAMAGED and not changes <= self.past[max(changes)]:
                raise Violation("strict changes of two histories are merged")

    def check_established(self, state):
        changes, replayed = frozenset().union(*state.keys), [frozenset()] * len(KEYS)
        for position in sorted(changes):
            read, written = self.turns[position]
            if any(replayed[key] != seen for key, seen in read.items()):
                raise Violation("the turns that are kept are not serializable")
            replayed = [own | {position} if key in written else own for key, own in enumerate(replayed)]
        if tuple(replayed) != state.keys:
            raise Violation("a part of a turn is kept")
        if changes and changes != self.past[max(changes)]:
            raise Violation("more than a suffix is lost")
        if any(self.discarded.get(position, state.term) < state.term for position in changes):
            raise Violation("a discarded turn has returned")
        for position in self.turns.keys() - changes:
            if position[0] < state.term:
                self.discarded[position] = min(state.term, self.discarded.get(position, state.term))
        if any(position[0] <= state.term for position in self.acknowledged - changes - self.excused):
            raise Violation("an acknowledged write is lost")

    def check_read(self, key, changes):
        self.reach("read")
        if any(key in self.turns[position][1] for position in self.acknowledged - changes - self.excused):
            raise Violation("a read misses an acknowledged write")
        self.acknowledge(changes)

    # ---- steps

    def any_member(self):
        return self.random.choice(self.nodes)

    def coordinators(self):
        return [node for node in self.nodes if node.is_up and node.acknowledged is not None]

    def write(self):
        if not self.coordinators():
            return self.elect()
        node = self.random.choice(self.coordinators())
        if node.serves():
            node.run_turn(set(self.random.sample(KEYS, self.random.choice((1, 2)))), self.random.sample(KEYS, 2))
        self.perform(node.replicate)

    def elect(self, node=None):
        node = node or self.any_member()
        if not node.is_up:
            return
        self.now += self.random.choice((0, self.lease, self.lease))
        rounds = [other.state.promised.round for other in self.nodes if self.are_linked(node.id, other.id)]
        steps = [lambda: node.stand(max(rounds) + 1), node.decide, *[node.replicate] * 3]
        self.perform(*steps[:self.random.choice((1, 2, 3)) if self.is_interrupted() else None])

    def deliver_late(self):
        if self.late:
            message = self.late.pop(self.random.randrange(-min(len(self.late), 12), 0))
            self.perform(lambda: self.queue.append(message), self.any_member().decide)

    def repair(self):
        for node in self.nodes:
            if node.is_up:
                other = self.random.choice(sorted(self.voters - {node.id}))
                self.perform(node.poll, lambda: node.offer(other, self.random.choice(KEYS)))

    def read(self):
        key = self.random.choice(KEYS)
        for node in self.coordinators():
            node.read_under_lease(key)
        reader, *others = quorum = self.random.sample(self.nodes, majority_of(self.voters))
        if all(self.are_linked(reader.id, node.id) for node in quorum) and \
                all(node.vouches(reader.id, key) and reader.vouches(node.id, key) for node in others) and \
                all(node.state.keys[key] == reader.state.keys[key] for node in others):
            for node in quorum:
                node.sync(self.syncs_always)
            self.check_read(key, reader.state.keys[key])

    def sync(self):
        self.any_member().sync()

    def pass_second(self):
        for node in self.nodes:
            node.sync()
        self.stable |= self.unsynced & self.acknowledged

    def cut(self):
        count = self.random.randrange(majority_of(self.voters))
        self.isolated = set(self.random.sample(sorted(self.voters), count))

    def start(self):
        for node in self.nodes:
            if not node.is_up and self.random.random() < 0.7:
                node.start()

    def crash(self, node=None):
        node = node or self.any_member()
        node.is_up, node.incarnation = False, node.incarnation + 1
        node.resign()
        if self.random.random() < 0.6:
            node.start()

    def forgetful(self, besides):
        return sum(node.state.memory != INTACT or node is besides for node in self.nodes)

    def cut_power(self):
        count = self.random.choice((1, 1, majority_of(self.voters), len(self.voters)))
        for number in self.random.sample(sorted(self.voters), count):
            node = self.nodes[number]
            if self.syncs_always:
                self.rewind(node, self.random.randrange(node.synced, len(node.journal)), node.state.memory)
            elif self.forgetful(node) < majority_of(self.voters) or not self.only_minority_forgets:
                kept = self.random.choice((node.synced, self.random.randrange(node.synced, len(node.journal))))
                self.rewind(node, kept, RECOVERING if self.obeys("power_loss_is_noticed") else INTACT)
        self.unsynced = set()

    def damage(self):
        """The journal loses synced records, while the rows may have any later state."""
        node = self.any_member()
        if self.has_damage and self.forgetful(node) == 1:
            self.reach("damage")
            keys = node.state.keys
            self.rewind(node, self.random.randrange(len(node.journal)), DAMAGED, self.random.choice((None, keys)))

    def rewind(self, node, kept, memory, keys=None):
        state = node.journal[kept]
        memory = DAMAGED if DAMAGED in (state.memory, node.state.memory) else \
            RECOVERING if state.memory == RECOVERING and memory == INTACT else memory
        node.state = state._replace(memory=memory, keys=keys or state.keys)
        node.journal[kept + 1:] = [node.state]
        node.sync()
        self.crash(node)

    def step(self, name):
        quarantines = [node.state.rollback for node in self.nodes]
        getattr(self, name)()
        for node, before in zip(self.nodes, quarantines):
            if node.state.rollback != before:
                self.end_transfers_with(node.id)
        if not self.only_minority_forgets and self.forgetful(None) >= majority_of(self.voters):
            self.excused |= self.turns.keys() - self.stable

    def finish(self):
        """With all nodes back, an election must succeed, and all replicas must catch up."""
        self.loss = self.delay = self.haste = 0
        self.isolated, self.late = set(), []
        for node in self.nodes:
            if not node.is_up:
                node.start()
        self.perform(*(node.poll for node in self.nodes))
        self.now += self.lease
        winner = self.random.choice([node for node in self.nodes if node.state.memory != DAMAGED])
        self.elect(winner)
        if not winner.serves():
            raise Violation("no election succeeds although all nodes are back")
        winner.run_turn(set(KEYS), KEYS)
        self.perform(*[winner.replicate] * 3)
        self.check_established(winner.state)
        if any(node.state.keys != winner.state.keys or node.state.memory != INTACT for node in self.nodes):
            raise Violation("a replica has not caught up")

    def run(self):
        """Returns the first violation, or None."""
        try:
            for name in self.random.choices(list(RATES), self.rates, k=STEPS):
                self.step(name)
            self.finish()
        except Violation as violation:
            return str(violation)
        return None
