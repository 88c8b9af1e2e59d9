"""The base class of the tests of linked regions."""

import itertools

from harness import compat_case, regions, wire
from harness.load_generator import LoadGenerator, OnDisconnect
from harness.replication_case import ReplicationCase
from harness.waiting import wait_until


class RegionCase(ReplicationCase):
    def region(self, name, nodes=1, **arguments):
        region = regions.Region(compat_case.binary(), name, nodes, **arguments)
        self.addCleanup(region.close)
        return region

    def assert_equal_regions(self, eu, us, within_s=60):
        regions.heal(eu, us, within_s=within_s)
        self.assertEqual(regions.differences(eu.node(), us.node()), "")

    def wait_for_error(self, region, state, text):
        def has_error():
            link = region.link()
            return link["state"] == state and text in link["error"]

        wait_until(text, has_error, details=region.link)


class Tally(LoadGenerator):
    """One client for each region. It increments a counter, writes keys once, and deletes every other key."""

    def __init__(self, *sites):
        self.acknowledged = {site: 0 for site in sites}
        self.uncertain = dict(self.acknowledged)
        self.exists = {}
        self._numbers = {site: itertools.count() for site in sites}
        super().__init__(sites, self._write, 0.002, OnDisconnect.RECONNECT)

    def _write(self, client):
        site, connection = client.target, client.connection
        number = next(self._numbers[site])
        self.uncertain[site] += 1
        reply = connection.call("INCR", "tally")
        self.uncertain[site] -= not str(reply).startswith("UNCERTAIN")
        self.acknowledged[site] += not isinstance(reply, wire.ReplyError)
        if connection.call("SET", f"{site.name}:{number}", "v") == b"OK":
            self.exists[f"{site.name}:{number}"] = 1
        old = f"{site.name}:{number // 2}"
        if number % 4 == 0 and self.exists.pop(old, 0) and connection.call("DEL", old) == 1:
            self.exists[old] = 0

    def check(self, case):
        least = sum(self.acknowledged.values())
        for site in self.acknowledged:
            case.assertIn(int(site.call("GET", "tally")), range(least, least + sum(self.uncertain.values()) + 1))
            with site.node().connect() as connection:
                found = connection.pipeline([("EXISTS", key) for key in self.exists])
            case.assertEqual([key for key, reply in zip(self.exists, found) if reply != self.exists[key]], [])
