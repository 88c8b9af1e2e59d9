#!/usr/bin/env python3
"""redis-py as it is used with Redis Sentinel, on a cluster whose nodes have a sentinel-port: it finds
a master, and another one when that is killed."""

import argparse
import pathlib
import sys
import tempfile
import time

import redis
import redis.sentinel

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from harness import authority
from harness import cluster as cluster_module
from harness import server as server_module

MASTER = "mymaster"
FAILOVER_WITHIN_S = 10


def check(what, holds):
    if not holds:
        raise SystemExit(f"FAILED: {what}")


def check_tls(servers, sentinels):
    """The same ports take clients with TLS, and name them the masters' ports for TLS."""
    with tempfile.TemporaryDirectory(prefix="quorate-tls-") as folder:
        signer = authority.Authority(pathlib.Path(folder), "ours")
        certificate, key = signer.sign("server")
        ports = [server_module.free_port() for _ in servers.nodes]
        for node, port in zip(servers.nodes, ports):
            with node.connect() as connection:
                files = ("tls-cert-file", certificate, "tls-key-file", key)
                settings = (*files, "tls-auth-clients", "no", "tls-port", port)
                check("TLS is on", connection.call("CONFIG", "SET", *settings) == b"OK")
        over_tls = {"ssl": True, "ssl_ca_certs": str(signer.certificate), "socket_timeout": 2}
        sentinel = redis.sentinel.Sentinel(sentinels, sentinel_kwargs=over_tls, **over_tls)
        deadline = time.monotonic() + FAILOVER_WITHIN_S
        while sentinel.discover_master(MASTER)[1] not in ports and time.monotonic() < deadline:
            time.sleep(0.05)
        check("GET over TLS", sentinel.master_for(MASTER).get("key") == b"value")
        for node in servers.nodes:
            with node.connect() as connection:
                check("TLS is off", connection.call("CONFIG", "SET", "tls-port", 0) == b"OK")


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--server", required=True)
    servers = cluster_module.Cluster(parser.parse_args().server, nodes=3)
    ports = [server_module.free_port() for _ in servers.nodes]
    for node, port in zip(servers.nodes, ports):
        node.options.append(("sentinel-port", port))
    with servers:
        own_ports = {node.port for node in servers.nodes}
        sentinels = [(node.host, port) for node, port in zip(servers.nodes, ports)]
        sentinel = redis.sentinel.Sentinel(sentinels, socket_timeout=2)
        _, first = sentinel.discover_master(MASTER)
        for each in sentinel.sentinels:
            check("all name the same master", each.sentinel_master(MASTER)["port"] == first)
            check("and all other Sentinels", len(each.sentinel_sentinels(MASTER)) == 2)
        others = own_ports - {first}
        check("the others are replicas", {port for _, port in sentinel.discover_slaves(MASTER)} == others)
        for port in own_ports:
            with redis.Redis(port=port) as data:
                role = data.execute_command("ROLE")
                listed = [b"master"] if port == first else [b"slave", b"127.0.0.1", first, b"connected"]
                check("ROLE agrees with the Sentinels", role[:len(listed)] == listed)
                check("INFO passes a health check", data.info("replication")["role"] == "master")
        check("SET by who reads", sentinel.slave_for(MASTER).set("key", "old"))
        master = sentinel.master_for(MASTER, socket_timeout=2)
        check("SET", master.set("key", "value"))
        check_tls(servers, sentinels)

        lives = next(node for node in servers.nodes if node.port != first)
        listener = redis.Redis(port=ports[servers.nodes.index(lives)]).pubsub()
        listener.subscribe("+switch-master")
        listener.get_message(timeout=FAILOVER_WITHIN_S)
        next(node for node in servers.nodes if node.port == first).kill()
        deadline = time.monotonic() + FAILOVER_WITHIN_S
        value = None
        while value is None and time.monotonic() < deadline:
            try:
                value = master.get("key")
            except redis.RedisError:
                time.sleep(0.05)
        check("what was written is there when the master is gone", value == b"value")
        _, second = sentinel.discover_master(MASTER)
        check("another one is the master", second in others)

        told = listener.get_message(timeout=FAILOVER_WITHIN_S)
        switch = f"{MASTER} {lives.host} {first} {lives.host} {second}"
        check("who listens is told", told is not None and told["data"].decode() == switch)

        port = ports[servers.nodes.index(lives)]
        with redis.Redis(port=port) as asked:
            ask = asked.execute_command
            check("an unknown name", ask("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "x") is None)
        with redis.Redis(port=lives.port) as data:
            try:
                data.execute_command("SENTINEL", "MASTERS")
                check("the port for data is no Sentinel", False)
            except redis.ResponseError as error:
                check("the error is Redis's", "unknown command" in str(error))


if __name__ == "__main__":
    main()
