"""Moves and groups that close, as in docs/internals/consensus.md, for groups that split, merge and change their voters.

Elections are simpler than in protocol.py: a replica forgets nothing, and a message arrives at once or never. But each
election and each transfer may end after any step. The configurations are one sequence, of which each node knows a
prefix. A key is the set of its changes, and a change is named by its ballot and its turn.
"""

import dataclasses
import random
from collections import namedtuple

from protocol import KEYS, majority_of
from world import Violation

NODES = range(6)
STEPS = 120
RATES = dict(write=8, elect=8, learn=8, plan=6, repair=2, spread_closure=2, cut=2, drop_slots=2)
Group = namedtuple("Group", "generation keys voters")
# `closing` is empty unless the stage is the handover.
Configuration = namedtuple("Configuration", "groups closing")


@dataclasses.dataclass
class Standing:
    """A ballot is a number, and 0 is none. The tail of a closed group has the term 0."""
    promised: int = 0
    installed: int = 0
    complete: int = 0
    closed: int = 0
    tail: frozenset = frozenset()
    tail_term: int = 0
    turn: int = 0  # the last one of the term that this node serves


class Node:
    def __init__(self, number):
        self.id, self.known, self.keys = number, 0, [frozenset()] * len(KEYS)
        self.standings, self.serves = {}, set()

    def standing(self, group):
        return self.standings.setdefault(group, Standing())

    def has_in_tail(self, key):
        return any(key in standing.tail for standing in self.standings.values())

    def is_final(self, group):
        return 0 < self.standing(group).closed <= self.standing(group).complete


