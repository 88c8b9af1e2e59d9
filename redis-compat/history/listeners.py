"""Clients that rely on more than keys: subscribers, client-side caches, watches, WAIT and blocked workers.

Each node gets one client of each kind. `wrong` lists what no fault excuses. `errors` lists error replies, closed
connections and needless aborts, which the clients of a failing node may see.
"""

import contextlib
import dataclasses
import itertools
import time

from harness import wire
from harness.load_generator import LoadGenerator
from harness.waiting import wait_until

SCRIPT = "redis.call('incr', KEYS[1]) redis.call('setex', KEYS[2], 60, 1) return redis.call('publish', unpack(ARGV))"
PAUSE_S = 0.02
STALE_USES_MAX = 100  # two seconds, unless the client waits for a reply
WITHIN_S = 30


class Refused(Exception):
    pass


def checked(connection, *requests):
    """Sends a pipeline, and returns its last reply."""
    replies = connection.pipeline(list(requests))
    for request, reply in zip(requests, replies):
        if isinstance(reply, wire.ReplyError):
            raise Refused(f"{request[0]} gets {reply}")
    return replies[-1]


def pushes_before(connection, *request):
    connection.send(*request)
    pushes = []
    while isinstance(reply := connection.read(), wire.Push):
        pushes.append(reply)
    if isinstance(reply, wire.ReplyError):
        raise Refused(f"{request[0]} gets {reply}")
    return pushes


@dataclasses.dataclass
class Subscription:
    first_number: int  # Messages with lower numbers may precede it.
    received: list = dataclasses.field(default_factory=list)
    is_open: bool = True


