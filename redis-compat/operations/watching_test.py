#!/usr/bin/env python3
"""What a node serves at http-port: health checks, metrics and the page, and to which requests."""

import base64
import contextlib
import http.client
import json
import os
import pathlib
import re
import shutil
import signal
import socket
import ssl
import subprocess
import sys
import tempfile
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from harness import authority, cluster, compat_case
from harness import server as server_module
from harness.waiting import wait_until

ROOT = pathlib.Path(__file__).resolve().parents[2]
CLIENTS = ROOT / "redis-compat" / "clients"
MONITORING = ROOT / "conf" / "monitoring"
WITHIN_S = 30
# With one coordinator, a script without keys would run and be counted there.
SCRIPTS_RUN_LOCALLY = ("coordinators", "spread")
MARKUP = '<img src=x onerror="document.title=1">'
GUARDED = ("/", "/page.mjs", "/metrics", "/api/history", "/api/status", "/api/slowlog", "/api/why?key=k")
# These exist only during a long task, while the cluster follows a master, or with links to other regions.
SOMETIMES_SERVED = {"quorate_progress_left_seconds", "redis_master_link_up", "quorate_master_lag_bytes",
                    "quorate_master_shards", "quorate_master_shards_up"}
SOMETIMES_SERVED |= {"quorate_region_link_up", "quorate_region_lag_seconds", "quorate_region_clock_skew_seconds"}
# These exist only with TLS, or under a memory limit.
SOMETIMES_SERVED |= {"quorate_tls_certificate_expiry_timestamp_seconds", "quorate_container_memory_limit_bytes",
                     "quorate_container_memory_needed_bytes"}


def with_http(node):
    node.http_port = server_module.free_port()
    node.options.append(("http-port", node.http_port))
    return node


def lone_node(**arguments):
    return with_http(server_module.Server(compat_case.binary(), **arguments))


def three_nodes(**arguments):
    nodes = cluster.Cluster(compat_case.binary(), **arguments)
    for node in nodes.nodes:
        with_http(node)
    return nodes


def get(node, path, login=None, tls=None, method="GET", **headers):
    """The status and the body."""
    if login:
        headers["Authorization"] = "Basic " + base64.b64encode(login.encode()).decode()
    where = {"host": node.host, "port": node.http_port, "timeout": WITHIN_S}
    connection = http.client.HTTPSConnection(context=tls, **where) if tls else http.client.HTTPConnection(**where)
    with contextlib.closing(connection):
        connection.request(method, path, headers=headers)
        response = connection.getresponse()
        return response.status, response.read().decode(errors="replace")


def metrics(node):
    """By name with labels."""
    lines = get(node, "/metrics")[1].splitlines()
    return {series: float(value) for series, value in (of.rsplit(" ", 1) for of in lines if of[0] != "#")}


def findings(node):
    """The headlines that the page shows."""
    return [of["problem"] for of in json.loads(get(node, "/api/status")[1])["problems"]]


def promtool(*arguments, text=None):
    done = subprocess.run(["promtool", *arguments], input=text, capture_output=True, text=True, check=False)
    return done.returncode, done.stdout + done.stderr


