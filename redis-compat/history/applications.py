"""Workloads whose writes depend on their reads, on keys that all clients of chaos_test.py share.

Their invariants hold on one Redis whichever requests fail, and so in every strictly serializable
history:

- Guarded transfers keep the sum of the accounts, and overdraw none.
- Jobs move between lists, a set, a sorted set and a hash, and each is always in one place.
- A lock hands out fencing tokens, which are unique and grow in real time.
- A session that was logged out stays so, although other clients extend it.
"""

import random
import threading
from collections.abc import Callable, Sequence

Request = Sequence[str | int]
# Sends a pipeline, and returns its outcome (done, refused or uncertain) and its last reply.
Ask = Callable[[list[Request]], tuple[str, object]]

ACCOUNTS = [f"account:{number}" for number in range(6)]
BALANCE = 100
JOBS = 20
PLACES = ["waiting", "active", "checked", "delayed", "results"]

TRANSFER = """
if tonumber(redis.call('get', KEYS[1])) < tonumber(ARGV[1]) then return 0 end
redis.call('decrby', KEYS[1], ARGV[1])
return redis.call('incrby', KEYS[2], ARGV[1])"""
ADVANCE_JOBS = """
local job = redis.call('hkeys', KEYS[5])[1]
if job then redis.call('hdel', KEYS[5], job) redis.call('lpush', KEYS[1], job) end
job = redis.call('zpopmin', KEYS[4])[1]
if job then redis.call('hset', KEYS[5], job, 'done') end
job = redis.call('spop', KEYS[3])
if job then redis.call('zadd', KEYS[4], 0, job) end
job = redis.call('rpop', KEYS[2])
if job then redis.call('sadd', KEYS[3], job) end"""
TAKE_LOCK = """
local token = (redis.call('get', KEYS[2]) or 0) + 1
if not redis.call('set', KEYS[1], token, 'nx', 'px', 5) then return 0 end
redis.call('set', KEYS[2], token)
return token"""


class Applications:
    """The clients' threads share one instance. Its methods return descriptions of violations."""

    def __init__(self) -> None:
        self._mutex = threading.Lock()
        self._tokens = {0}  # those that were acknowledged
        self._highest_token = 0
        self._session = 0  # the number of the newest one
        self._logged_out: list[int] = []

    @staticmethod
    def initial_requests() -> list[Request]:
        jobs = [f"job:{number}" for number in range(JOBS)]
        return [*(("SET", account, BALANCE) for account in ACCOUNTS), ("RPUSH", "waiting", *jobs)]

    def step(self, ask: Ask, choices: random.Random) -> tuple[str, list[str]]:
        """Runs one operation. Returns its outcome and what it has found wrong."""
        kind = choices.randrange(8)
        if kind == 0:
            return self.audit(ask)
        if kind == 1:
            return self._take_lock(ask)
        if kind == 2:
            return self._use_session(ask, choices)
        if kind == 3:
            return self._check_sessions(ask, self._logged_out[-20:])
        amount = choices.randint(1, BALANCE)
        writes: list[Request] = [
            ("EVAL", TRANSFER, 2, *choices.sample(ACCOUNTS, 2), amount),
            ("EVAL", ADVANCE_JOBS, len(PLACES), *PLACES),
            ("LMOVE", "waiting", "active", "RIGHT", "LEFT"),
            ("EXPIRE", f"session:{self._session}", 3600),
        ]
        return ask([choices.choice(writes)])[0], []

    def check_final_state(self, ask: Ask) -> list[str]:
        results = [self.audit(ask), self._check_sessions(ask, self._logged_out)]
        unread = ["the final state cannot be read" for outcome, _ in results if outcome != "done"]
        return unread + [text for _, wrong in results for text in wrong]

    def audit(self, ask: Ask) -> tuple[str, list[str]]:
        highest_token = self._highest_token
        outcome, reply = ask(
            [
                ("MULTI",),
                ("GET", "token"),
                ("MGET", *ACCOUNTS),
                ("LRANGE", "waiting", 0, -1),
                ("LRANGE", "active", 0, -1),
                ("SMEMBERS", "checked"),
                ("ZRANGE", "delayed", 0, -1),
                ("HKEYS", "results"),
                ("EXEC",),
            ]
        )
        if outcome != "done":
            return outcome, []
        assert isinstance(reply, list)
        token, accounts, *places = reply
        balances = [int(balance or 0) for balance in accounts]
        jobs = [job for place in places for job in place]
        wrong = []
        if sum(balances) != BALANCE * len(ACCOUNTS) or min(balances) < 0:
            wrong.append(f"the balances are {balances}")
        if not len(jobs) == len(set(jobs)) == JOBS:
            wrong.append(f"the jobs are in these places: {places}")
        if int(token or 0) < highest_token:
            wrong.append(f"the fencing token has gone back from {highest_token} to {token}")
        return outcome, wrong

    def _take_lock(self, ask: Ask) -> tuple[str, list[str]]:
        highest_before = self._highest_token
        outcome, token = ask([("EVAL", TAKE_LOCK, 2, "lock", "token")])
        if outcome != "done" or token == 0:
            return outcome, []
        assert isinstance(token, int)
        with self._mutex:
            is_repeated = token in self._tokens or token <= highest_before
            self._tokens.add(token)
            self._highest_token = max(self._highest_token, token)
        return outcome, [f"the fencing token {token} was granted again"] if is_repeated else []

    def _use_session(self, ask: Ask, choices: random.Random) -> tuple[str, list[str]]:
        """Logs in, and logs out while the other clients may still extend the session."""
        with self._mutex:
            self._session += 1
            session = self._session
        outcome, _ = ask([("SET", f"session:{session}", choices.random(), "EX", 1800)])
        if outcome == "done":
            outcome, _ = ask([("DEL", f"session:{session}")])
            if outcome == "done":
                self._logged_out.append(session)
        return outcome, []

    @staticmethod
    def _check_sessions(ask: Ask, sessions: list[int]) -> tuple[str, list[str]]:
        outcome, count = ask([("EXISTS", "session:0", *(f"session:{n}" for n in sessions))])
        has_returned = outcome == "done" and count != 0
        return outcome, [f"{count} sessions are back after their logout"] if has_returned else []
