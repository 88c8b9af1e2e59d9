"""Runs seeded histories of the protocol's model, and checks that they notice each rule that is left out.

QUORATE_SEEDS, QUORATE_FIRST_SEED and QUORATE_SEED work as in the simulator (tests/simulator/seeds.h).
"""

import os
import pathlib
import re
import unittest

from scenarios import SCRIPTS, Scenario
from succession import Succession
from world import World

USUAL_SEEDS, FULL_SEEDS = 600, 10_000
RARE_BRANCHES = {"damage", "divergence", "read", "recovery", "rollback"}
# For each rule without a script, a history that fails without it.
SEEDS_OF_MUTANTS = {
    "awaits_term": 394,
    "diverged_is_replaced": 147,
    "gap_ends_whole": 307,
    "minority_never_loses": 45,
    "old_tail_is_discarded": 52,
    "only_whole": 103,
    "power_loss_is_noticed": 1,
    "quarantine": 502,
    "quarantined_is_no_source": 103,
    "recovering_is_no_witness": 91,
    "recovering_is_not_read": 1177,
    "sent_after_sync": 472,
    "tail_is_withheld": 94,
    "uncommitted_gap_is_refused": 81,
    "winner_fetches_all": 1,
    "winner_syncs": 2,
}
RARE_BRANCHES_OF_MOVES = {"closed tail", "merge", "move", "split"}
SEEDS_OF_MUTANTS_OF_MOVES = {
    "closed_tail_is_discarded": 205,
    "closing_needs_majority": 1560,
    "closing_voter_elects_no_server": 18,
    "handover_awaits_successors": 0,
    "predecessor_is_closed": 6,
    "slots_outlast_handover": 3,
    "source_is_final": 114,
    "voter_catches_up": 16,
}


def seeds():
    if "QUORATE_SEED" in os.environ:
        return [int(os.environ["QUORATE_SEED"])]
    first = int(os.environ.get("QUORATE_FIRST_SEED", 1))
    return range(first, first + (FULL_SEEDS * int(os.environ.get("QUORATE_SEEDS", 0)) or USUAL_SEEDS))


class Model(unittest.TestCase):
    def check_histories(self, model, rare_branches):
        reached = set()
        for seed in seeds():
            world = model(seed)
            self.assertIsNone(world.run(), f"QUORATE_SEED={seed}")
            reached |= world.reached
        if len(seeds()) > 1:
            self.assertEqual(reached, rare_branches)

    def test_no_history_breaks_an_invariant(self):
        self.check_histories(World, RARE_BRANCHES)

    def test_no_move_breaks_an_invariant(self):
        self.check_histories(Succession, RARE_BRANCHES_OF_MOVES)

    def test_each_rule_is_needed(self):
        sources = "".join(path.read_text() for path in pathlib.Path(__file__).parent.glob("*.py"))
        self.assertEqual(set(re.findall(r'obeys\("(\w+)"\)', sources)),
                         {*SEEDS_OF_MUTANTS, *SEEDS_OF_MUTANTS_OF_MOVES, *SCRIPTS})
        for model, mutants in ((World, SEEDS_OF_MUTANTS), (Succession, SEEDS_OF_MUTANTS_OF_MOVES)):
            for rule, seed in mutants.items():
                with self.subTest(rule):
                    self.assertIsNone(model(seed).run())
                    self.assertIsNotNone(model(seed, broken_rule=rule).run())
        for rule, script in SCRIPTS.items():
            with self.subTest(rule):
                self.assertIsNone(Scenario().play(script))
                self.assertIsNotNone(Scenario(broken_rule=rule).play(script))


if __name__ == "__main__":
    unittest.main()