class Metrics(unittest.TestCase):
    maxDiff = None

    def test_are_true_after_a_known_load(self):
        with lone_node(threads=2, maxmemory="100mb") as node, node.connect() as client, node.connect() as waiter:
            before = metrics(node)
            self.assertEqual(before['redis_db_keys{db="db0"}'], 0)
            client.pipeline([("SET", f"k{i}", "v" * 1000) for i in range(50)])
            client.pipeline([("GET", f"k{i}") for i in range(70)])
            client.pipeline([("SET", "gone", 1, "PX", 1), ("SELECT", 3), ("SET", "a", 1, "EX", 999), ("SET", "b", 1)])
            wait_until("a key has expired", lambda: metrics(node)["redis_expired_keys_total"])
            now, disk = metrics(node), shutil.disk_usage(node.directory)
            waiter.send("BLPOP", "nothing", 0)
            wait_until("a client is blocked", lambda: metrics(node)["redis_blocked_clients"] == 1)
        expected = {
            "redis_up": 1,
            "redis_connected_clients": 2,
            "redis_blocked_clients": 0,
            "redis_connected_slaves": 0,
            "redis_memory_max_bytes": 100 << 20,
            'redis_commands_total{cmd="set"}': 53,
            'redis_command_calls_total{cmd="get"}': 70,
            'redis_db_keys{db="db0"}': 50,
            'redis_db_keys{db="db3"}': 2,
            'redis_db_keys_expiring{db="db0"}': 0,
            'redis_db_keys_expiring{db="db3"}': 1,
            "redis_keyspace_hits_total": 50,
            "redis_keyspace_misses_total": 20,
            "redis_expired_keys_total": 1,
            "redis_evicted_keys_total": 0,
            "quorate_ready": 1,
            "quorate_slots_under_replicated": 0,
            "quorate_backup_last_timestamp_seconds": 0,
            "quorate_disk_size_bytes": disk.total,
        }
        self.assertEqual({name: now[name] for name in expected}, expected)
        self.assertAlmostEqual(now["quorate_disk_free_bytes"], disk.free, delta=2**30)
        grown = {name: now[name] - before[name] for name in before.keys() & now}
        self.assertEqual(grown["redis_commands_processed_total"], 124)
        for name in ("redis_net_input_bytes_total", "redis_net_output_bytes_total"):
            self.assertAlmostEqual(grown[name], 52_000, delta=2_000, msg=name)
        self.assertGreater(grown["redis_memory_used_bytes"], 50_000)
        ratio = now["redis_memory_used_rss_bytes"] / now["redis_memory_used_bytes"]
        self.assertAlmostEqual(now["redis_memory_fragmentation_ratio"], ratio, delta=0.01)
        self.assertLess(now['redis_commands_duration_seconds_total{cmd="set"}'], 1)
        self.assertLess(now["redis_uptime_in_seconds"], 2 * WITHIN_S)

    def test_tell_of_evictions_and_replication(self):
        options = [("maxmemory-policy", "allkeys-lru")]
        with lone_node(maxmemory="8mb", options=options) as master, lone_node() as replica:
            with master.connect() as client, replica.connect() as other:
                # Values that do not shrink.
                client.pipeline([("SET", f"k{i}", os.urandom(10_000)) for i in range(2000)])
                other.call("REPLICAOF", master.host, master.port)
                wait_until("linked", lambda: metrics(replica).get("redis_master_link_up"))
                self.assertIn(metrics(replica)["redis_master_last_io_seconds_ago"], range(11))
                now = metrics(master)
        self.assertEqual(now["redis_connected_slaves"], 1)
        self.assertGreater(now["redis_evicted_keys_total"], 1000)
        self.assertEqual(now["redis_evicted_keys_total"] + now['redis_db_keys{db="db0"}'], 2000)

    def test_and_the_page_tell_of_what_replication_has_left_out(self):
        config = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory())) / "redis.conf"
        config.write_text("rename-command APPEND JSON.APPEND\nrepl-diskless-sync-delay 0\n")
        master = server_module.Server("redis-server", config_file=config)
        with master, lone_node() as replica, master.connect() as client, replica.connect() as other:
            other.call("REPLICAOF", master.host, master.port)
            wait_until("linked", lambda: metrics(replica).get("redis_master_link_up"))
            wait_until("no problem is left", lambda: findings(replica) == [])
            client.call("JSON.APPEND", "k", "v")
            wait_until("a command is left out", lambda: metrics(replica)["quorate_left_out_commands"] == 1)
            self.assertEqual(findings(replica), ["Data of another server was left out (commands: 1, keys: 0)."])

    def test_have_histograms_that_agree_with_the_calls(self):
        # Every node has writes of its own to wait for.
        with three_nodes(options=[("coordinators", "spread")]) as nodes, nodes.nodes[0].connect() as client:
            client.pipeline([("ECHO", i) for i in range(200)])
            client.call("EVAL", "for i = 1, 3e6 do end", 0)
            for i in range(30):
                client.call("SET", f"k{i}", i)
            now = metrics(nodes.nodes[0])
        for family, label, calls in (
            ("redis_commands_latencies_usec", 'cmd="echo"', 200),
            ("quorate_quorum_write_duration_seconds", "", now["quorate_quorum_write_waits_total"]),
        ):
            buckets = [count for series, count in now.items() if series.startswith(f"{family}_bucket{{{label}")]
            self.assertEqual((len(buckets), buckets), (24, sorted(buckets)))
            self.assertGreater(calls, 0)
            self.assertEqual([buckets[-1], now[f"{family}_count" + (label and f"{{{label}}}")]], [calls] * 2)
        took_us = now['redis_commands_latencies_usec_sum{cmd="eval"}']
        for bits in range(23):
            bucket = f'redis_commands_latencies_usec_bucket{{cmd="eval",le="{2**bits}"}}'
            self.assertEqual(now[bucket], took_us < 2**bits, bucket)


