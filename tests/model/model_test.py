"""Runs seeded histories of the protocol's model, and checks that they notice each rule that is left out.

QUORATE_SEEDS, QUORATE_FIRST_SEED and QUORATE_SEED work as in the simulator (tests/simulator/seeds.h).
"""

import os
import pathlib
import re
import unittest

from scenarios import SCRIPTS, Scenario
from world import World

USUAL_SEEDS, FULL_SEEDS = 600, 10_000
RARE_BRANCHES = {"damage", "divergence", "read", "recovery", "rollback", "successor"}
# For each rule without a script, a history that fails without it.
SEEDS_OF_MUTANTS = {
    "awaits_term": 966,
    "diverged_is_replaced": 3,
    "gap_ends_whole": 99,
    "minority_never_loses": 75,
    "old_tail_is_discarded": 0,
    "only_whole": 3,
    "power_loss_is_noticed": 1,
    "predecessors_vote": 24,
    "quarantine": 567,
    "quarantined_is_no_source": 51,
    "recovering_is_no_witness": 51,
    "recovering_is_not_read": 965,
    "restart_awaits_lease": 27,
    "sent_after_sync": 0,
    "tail_is_withheld": 21,
    "uncommitted_gap_is_refused": 156,
    "vote_awaits_lease": 27,
    "winner_fetches_all": 0,
    "winner_syncs": 2,
}


def seeds():
    if "QUORATE_SEED" in os.environ:
        return [int(os.environ["QUORATE_SEED"])]
    first = int(os.environ.get("QUORATE_FIRST_SEED", 1))
    return range(first, first + (FULL_SEEDS * int(os.environ.get("QUORATE_SEEDS", 0)) or USUAL_SEEDS))


class Model(unittest.TestCase):
    def test_no_history_breaks_an_invariant(self):
        reached = set()
        for seed in seeds():
            world = World(seed)
            self.assertIsNone(world.run(), f"QUORATE_SEED={seed}")
            reached |= world.reached
        if len(seeds()) > 1:
            self.assertEqual(reached, RARE_BRANCHES)

    def test_each_rule_is_needed(self):
        sources = "".join(path.read_text() for path in pathlib.Path(__file__).parent.glob("*.py"))
        self.assertEqual(set(re.findall(r'obeys\("(\w+)"\)', sources)), {*SEEDS_OF_MUTANTS, *SCRIPTS})
        for rule, seed in SEEDS_OF_MUTANTS.items():
            with self.subTest(rule):
                self.assertIsNone(World(seed).run())
                self.assertIsNotNone(World(seed, broken_rule=rule).run())
        for rule, script in SCRIPTS.items():
            with self.subTest(rule):
                self.assertIsNone(Scenario().play(script))
                self.assertIsNotNone(Scenario(broken_rule=rule).play(script))


if __name__ == "__main__":
    unittest.main()
