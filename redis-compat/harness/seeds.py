"""The default seed of the tests' random choices. `scripts/test --long` sets a new one in each run."""

import os

FIRST_SEED = int(os.environ.get("QUORATE_FIRST_SEED", "1"))