class MetricsInPrometheus(unittest.TestCase):
    maxDiff = None

    def test_please_promtool_whatever_errors_scripts_make_up(self):
        with three_nodes(options=[SCRIPTS_RUN_LOCALLY]) as nodes, nodes.nodes[0].connect() as client:
            for code in (b'A"B', b"A\\B", b"A\xffB", b"A%FFB", b"A:B"):
                client.call("EVAL", "return {err = ARGV[1] .. ' text'}", 0, code)
            text = get(nodes.nodes[0], "/metrics")[1]
        self.assertEqual(promtool("check", "metrics", text=text), (0, ""))
        self.assertEqual(len(set(re.findall(r'redis_errors_total\{err="A.+B"\} 1', text))), 5)
        self.assertEqual(promtool("check", "rules", MONITORING / "alerts.yml")[0], 0)
        used = {*re.findall(r"\b(?:redis|quorate)_\w+", "".join(map(pathlib.Path.read_text, MONITORING.iterdir())))}
        self.assertEqual(used - {*re.findall(r"(?m)^(?:# TYPE )?(\w+)", text)} - SOMETIMES_SERVED, set())

    def test_raise_the_alerts_about_disks_copies_sources_and_backups(self):
        series = {
            "quorate_disk_free_bytes": "1000+0x20", "quorate_disk_size_bytes": "1000000+0x20",
            "quorate_slots_under_replicated": "5+0x20", "quorate_master_lag_bytes": "99000000+0x20",
            "quorate_master_shards": "3+0x20", "quorate_master_shards_up": "2+0x20",
            "quorate_backup_last_timestamp_seconds": "60 60 0+0x18",  # The node restarts.
        }
        names = ("DiskLow", "DiskNearlyFull", "SlotsLackCopies", "SourceLags", "SourceLinkDown", "BackupStale")
        firing = f'count(ALERTS{{alertstate="firing", alertname=~"Quorate({"|".join(names)})"}}) or vector(0)'
        test = {
            "interval": "1m",
            "input_series": [{"series": f'{name}{{job="quorate"}}', "values": of} for name, of in series.items()],
            "promql_expr_test": [{"expr": firing, "eval_time": when, "exp_samples": [{"labels": "{}", "value": count}]}
                                 for when, count in (("0m", 0), ("15m", len(names)))],
        }
        self.check_alerts(test)

    def test_of_one_cluster_hide_no_alert_of_another(self):
        backup, lacking = "quorate_backup_last_timestamp_seconds", "quorate_slots_under_replicated"
        for label in ("cluster", "namespace", "service"):
            # Only one node of a cluster serves its backup, and another one may have done so before.
            nodes = (("stale", "60+0x20", 5), ("fresh", "60+60x20", 7), ("fresh", "60+0x20", 7))
            series = [{"series": f'{name}{{job="quorate", instance="{i}", {label}="{cluster}"}}', "values": values}
                      for i, (cluster, times, slots) in enumerate(nodes)
                      for name, values in ((backup, times), (lacking, f"{slots}+0x20"))]
            alerts = (("BackupStale", "stale"), ("SlotsLackCopies", "stale"), ("SlotsLackCopies", "fresh"))
            expected = [{"labels": f'{{alertname="Quorate{alert}", {label}="{cluster}"}}', "value": 1}
                        for alert, cluster in alerts]
            firing = f'count by (alertname, {label}) (ALERTS{{alertstate="firing"}})'
            query = {"expr": firing, "eval_time": "15m", "exp_samples": expected}
            self.check_alerts({"interval": "1m", "input_series": series, "promql_expr_test": [query]})

    def test_raise_the_alerts_about_certificates_and_memory(self):
        expiry, resident = "quorate_tls_certificate_expiry_timestamp_seconds", "redis_memory_used_rss_bytes"
        limit, needed = "quorate_container_memory_limit_bytes", "quorate_container_memory_needed_bytes"
        now_s, fortnight_s = 600, 14 * 86400
        # Each case is one instance, with its metrics and the only alert that it may raise.
        cases = (
            ({expiry: now_s + fortnight_s + 1}, None),
            ({expiry: now_s + fortnight_s}, "CertificateExpiresSoon"),
            ({expiry: now_s + 1}, "CertificateExpiresSoon"),
            ({expiry: now_s}, "CertificateExpired"),
            ({resident: 5000}, None),
            ({resident: 890, limit: 1000, needed: 1000, "quorate_maxmemory_reached": 0}, None),
            ({resident: 910, limit: 1000}, "MemoryNearContainerLimit"),
            ({resident: 100, limit: 1000, needed: 1001}, "MaxmemoryDoesNotFit"),
            ({"quorate_maxmemory_reached": 1}, "WritesRefused"),
        )
        series = [{"series": f'{name}{{job="quorate", instance="{i}"}}', "values": f"{value}+0x10"}
                  for i, (values, _) in enumerate(cases) for name, value in values.items()]
        expected = [{"labels": f'{{alertname="Quorate{alert}", instance="{i}"}}', "value": 1}
                    for i, (_, alert) in enumerate(cases) if alert]
        firing = 'count by (alertname, instance) (ALERTS{alertstate="firing"})'
        query = {"expr": firing, "eval_time": f"{now_s}s", "exp_samples": expected}
        self.check_alerts({"interval": "1m", "input_series": series, "promql_expr_test": [query]})

    def check_alerts(self, test):
        with tempfile.NamedTemporaryFile("w") as file:
            json.dump({"rule_files": [str(MONITORING / "alerts.yml")], "tests": [test]}, file)
            file.flush()
            code, said = promtool("test", "rules", file.name)
        self.assertEqual(code, 0, said)

    def test_of_the_dashboard_are_asked_for_in_promql(self):
        panels = json.loads((MONITORING / "grafana-dashboard.json").read_text())["panels"]
        queries = [of["expr"].replace("$__rate_interval", "1m") for panel in panels for of in panel["targets"]]
        rules = [{"record": f"panel:{i}", "expr": query} for i, query in enumerate(queries)]
        with tempfile.NamedTemporaryFile("w") as file:
            json.dump({"groups": [{"name": "panels", "rules": rules}]}, file)
            file.flush()
            code, said = promtool("check", "rules", file.name)
        self.assertEqual(code, 0, said)


