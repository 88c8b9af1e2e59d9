"""The consensus protocol of docs/internals/consensus.md, for the replicas of one group.

A change is named by its position, which is a term and a turn. A key is the set of its changes, so a merge is a union,
and each key has a slot of its own. `obeys(rule)` is false only in a mutant, which leaves that rule out.
"""

from collections import namedtuple

KEYS = range(3)
INTACT, RECOVERING, DAMAGED = "intact", "recovering", "damaged"
REPAIRED = float("inf")  # the mark of a slot that repair has changed, in a turn that is not known

Ballot = namedtuple("Ballot", "round node")
NO_BALLOT = Ballot(0, -1)
Rollback = namedtuple("Rollback", "ballot end quarantined", defaults=(NO_BALLOT, None, frozenset()))
# What a replica keeps in its journal. The tail maps keys to their last uncommitted turns.
State = namedtuple(
    "State",
    "promised term turn keys tail marks is_whole memory rollback",
    defaults=(*[NO_BALLOT] * 2, 0, (frozenset(),) * len(KEYS), {}, (0,) * len(KEYS), True, INTACT, Rollback()),
)
Plan = namedtuple("Plan", "sources rollback")


def majority_of(voters):
    return len(voters) // 2 + 1


def counted_votes(votes, obeys):
    return {node: vote for node, vote in votes.items() if vote.memory != DAMAGED or not obeys("damaged_has_no_vote")}


def plan_election(votes, voters, obeys):
    """Returns the states from which the new term begins, or None if the election has to wait."""
    counted = counted_votes(votes, obeys)
    if len(counted) < majority_of(voters):
        return None
    last = max(counted.values(), key=lambda vote: vote.term)
    rollback = last.rollback._replace(quarantined=frozenset(
        node for node in last.rollback.quarantined if node not in votes or votes[node].term < last.rollback.ballot))
    winner = counted.get(last.term.node)
    winner = winner if winner and winner.term == last.term else None
    intact = [vote for vote in counted.values() if vote.memory == INTACT]
    half = len(voters) - majority_of(voters) + 1
    if len(intact) >= half or winner and winner.memory == INTACT or not obeys("recovering_is_no_witness"):
        usable = [vote for node, vote in counted.items()
                  if (vote.term == last.term or not vote.tail or not obeys("old_tail_is_discarded"))
                  and (node not in rollback.quarantined or not obeys("quarantined_is_no_source"))]
        return Plan(usable, rollback)
    if len(votes) < len(voters) and len(counted) - len(intact) < majority_of(voters) and obeys("minority_never_loses"):
        return None
    return plan_rollback(counted, voters, last, winner, rollback, obeys)


def plan_rollback(votes, voters, last, winner, earlier, obeys):
    whole = [vote for vote in votes.values() if vote.term == last.term and (vote.is_whole or not obeys("only_whole"))]
    best = max(whole, key=lambda vote: vote.turn, default=None)
    if best is None:
        return None
    not_beyond = sum((vote.term, vote.turn) <= (best.term, best.turn) for vote in votes.values())
    if not (winner and winner.is_whole) and not_beyond < majority_of(voters) and obeys("loss_is_bounded"):
        return None
    end = (best.term, best.turn)
    return Plan([best], Rollback(None, min(end, earlier.end) if earlier.quarantined else end, frozenset(voters)))