class Listeners:
    """The clients run while the `with` block does. `nodes` may change meanwhile. A role yields after each step."""

    def __init__(self, nodes, name):
        self.errors, self.wrong = [], []
        self._nodes, self._name, self._numbers = nodes, name, itertools.count()
        self._subscriptions, self._published = [], []  # The latter has the acknowledged messages of each connection.
        self._pushed, self._popped, self._without_data, self._failed_pops = set(), [], set(), []
        self._steps = {}

    def __enter__(self):
        with self._nodes[0].connect() as connection:
            checked(connection, ("CONFIG", "SET", "notify-keyspace-events", "K$", "NODES", "ALL"))
        with contextlib.ExitStack() as stack:
            self._start(stack, self._subscribe, self._work)
            stack.callback(self._check_deliveries)  # By then the senders have ended, and the receivers still run.
            self._start(stack, self._publish, self._cache, self._watch, self._produce)
            wait_until("the listeners run", lambda: min(self._steps.values()) >= 2, WITHIN_S,
                       details=lambda: self.errors)
            self._stack = stack.pop_all()
        return self

    def __exit__(self, *_):
        self._stack.close()

    def _start(self, stack, *roles):
        clients = list(itertools.product(roles, range(len(self._nodes))))
        self._steps |= dict.fromkeys(clients, 0)
        runs = [stack.enter_context(contextlib.closing(self._run(*client))) for client in clients]
        stack.enter_context(LoadGenerator(runs, lambda client: next(client.target)))

    def _check_deliveries(self):
        deadline = time.monotonic() + WITHIN_S
        while any(self._violations()) and time.monotonic() < deadline:
            time.sleep(0.1)
        self.wrong += self._violations()

    def _connect(self, index):
        nodes = list(self._nodes)
        return nodes[index % len(nodes)].connect(protocol=3)

    def _run(self, role, index):
        while True:
            try:
                with self._connect(index) as connection:
                    for _ in role(connection, index):
                        self._steps[role, index] += 1
                        yield
            except (OSError, Refused, wire.ProtocolBroken) as error:
                self.errors.append(f"{role.__name__[1:]}: {error}")
                time.sleep(0.2)
                yield

    def _new_key(self):
        return f"{self._name}-{next(self._numbers)}".encode()

    def _subscribe(self, connection, _):
        checked(connection, ("PSUBSCRIBE", f"*{self._name}/*"))
        subscription = Subscription(next(self._numbers))
        self._subscriptions.append(subscription)
        try:
            while True:
                time.sleep(PAUSE_S)
                for _, _, channel, text in pushes_before(connection, "PING"):
                    subscription.received.append((int(channel.split(b"/")[1]), text))
                yield
        finally:
            subscription.is_open = False

    def _publish(self, connection, index):
        published = []
        self._published.append(published)
        while True:
            time.sleep(PAUSE_S)
            first, second = next(self._numbers), next(self._numbers)
            key = f"{self._name}/{first}"
            checked(connection, ("EVAL", SCRIPT, 2, f"{self._name}-count-{index}", key, key, "script"),
                    ("PUBLISH", f"{self._name}/{second}", "plain"))
            published += [(first, b"set"), (first, b"script"), (second, b"plain")]
            yield

    def _cache(self, connection, index):
        """Each key is cached for a while before it changes through another node."""
        checked(connection, ("CLIENT", "TRACKING", "ON"))
        cached = []

        def use(*request):
            for _, keys in pushes_before(connection, *request):
                cached[:] = [key for key in cached if keys is not None and key not in keys]

        with self._connect(index + 1) as writer:
            while True:
                while len(cached) < 20:
                    use("GET", key := self._new_key())
                    cached.append(key)
                checked(writer, ("SETEX", key := cached[0], 60, 1))
                for _ in range(STALE_USES_MAX):
                    time.sleep(PAUSE_S)
                    use("PING")
                    if key not in cached:
                        break
                else:
                    self.wrong.append(f"{cached.pop(0)} stays stale")
                yield

    def _watch(self, connection, _):
        for changes in itertools.cycle((False, False, True)):
            key = self._new_key()
            checked(connection, ("WATCH", key), *([("SET", key, 1), ("DEL", key)] if changes else []))
            time.sleep(5 * PAUSE_S)
            has_aborted = checked(connection, ("MULTI",), ("SETEX", self._new_key(), 60, 1), ("EXEC",)) is None
            if changes and not has_aborted:
                self.wrong.append(f"WATCH has missed a change of {key}")
            elif has_aborted and not changes:
                self.errors.append(f"WATCH of {key} aborts without a change")
            yield

    def _produce(self, connection, _):
        while True:
            time.sleep(PAUSE_S)
            job = self._new_key()
            if checked(connection, ("SET", job, "data"), ("LPUSH", self._name, job), ("WAIT", 1, 5000)) == 0:
                self.errors.append("WAIT returns 0")
            self._pushed.add(job)
            yield

    def _work(self, connection, _):
        while True:
            try:
                reply = checked(connection, ("BRPOP", self._name, 0.3))
            except (OSError, Refused) as error:
                if isinstance(error, OSError) or "UNCERTAIN" in str(error):
                    self._failed_pops.append(error)
                raise
            if reply is not None:
                self._popped.append(reply[1])
                if checked(connection, ("DEL", reply[1])) == 0:
                    self._without_data.add(reply[1])
            yield

    def _violations(self):
        for subscription in self._subscriptions:
            yield from self._check_subscription(subscription)
        popped = list(self._popped)
        if len(set(popped)) != len(popped):
            yield "a job is popped twice"
        if len(lost := self._pushed - set(popped)) > len(self._failed_pops):
            yield f"{len(lost)} jobs reach no worker, although only {len(self._failed_pops)} pops have failed"
        if early := self._pushed & self._without_data:
            yield f"{early} are popped before their data exists"

    def _check_subscription(self, subscription):
        received = list(subscription.received)
        if len(set(received)) != len(received):
            yield "a message arrives twice"
        for published, of_events in itertools.product(self._published, (False, True)):
            due = [each for each in published
                   if each[0] > subscription.first_number and (each[1] == b"set") == of_events]
            arrived = list(filter(set(due).__contains__, received))
            if arrived != sorted(arrived) and not of_events:
                yield "a message overtakes an earlier one"
            if subscription.is_open and (missing := set(due) - set(arrived)):
                yield f"an open connection has missed {len(missing)} messages, from {min(missing)} on"