class Health(unittest.TestCase):
    def test_follows_a_cluster_through_failures_and_restarts(self):
        with three_nodes() as nodes:
            first, second, third = nodes.nodes
            wait_until("all are ready", lambda: all(get(node, "/readyz") == (200, "yes\n") for node in nodes.nodes))
            third.kill()
            wait_until("two healthy members", lambda: metrics(first)["quorate_members_healthy"] == 2)
            self.assertEqual(metrics(first)["quorate_slots_under_replicated"], 16384)
            unwell = [of for of, value in metrics(first).items() if of.startswith("quorate_peer_healthy") and not value]
            self.assertRegex("".join(unwell), f'^[^,]*,address="{third.host}:{third.port}"}}$')
            self.assertEqual(get(first, "/readyz")[0], 200)
            second.process.send_signal(signal.SIGSTOP)
            wait_until("not ready", lambda: get(first, "/readyz") == (503, "no\n"))
            self.assertEqual(get(first, "/healthz"), (200, "yes\n"))
            self.assertEqual(metrics(first)["quorate_slots_without_quorum"], 16384)
            second.process.send_signal(signal.SIGCONT)
            third.start()
            wait_until("all are ready", lambda: all(get(node, "/readyz")[0] == 200 for node in nodes.nodes))

    def test_new_nodes_that_are_ready_survive_the_loss_of_the_first(self):
        for threads in (1, 2):
            with self.subTest(threads=threads), cluster.Cluster(compat_case.binary(), 1, threads=threads) as nodes:
                keys = [f"key:{number}" for number in range(100)]
                with nodes.connect() as connection:
                    connection.pipeline([("SET", key, 1) for key in keys])
                joined = [nodes.join(), nodes.join()]
                wait_until("all are ready", lambda: nodes.agreed() and all(
                    node.info("progress")["readiness"] == "ready" for node in joined), WITHIN_S, 0.002)
                nodes.nodes[0].kill()
                with joined[0].connect() as connection:
                    wait_until("writes", lambda: all(
                        reply == b"OK" for reply in connection.pipeline([("SET", "new:" + key, 1) for key in keys])))
                    self.assertEqual(connection.call("EXISTS", *keys), len(keys))

    def test_is_no_until_a_node_has_joined(self):
        node = lone_node(options=[("cluster-seeds", f"127.0.0.1:{server_module.free_port()}")])
        with contextlib.closing(node), node.launch():
            wait_until("listening", lambda: "Listening for HTTP" in node.log())
            self.assertEqual((get(node, "/healthz")[0], get(node, "/readyz")[0]), (200, 503))
            self.assertIn('readiness="joining"', get(node, "/metrics")[1])

    def test_is_answered_beside_silent_connections_and_after_bad_requests(self):
        with lone_node() as node, contextlib.ExitStack() as stack:
            for _ in range(300):
                stack.enter_context(socket.create_connection((node.host, node.http_port)))
            for request, status in (
                (b"*1\r\n$4\r\nPING\r\n\r\n", 400),
                (b"GET /api/why?key=%f HTTP/1.1\r\n\r\n", 400),
                (b"GET / HTTP/1.1\r\nX: " + b"x" * 16384, 431),
                (b"DELETE /metrics HTTP/1.1\r\n\r\n", 405),
                (b"GET /../../etc/passwd HTTP/1.0\r\n\r\n", 404),
                (b"GET /api/why?key=k&db=16 HTTP/1.0\r\n\r\n", 400),
            ):
                with socket.create_connection((node.host, node.http_port), WITHIN_S) as raw:
                    raw.sendall(request)
                    self.assertEqual(raw.recv(12), b"HTTP/1.1 %d" % status, request[:30])
            self.assertEqual(get(node, "/healthz", method="HEAD"), (200, ""))

    def test_of_a_port_that_is_taken_leaves_a_server(self):
        with lone_node() as first:
            with server_module.Server(compat_case.binary(), options=[("http-port", first.http_port)]) as second:
                self.assertIn("No metrics, health checks and page", second.log())