class Replica:
    def __init__(self, world, number):
        self.world, self.id, self.obeys = world, number, world.obeys
        self.state = State()
        self.journal, self.synced = [self.state], 0
        self.is_up, self.incarnation = True, 0
        self.start()

    def start(self):
        self.is_up = True
        self.lease_granted_until = self.world.now + self.world.lease if self.obeys("restart_awaits_lease") else 0
        self.unpolled = set(self.world.voters) - {self.id} if self.state.memory == DAMAGED else set()
        self.awaits_term = self.state.memory != INTACT
        self.known = self.gaps = self.repairs = 0  # `known`: it has the turns up to this one, or they are committed
        self.has_gap = not self.state.is_whole
        self.resign()

    def resign(self):
        self.votes = self.acknowledged = None
        self.committed, self.leases, self.barriers = -1, {}, []

    def write(self, **fields):
        self.state = self.state._replace(**fields)
        self.journal.append(self.state)
        if "keys" in fields:
            self.world.check_no_merge(self.state)

    def sync(self, is_needed=True):
        if is_needed:
            self.synced = len(self.journal) - 1

    def send(self, node, handler, *fields):
        self.world.send(self, node, handler, *fields)

    def promise(self, ballot):
        if ballot > self.state.promised:
            self.resign()
            self.known = 0
            self.write(promised=ballot)

    def serves(self):
        return self.acknowledged is not None and self.committed >= 0

    def is_quarantined(self, node):
        return node in self.state.rollback.quarantined and self.obeys("quarantine")

    # ---- elections

    def stand(self, round_):
        self.ballot = Ballot(round_, self.id)
        if not self.may_promise(self.ballot):
            return
        self.promise(self.ballot)
        self.sync()
        self.votes = {self.id: self.state}
        for node in self.world.voters - {self.id}:
            self.send(node, Replica.on_ballot, self.ballot)

    def may_promise(self, ballot):
        is_leased = self.world.now < self.lease_granted_until and self.obeys("vote_awaits_lease")
        return ballot > self.state.promised and not is_leased and not self.unpolled

    def on_ballot(self, candidate, ballot):
        if self.may_promise(ballot):
            self.promise(ballot)
            self.sync()
            self.send(candidate, Replica.on_vote, self.state)

    def on_vote(self, voter, state):
        if self.votes and state.promised == self.ballot:
            self.votes[voter] = state

    def decide(self):
        if not self.votes or self.state.memory == DAMAGED:
            return
        plan = plan_election(self.votes, self.world.voters, self.obeys)
        if plan is None:
            return
        self.votes = None
        keys = tuple(frozenset().union(*(source.keys[key] for source in plan.sources)) for key in KEYS)
        tail = {key: 0 for source in plan.sources for key in source.tail}
        rollback = plan.rollback._replace(ballot=plan.rollback.ballot or self.ballot)
        self.world.reach("rollback", rollback.ballot == self.ballot)
        if self.id in rollback.quarantined:
            self.drop_diverged(rollback, keys)
        if self.world.is_interrupted():
            key = self.world.random.choice(KEYS)
            if key not in tail and key not in self.state.tail:
                self.merge(key, keys[key])
            return self.world.crash(self)
        if not self.obeys("winner_fetches_all"):
            keys = tuple(keys[key] if key in tail or key in self.state.tail else self.state.keys[key] for key in KEYS)
        quarantined = rollback.quarantined - {self.id}
        self.write(term=self.ballot, turn=0, keys=keys, tail=tail,
                   marks=(0,) * len(KEYS), is_whole=True, rollback=rollback._replace(quarantined=quarantined))
        self.sync(self.obeys("winner_syncs"))
        self.awaits_term, self.acknowledged, self.turns = False, {}, []

    def drop_diverged(self, rollback, source):
        """Drops the slots that may have turns beyond the end, and have changes that the source lacks."""
        state, (term, turn) = self.state, rollback.end or (NO_BALLOT, 0)
        bound = turn if state.term == term else -1 if state.term > term else REPAIRED - 1
        diverged = [key for key in KEYS if (state.marks[key] > bound or state.marks[key] == REPAIRED)
                    and not state.keys[key] <= source[key] and self.obeys("diverged_is_replaced")]
        if state.memory == DAMAGED and self.obeys("damaged_is_replaced"):
            diverged = KEYS
        if diverged:
            self.world.reach("divergence")
            self.write(keys=tuple(frozenset() if key in diverged else state.keys[key] for key in KEYS),
                       memory=RECOVERING, is_whole=False)
            self.has_gap = True

    # ---- the coordinator

    def run_turn(self, written, read=()):
        state = self.state
        position = (state.term, state.turn + 1)
        self.world.record(position, state.keys, read, written)
        self.turns.append(written)
        self.apply(position, written, has_tail=True)

    def apply(self, position, written, has_tail):
        state, turn = self.state, position[1]
        self.write(
            keys=tuple(state.keys[key] | {position} if key in written else state.keys[key] for key in KEYS),
            marks=tuple(max(state.marks[key], turn) if key in written else state.marks[key] for key in KEYS),
            tail={**state.tail, **dict.fromkeys(written, turn)} if has_tail else state.tail,
            turn=max(state.turn, turn))

    def replicate(self):
        if self.acknowledged is not None:
            self.sync(self.world.syncs_always and self.obeys("sent_after_sync"))
            for node in self.world.voters - {self.id}:
                self.send(node, Replica.on_install, self.state, self.committed)
            self.send_turns()

    def send_turns(self):
        for node in self.world.voters - {self.id}:
            for turn in range(max(self.committed, 1), len(self.turns) + 1):
                self.send(node, Replica.on_turn, self.ballot, self.committed, turn, self.turns[turn - 1])

    def on_acknowledged(self, follower, ballot, turn, lease_until):
        if self.acknowledged is None or ballot != self.ballot:
            return
        self.leases[follower] = max(lease_until, self.leases.get(follower, 0))
        self.acknowledged[follower] = max(turn, self.acknowledged.get(follower, 0))
        if follower in self.state.rollback.quarantined:
            self.write(rollback=self.state.rollback._replace(quarantined=self.state.rollback.quarantined - {follower}))
        needed = majority_of(self.world.voters) - 1
        turns = sorted(self.acknowledged.values(), reverse=True)
        if len(turns) < needed or turns[needed - 1] <= self.committed:
            return
        if self.committed < 0:
            self.world.check_established(self.state)
        self.committed = turns[needed - 1]
        self.write(tail={key: at for key, at in self.state.tail.items() if at > self.committed}, memory=INTACT)
        self.world.acknowledge((ballot, at) for at in range(1, self.committed + 1))
        for node, barrier, fields in self.barriers:
            if barrier <= self.committed:
                self.send(node, Replica.on_barrier, ballot, barrier, *fields)
        self.barriers = [waiting for waiting in self.barriers if waiting[1] > self.committed]

    def on_pull(self, follower, *fields):
        if self.serves() and not self.state.tail and not self.is_quarantined(follower):
            self.send(follower, Replica.on_slots, self.state, *fields)

    def on_barrier_request(self, follower, *fields):
        if self.serves():
            self.run_turn(())
            self.sync(self.world.syncs_always)
            self.barriers.append((follower, len(self.turns), fields))
            self.send_turns()

    def read_under_lease(self, key):
        leases = sum(until > self.world.now for until in self.leases.values())
        if self.serves() and key not in self.state.tail and leases >= majority_of(self.world.voters) - 1:
            self.world.check_read(key, self.state.keys[key])

    # ---- a follower

    def on_install(self, coordinator, source, committed):
        if source.term < self.state.promised or self.unpolled:
            return
        self.promise(source.term)
        if self.state.term != source.term or self.state.memory == DAMAGED:
            if not self.install(source, is_established=committed >= 0):
                return
        elif source.rollback.quarantined < self.state.rollback.quarantined:
            self.write(rollback=source.rollback)
        self.awaits_term = False
        if not self.obeys("recovers_by_catch_up"):
            self.write(memory=INTACT)
        if committed >= 0:
            self.note_committed(committed)
            if self.has_gap or not self.state.is_whole or self.state.memory != INTACT:
                self.send(coordinator, Replica.on_pull, self.gaps)
        self.acknowledge(coordinator, 0)

    def install(self, source, is_established):
        """Replaces this replica's tail, and copies the adopted one. The transfer takes effect with one record."""
        if is_established and source.tail:
            return False
        if self.id in source.rollback.quarantined or self.state.memory == DAMAGED:
            self.drop_diverged(source.rollback, source.keys)
        state = self.state
        keys = tuple(source.keys[key] if key in state.tail or key in source.tail else
                     state.keys[key] if is_established else state.keys[key] | source.keys[key] for key in KEYS)
        self.write(term=source.term, turn=source.turn, keys=keys, tail=source.tail if self.has_tails() else {},
                   marks=tuple(REPAIRED if mark == REPAIRED or keys[key] != state.keys[key] else 0
                               for key, mark in enumerate(state.marks)),
                   is_whole=False, memory=RECOVERING if state.memory == DAMAGED else state.memory,
                   rollback=source.rollback._replace(quarantined=source.rollback.quarantined - {self.id}))
        self.sync(self.obeys("follower_syncs_term"))
        self.has_gap, self.gaps = True, self.gaps + 1
        return True

    def has_tails(self):
        return len(self.world.voters) > 3

    def note_committed(self, turn):
        self.known = max(self.known, turn)
        if any(at <= turn for at in self.state.tail.values()):
            self.write(tail={key: at for key, at in self.state.tail.items() if at > turn})

    def on_turn(self, coordinator, ballot, committed, turn, written):
        state = self.state
        if ballot != state.term or ballot != state.promised or self.awaits_term:
            return
        self.note_committed(committed)
        if turn - 1 > self.known and self.obeys("uncommitted_gap_is_refused"):
            return
        if turn - 1 > state.turn and self.obeys("gap_ends_whole"):
            self.has_gap, self.gaps = True, self.gaps + 1
            self.write(is_whole=False)
        self.apply((ballot, turn), written, has_tail=self.has_tails() and turn > self.known)
        self.known = max(self.known, turn)
        if not self.world.syncs_always or not self.world.is_interrupted():  # Otherwise the sync is still running.
            self.acknowledge(coordinator, turn)

    def acknowledge(self, coordinator, turn):
        self.sync(self.world.syncs_always)
        self.lease_granted_until = self.world.now + self.world.lease
        self.send(coordinator, Replica.on_acknowledged, self.state.term, turn, self.lease_granted_until)

    def on_slots(self, coordinator, source, gaps):
        if source.term != self.state.term or source.term != self.state.promised:
            return
        for key in KEYS:
            self.merge(key, source.keys[key])
            if self.world.is_interrupted():
                return
        self.has_gap = self.has_gap and gaps != self.gaps
        self.world.reach("recovery", self.state.memory != INTACT)
        self.write(memory=INTACT)
        self.send(coordinator, Replica.on_barrier_request, self.repairs)

    def on_barrier(self, coordinator, ballot, barrier, repairs):
        state = self.state
        if ballot == state.term and state.turn >= barrier and repairs == self.repairs and not self.has_gap:
            self.write(is_whole=True, marks=tuple(min(mark, state.turn) for mark in state.marks))

    # ---- repair, quorum reads and the poll after damage

    def may_share(self, node, key):
        is_in_tail = key in self.state.tail and self.obeys("tail_is_withheld")
        return not is_in_tail and not self.is_quarantined(node) and self.state.memory != DAMAGED

    def offer(self, node, key):
        if self.may_share(node, key):
            self.sync(self.world.syncs_always and self.obeys("shared_after_sync"))
            self.send(node, Replica.on_repair, key, self.state.keys[key])

    def on_repair(self, source, key, changes):
        is_frozen = key in self.state.tail and self.state.term != self.state.promised
        if not (is_frozen or self.is_quarantined(source) or self.awaits_term and self.obeys("awaits_term")):
            self.merge(key, changes)

    def merge(self, key, changes):
        state = self.state
        if changes <= state.keys[key]:
            return
        self.repairs += 1
        is_winner = state.term == state.promised and state.term.node == self.id
        mark = REPAIRED if self.obeys("repair_marks_slot") else state.marks[key]
        self.write(keys=tuple(own | changes if at == key else own for at, own in enumerate(state.keys)),
                   marks=tuple(mark if at == key else own for at, own in enumerate(state.marks)),
                   is_whole=state.is_whole and (is_winner or not self.obeys("repair_ends_whole")))

    def vouches(self, reader, key):
        return self.may_share(reader, key) and (self.state.memory == INTACT or not self.obeys("recovering_is_not_read"))

    def poll(self):
        for node in self.unpolled:
            self.send(node, Replica.on_poll)

    def on_poll(self, damaged):
        self.send(damaged, Replica.on_polled, self.state.promised)

    def on_polled(self, voter, promised):
        if voter in self.unpolled:
            self.unpolled.remove(voter)
            self.promise(promised if self.obeys("damaged_relearns_promise") else NO_BALLOT)
