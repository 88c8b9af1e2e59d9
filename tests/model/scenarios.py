"""Scripted histories of three voters, for the rules whose absence random histories rarely notice."""

from protocol import DAMAGED, INTACT, KEYS, RECOVERING
from world import Violation, World

A, B, C = range(3)


class Scenario(World):
    """Nothing fails unless the script says so."""

    def __init__(self, broken_rule=None):
        super().__init__(1, broken_rule)
        self.syncs_always = self.has_damage = self.only_minority_forgets = False
        self.lease = self.loss = self.delay = self.haste = 0

    def crash(self, node=None):
        node.is_up, node.incarnation = False, node.incarnation + 1
        node.resign()
        node.start()

    def without(self, *numbers):
        self.isolated = set(numbers)

    def win(self, number):
        node = self.nodes[number]
        round_ = 1 + max(other.state.promised.round for other in self.nodes)
        self.perform(lambda: node.stand(round_), node.decide, *[node.replicate] * 3)

    def write_at(self, number, *keys):
        node = self.nodes[number]
        if node.serves():
            node.run_turn(set(keys), KEYS)
        self.perform(node.replicate)

    def lose_power(self, *numbers):
        for number in numbers:
            self.rewind(self.nodes[number], self.nodes[number].synced, INTACT if self.syncs_always else RECOVERING)
        if len(numbers) > 1:
            self.excused |= self.turns.keys() - self.stable

    def damage_journal(self, number, kept, keys=None):
        """The node then polls the others."""
        self.rewind(self.nodes[number], kept, DAMAGED, keys)
        self.without()
        self.perform(self.nodes[number].poll)

    def play(self, script):
        """Returns the first violation, or None."""
        try:
            script(self)
            self.finish()
        except Violation as violation:
            return str(violation)
        return None


def replace_the_first_coordinator(world):
    """C still takes itself for the coordinator. Returns how long B's journal was in C's term."""
    world.win(C)
    world.pass_second()
    before = world.nodes[B].synced
    world.without(C)
    world.win(A)
    world.write_at(A, 0)
    return before


def forget_a_term_and_vote(world):
    world.damage_journal(B, replace_the_first_coordinator(world))
    world.without(A)
    world.win(C)


def forget_a_term_and_follow_the_old_one(world):
    world.damage_journal(B, replace_the_first_coordinator(world))
    world.without(A)
    world.perform(*[world.nodes[C].replicate] * 3)
    world.write_at(C, 0)


def lose_an_unsynced_term(world):
    replace_the_first_coordinator(world)
    world.lose_power(B)
    world.without(A)
    world.win(C)


def forget_a_tail(world):
    world.win(A)
    world.without(A)
    world.write_at(A, 0)
    world.win(B)
    world.write_at(B, 0)
    world.damage_journal(A, 0, world.nodes[A].state.keys)


def install_without_catching_up(world):
    """A is cut off just after B has heard from it."""
    world.win(A)
    world.pass_second()
    world.without(C)
    world.write_at(A, 0)
    world.lose_power(B)
    world.without(A)
    world.nodes[B].on_install(A, world.nodes[A].state, world.nodes[A].committed)
    world.win(C)


def elect_during_a_lease(restarted):
    def script(world):
        world.now, world.lease = 10, 3
        world.win(A)
        world.without(A)
        for number in restarted:
            world.crash(world.nodes[number])
        world.win(B)
        world.write_at(B, 0)
        world.nodes[A].read_under_lease(0)
    return script


def roll_back_behind_a_voter_with_a_gap(world):
    world.win(A)
    world.without(C)
    world.write_at(A, 0)
    world.nodes[B].write(is_whole=False)
    world.pass_second()
    world.lose_power(A, B, C)
    world.without(A)
    world.win(C)


def roll_back_after_half_a_repair(winner):
    def script(world):
        world.win(A)
        world.pass_second()
        world.without(C)
        world.write_at(A, 0, 1)
        world.without()
        world.perform(lambda: world.nodes[B].offer(C, 0), world.nodes[C].sync)
        world.lose_power(A, B, C)
        world.win(winner)
    return script


def share_half_a_turn_before_its_sync(world):
    world.syncs_always = True
    world.win(A)
    world.without(C)
    world.haste = 1
    world.write_at(A, 0, 1)
    world.haste = 0
    world.without(A)
    world.perform(lambda: world.nodes[B].offer(C, 0))
    world.lose_power(B)
    world.win(B)


# For each rule, a script that fails without it.
SCRIPTS = {
    "damaged_has_no_vote": forget_a_term_and_vote,
    "damaged_is_replaced": forget_a_tail,
    "damaged_relearns_promise": forget_a_term_and_follow_the_old_one,
    "follower_syncs_term": lose_an_unsynced_term,
    "loss_is_bounded": roll_back_behind_a_voter_with_a_gap,
    "recovers_by_catch_up": install_without_catching_up,
    "repair_ends_whole": roll_back_after_half_a_repair(C),
    "repair_marks_slot": roll_back_after_half_a_repair(A),
    "restart_awaits_lease": elect_during_a_lease(restarted=(B, C)),
    "shared_after_sync": share_half_a_turn_before_its_sync,
    "vote_awaits_lease": elect_during_a_lease(restarted=()),
}