class Guards(unittest.TestCase):
    def statuses(self, node, **arguments):
        return [get(node, path, **arguments)[0] for path in GUARDED]

    def test_all_but_health_needs_the_password_and_a_users_permission(self):
        with lone_node(password="pass:word") as node, node.connect() as client:
            self.assertEqual([get(node, path)[0] for path in ("/healthz", "/readyz")], [200, 200])
            self.assertEqual(self.statuses(node), [401] * 7)
            self.assertEqual(self.statuses(node, login=":wrong"), [401] * 7)
            self.assertIn(b"HTTP", client.call("ACL", "LOG")[0])
            self.assertEqual(self.statuses(node, login="default:pass:word"), [200] * 7)
            self.assertEqual(self.statuses(node, Authorization="Bearer pass:word"), [200] * 7)
            client.call("ACL", "SETUSER", "scraper", "on", ">its", "+info")
            self.assertEqual(self.statuses(node, login="scraper:its"), [200, 200, 200, 200, 200, 403, 403])
            client.call("ACL", "SETUSER", "scraper", "off")
            self.assertEqual(self.statuses(node, login="scraper:its"), [401] * 7)

    def test_without_a_password_a_foreign_name_gets_metrics_only(self):
        with lone_node(options=[("protected-mode", "no")]) as node, node.connect() as client:
            self.assertEqual(self.statuses(node, Host="localhost:9121"), [200] * 7)
            self.assertEqual(self.statuses(node, Host="foreign.example"), [403, 403, 200, 403, 403, 403, 403])
            client.call("CONFIG", "SET", "requirepass", "secret")
            self.assertEqual(self.statuses(node, login=":secret", Host="foreign.example"), [200] * 7)

    def test_all_but_health_needs_tls_where_there_is_some(self):
        with tempfile.TemporaryDirectory() as folder:
            signer = authority.Authority(pathlib.Path(folder), "test")
            certificate, key = signer.sign("node")
            options = [("tls-port", server_module.free_port()), ("tls-auth-clients", "no")]
            with lone_node(options=[*options, ("tls-cert-file", certificate), ("tls-key-file", key)]) as node:
                for _ in range(300):
                    self.enterContext(socket.create_connection((node.host, node.http_port)))
                tls = ssl.create_default_context(cafile=signer.certificate)
                self.assertEqual([get(node, "/readyz", tls=of)[0] for of in (None, tls)], [200, 200])
                self.assertEqual(self.statuses(node), [403] * 7)
                self.assertEqual(self.statuses(node, tls=tls), [200] * 7)
                self.assertEqual(get(node, "/chart.min.js", tls=tls)[1].count("Chart.js v"), 1)


class Page(unittest.TestCase):
    def test_names_what_is_down_large_and_slow_and_shows_names_as_text(self):
        with three_nodes(password="secret", options=[("slowlog-log-slower-than", 0), SCRIPTS_RUN_LOCALLY]) as nodes:
            first, _, third = nodes.nodes
            with first.connect() as client:
                client.call("CLIENT", "SETNAME", "<b>worker</b>")
                client.pipeline([("SET", f"k{i}", "v" * i) for i in range(100)])
                client.call("SET", MARKUP, "v" * 1_000_000)
                client.call("HOTKEYS", "START", "METRICS", 2, "CPU", "NET")
                client.call("EVAL", "for i = 1, 3e7 do end", 0)
                third.kill()
                wait_until("a surviving node reads the key", lambda: client.call("STRLEN", MARKUP) == 1_000_000)
                facts = {"url": f"http://{first.host}:{first.http_port}/", "password": "secret", "key": MARKUP}
                facts["down"] = f"{third.host}:{third.port}"
                browser = ["node", CLIENTS / "page_in_browser.mjs"]
                subprocess.run(browser, env={**os.environ, "QUORATE_TEST_PAGE": json.dumps(facts)}, check=True)


if __name__ == "__main__":
    compat_case.main()