class Succession:
    def __init__(self, seed, broken_rule=None):
        self.random = rng = random.Random(seed)
        self.obeys = lambda rule: rule != broken_rule
        self.haste = rng.choice((0, 0.1, 0.2, 0.3))
        self.rates = [rate * rng.choice((0.5, 1, 1, 3)) for rate in RATES.values()]
        self.nodes, self.isolated = [Node(number) for number in NODES], set()
        self.configurations = [Configuration(self.place(0), ())]
        self.ballots, self.reached = 0, set()
        self.written = {}  # the generation and the keys of each change
        self.is_kept = {}  # whether a change has committed or was discarded

    def place(self, generation):
        """Divides the keys into groups, and gives each one voters."""
        replicas, labels = self.random.choice((1, 2, 3, 3, 3, 5)), [self.random.randrange(2) for _ in KEYS]
        return tuple(Group(generation, frozenset(key for key in KEYS if labels[key] == label),
                           frozenset(self.random.sample(NODES, replicas))) for label in sorted(set(labels)))

    def is_interrupted(self):
        return self.random.random() < self.haste

    def view(self, node):
        return self.configurations[node.known]

    def reachable(self, node, numbers):
        return [self.nodes[number] for number in sorted(numbers)
                if (number in self.isolated) == (node.id in self.isolated)]

    def predecessors(self, node, group):
        return [old for old in self.view(node).closing if old.keys & group.keys]

    def takes_part(self, node, group):
        if group in self.view(node).closing:
            return not node.standing(group).closed
        return group in self.view(node).groups and all(
            node.standing(old).closed for old in self.predecessors(node, group) if node.id in old.voters)

    def promise(self, node, group, ballot):
        """The first promise takes over the tails of earlier groups."""
        standing = node.standing(group)
        for old, before in node.standings.items():
            if old.generation < group.generation and before.tail & group.keys:
                standing.tail |= before.tail & group.keys
                before.tail -= group.keys
        if ballot > standing.promised:
            standing.promised = ballot
            node.serves.discard(group)

    # ---- invariants

    def check_state(self, node, group, ballot):
        """The state of an established term has decided about every earlier change of its keys, once and as a whole."""
        for change, (generation, keys) in self.written.items():
            if (generation, change[0]) >= (group.generation, ballot):
                continue
            for key in keys & group.keys:
                is_kept = change in node.keys[key]
                if self.is_kept.setdefault(change, is_kept) != is_kept:
                    raise Violation("a discarded change has returned" if is_kept else "a committed change is lost")

    # ---- turns

    def write(self):
        served = [(node, group) for node in self.nodes for group in sorted(node.serves)]
        if not served:
            return self.elect()
        node, group = self.random.choice(served)
        own = node.standing(group)
        own.turn += 1
        change, keys = (own.installed, own.turn), frozenset(key for key in group.keys if self.random.random() < 0.7)
        holders = [voter for voter in self.reachable(node, group.voters) if voter is node or (
            self.takes_part(voter, group) and not voter.standing(group).tail and not self.is_interrupted()
            and voter.standing(group).promised == voter.standing(group).installed == own.installed)]
        self.written[change] = (group.generation, keys)
        is_committed = len(holders) >= majority_of(group.voters)
        for voter in holders:
            for key in keys:
                voter.keys[key] |= {change}
            if not is_committed or self.is_interrupted():
                voter.standing(group).tail, voter.standing(group).tail_term = keys, own.installed
        if is_committed and not self.is_kept.setdefault(change, True):
            raise Violation("a change commits after an election has discarded it")
        if not is_committed or own.tail:
            node.serves.discard(group)

    # ---- elections

    def elect(self, node=None, group=None):
        node = node or self.random.choice(self.nodes)
        groups = [of for of in self.view(node).groups + self.view(node).closing
                  if node.id in of.voters and self.takes_part(node, of) and group in (None, of)]
        if not groups:
            return
        group = self.random.choice(groups)
        is_closing = group in self.view(node).closing
        voters = [voter for voter in self.reachable(node, group.voters) if self.takes_part(voter, group) and (
            is_closing == (group in self.view(voter).closing) or not self.obeys("closing_voter_elects_no_server"))]
        if len(voters) < majority_of(group.voters):
            return
        self.ballots += 1
        for voter in voters:
            self.promise(voter, group, self.ballots)
        if self.is_interrupted() or not self.win(node, group, voters):
            return
        installers = [node] + [voter for voter in voters if voter is not node and not self.is_interrupted()]
        for voter in installers:
            self.install(voter, node, group, is_proposed=True)
        needs_majority = not is_closing or self.obeys("closing_needs_majority")
        if needs_majority and len(installers) < majority_of(group.voters) or self.is_interrupted():
            return
        self.check_state(node, group, self.ballots)
        for voter in installers:
            if voter is node or not self.is_interrupted():
                voter.standing(group).tail = frozenset()
        if is_closing:
            return self.close(node, group, self.ballots)
        node.serves.add(group)

    def win(self, node, group, voters):
        """Gives the candidate the state with which its term begins, unless the election has to wait."""
        standings = {voter.id: voter.standing(group) for voter in voters}
        last = max(standing.installed for standing in standings.values())
        is_heir = last == 0 and group in self.view(node).groups and self.predecessors(node, group)
        if is_heir and not self.inherit(node, group):
            return False
        usable = [voter for voter in voters
                  if not standings[voter.id].tail or 0 < last == standings[voter.id].tail_term]
        complete = max((standings[voter.id].complete for voter in usable), default=0)
        hides = max((standings[voter.id].tail_term for voter in voters if voter not in usable), default=0)
        if not is_heir and len(usable) < majority_of(group.voters) and complete <= hides:
            return False
        own = standings[node.id]
        for key in group.keys:
            merged = frozenset().union(*(voter.keys[key] for voter in usable))
            node.keys[key] = merged if key in own.tail and node not in usable else merged | node.keys[key]
        own.tail = own.tail.union(*(standings[voter.id].tail for voter in usable))
        return True

    def inherit(self, node, group):
        for old in self.predecessors(node, group):
            sources = [voter for voter in self.reachable(node, old.voters) if voter.is_final(old) or
                       voter.standing(old).closed and not self.obeys("source_is_final") or
                       not self.obeys("predecessor_is_closed")]
            if not sources:
                return False
            source, own = self.random.choice(sources), node.standing(group)
            for key in old.keys & group.keys:
                if source is not node and source.has_in_tail(key) or self.is_interrupted():
                    return False
                if key in own.tail and source is not node and self.obeys("closed_tail_is_discarded"):
                    self.reached.add("closed tail")
                    node.keys[key] = frozenset()
                node.keys[key] |= source.keys[key]
                own.tail -= {key}
        if len(self.predecessors(node, group)) > 1:
            self.reached.add("merge")
        if any(old.keys - group.keys for old in self.predecessors(node, group)):
            self.reached.add("split")
        return True

    def install(self, voter, winner, group, is_proposed):
        standing, term = voter.standing(group), winner.standing(group).promised
        catches_up = is_proposed and (voter is winner or self.obeys("voter_catches_up"))
        for key in group.keys:
            if key in standing.tail or catches_up:
                voter.keys[key] = winner.keys[key] | (frozenset() if key in standing.tail else voter.keys[key])
        standing.tail = standing.tail | winner.standing(group).tail if is_proposed else frozenset()
        standing.installed, standing.tail_term, standing.turn = term, term, 0
        standing.complete = term if is_proposed else standing.complete

    def close(self, node, group, term):
        if group in self.view(node).closing and not node.standing(group).closed:
            node.standing(group).closed = term
            if node.is_final(group):
                node.standing(group).tail = frozenset()

    # ---- the background

    def spread_closure(self):
        for node in self.nodes:
            for group, standing in list(node.standings.items()):
                for voter in self.reachable(node, group.voters):
                    if standing.closed and not self.is_interrupted():
                        self.close(voter, group, standing.closed)

    def repair(self):
        """A coordinator has a voter install its term, or any node pulls a key, as a learner does."""
        node = self.random.choice(self.nodes)
        other, key = self.random.choice(self.reachable(node, NODES)), self.random.choice(KEYS)
        if not node.has_in_tail(key) and not other.has_in_tail(key):
            node.keys[key] |= other.keys[key]
        for group in sorted(other.serves):
            term = other.standing(group).installed
            if node.id in group.voters and self.takes_part(node, group) and node.standing(group).promised <= term and \
                    node.standing(group).installed != term:
                self.promise(node, group, term)
                self.install(node, other, group, is_proposed=False)

    def learn(self, node=None):
        node = node or self.random.choice(self.nodes)
        node.known = max(other.known for other in self.reachable(node, NODES))
        node.serves &= set(self.view(node).groups)

    def has_complete_majority(self, group):
        complete = sum(self.nodes[number].standing(group).complete > 0 for number in group.voters)
        return complete >= majority_of(group.voters)

    def plan(self):
        last, planner = self.configurations[-1], self.random.choice(self.nodes)
        if not last.closing:
            self.configurations.append(Configuration(self.place(last.groups[0].generation + 1), last.groups))
        elif all(map(self.has_complete_majority, last.groups)) or not self.obeys("handover_awaits_successors"):
            self.reached.add("move")
            self.configurations.append(Configuration(last.groups, ()))
        planner.known = len(self.configurations) - 1
        self.learn(planner)

    def drop_slots(self):
        for node in self.nodes:
            view = self.view(node)
            held = view.groups + (view.closing if self.obeys("slots_outlast_handover") else ())
            for key in KEYS:
                if not any(key in group.keys and node.id in group.voters for group in held):
                    node.keys[key] = frozenset()
                    for standing in node.standings.values():
                        standing.tail -= {key}

    def cut(self):
        self.isolated = set(self.random.sample(NODES, self.random.randrange(4)))

    def finish(self):
        """With all nodes back, every group must elect a coordinator."""
        self.haste, self.isolated = 0, set()
        for node in self.nodes:
            self.learn(node)
        last = self.configurations[-1]
        for group in last.closing + last.groups:
            self.spread_closure()
            winner = self.nodes[self.random.choice(sorted(group.voters))]
            self.elect(winner, group)
            self.spread_closure()
            if group in last.groups and group not in winner.serves:
                raise Violation("no election succeeds although all nodes are back")

    def run(self):
        """Returns the first violation, or None."""
        try:
            for name in self.random.choices(list(RATES), self.rates, k=STEPS):
                getattr(self, name)()
            self.finish()
        except Violation as violation:
            return str(violation)
        return None
