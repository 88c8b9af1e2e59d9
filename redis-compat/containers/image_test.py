#!/usr/bin/env python3
"""Services that were written for the images of Redis, Valkey, Redis Stack and Bitnami run with Quorate's (image.py).
They demand their password, find their volume, give up root and become healthy, or they say why they do not start."""

import os
import pathlib
import shlex
import signal
import sys
import tempfile
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from containers import image
from harness import compat_case, skips
from harness import server as server_module
from harness.authority import Authority
from harness.waiting import wait_until

PASSWORD = "s3cret"
LOGIN = f"--no-auth-warning -a {PASSWORD}"
REQUIREPASS = f"requirepass {PASSWORD}\n"
BITNAMI_CONF = "/opt/bitnami/redis/mounted-etc"
CACHE = ["--save", "", "--appendonly", "no"]
DAC_OVERRIDE = 2

IMAGE = None


def setUpModule():
    global IMAGE
    folder = tempfile.TemporaryDirectory()
    unittest.addModuleCleanup(folder.cleanup)
    os.umask(0o022)
    IMAGE = image.Image(pathlib.Path(folder.name), compat_case.binary())


class ImageCase(unittest.TestCase):
    def folder(self, owner=0):
        path = pathlib.Path(tempfile.mkdtemp(dir=IMAGE.folder))
        path.chmod(0o755)
        os.chown(path, owner, 0)
        return path

    def file(self, text, mode=0o644):
        path = self.folder() / "file"
        path.write_text(text)
        path.chmod(mode)
        return path

    def launch(self, *command, **how):
        container = image.Container(IMAGE, command, **how)
        self.addCleanup(container.stop)
        return container

    def start(self, *command, **how):
        container = self.launch(*command, **how)
        wait_until("a healthy container", lambda: not container.is_running() or self.is_healthy(container),
                   details=container.log)
        self.assertTrue(container.is_running(), container.log())
        return container

    def is_healthy(self, container):
        try:
            return container.run(IMAGE.health_check).returncode == 0
        except (OSError, ValueError):
            return False  # It has ended.

    def cli(self, container, arguments):
        return container.run(f"redis-cli {arguments}").stdout.strip()

    def assert_protected(self, container):
        self.assertIn("NOAUTH", self.cli(container, "set key value"))
        self.assertEqual(self.cli(container, f"{LOGIN} set key value"), "OK")
        container.stop()

    def assert_refused(self, cause, *command, **how):
        container = self.launch(*command, **how)
        self.assertEqual(container.wait(), 1)
        self.assertIn(cause, container.log())

    def identity(self, container):
        """Returns the user and the capabilities of the container's first process."""
        lines = pathlib.Path(f"/proc/{container.pid()}/status").read_text().splitlines()
        status = {line.split()[0]: line.split()[1:] for line in lines}
        return int(status["Uid:"][0]), int(status["CapPrm:"][0], 16)

    def certificates(self):
        """Returns mounts with a certificate, its authority and its key, which only root can read."""
        authority = Authority(self.folder(), "authority")
        certificate, key = authority.sign("server")
        os.chmod(key, 0o600)
        paths = {"/tls/crt": certificate, "/tls/key": key, "/tls/ca": authority.certificate}
        return {path: pathlib.Path(source) for path, source in paths.items()}


class Protections(ImageCase):
    def test_every_name_of_the_server_demands_the_password(self):
        names = ["redis-server", "valkey-server", "redis-stack-server", "quorate-server", "docker-entrypoint.sh"]
        names += ["/usr/local/bin/redis-server", "/opt/redis-stack/bin/redis-server", "/entrypoint.sh", "/run.sh"]
        names += ["/opt/bitnami/scripts/redis/run.sh", "/opt/bitnami/valkey/bin/valkey-server"]
        names += ["/usr/bin/redis-server"] if IMAGE.is_built else []
        for name in names:
            with self.subTest(name):
                self.assert_protected(self.start(entrypoint=[name], environment={"REDIS_PASSWORD": PASSWORD}))

    def test_every_way_to_start_it_demands_the_password(self):
        bitnami = [f"/opt/bitnami/scripts/valkey/{name}.sh" for name in ("entrypoint", "run")]
        shells = [["sh", "-c", script] for script in ("redis-server; exit", "echo 'port 6379' | valkey-server -")]
        for command in (["/usr/local/bin/redis-server"], *shells, bitnami):
            with self.subTest(command):
                self.assert_protected(self.start(*command, environment={"REDIS_ARGS": f"--requirepass {PASSWORD}"}))

    def test_every_variable_gives_the_password(self):
        flags = f"--save ''\n  --requirepass {PASSWORD} --appendonly yes"
        mounts = {"/secret": self.file(PASSWORD + "\n", 0o600), "/more": self.file(REQUIREPASS)}
        mounts["/acl"] = self.file(f"user default on >{PASSWORD} ~* +@all\n")
        for name, value in {
            "VALKEY_PASSWORD": PASSWORD,
            "REDIS_PASSWORD_FILE": "/secret",
            "VALKEY_EXTRA_FLAGS": flags,
            "REDIS_EXTRA_FLAGS": flags,
            "REDIS_ACLFILE": "/acl",
            "REDIS_OVERRIDES_FILE": "/more",
        }.items():
            with self.subTest(name):
                environment = {"REDIS_EXTRA_FLAGS": "--hz 7", name: value}
                self.assert_protected(self.start(environment=environment, mounts=mounts))

    def test_every_file_gives_the_password(self):
        for path in ("/redis-stack.conf", f"{BITNAMI_CONF}/overrides.conf", f"{BITNAMI_CONF}/redis.conf",
                     "/opt/bitnami/valkey/mounted-etc/overrides.conf"):
            with self.subTest(path):
                self.assert_protected(self.start(mounts={path: self.file(REQUIREPASS, 0o600)}))

    def test_a_password_may_have_any_character_and_stays_out_of_the_process_list(self):
        password = "a \"b\" \\x41 #c $d 'é' & \nport 1"
        container = self.start(environment={"REDIS_PASSWORD": password, "VALKEYCLI_AUTH": password})
        self.assertEqual(container.run("valkey-cli config get requirepass").stdout, f"requirepass\n{password}\n")
        for name in ("cmdline", "environ"):
            words = pathlib.Path(f"/proc/{container.pid()}/{name}").read_bytes().split(b"\0")
            self.assertEqual([word for word in words if b"#c" in word and not word.startswith(b"VALKEYCLI")], [])

    def test_options_override_variables_and_those_override_the_file(self):
        mounts = {"/redis.conf": self.file("port 1\nrequirepass other\nhz 7\n")}
        environment = {"REDIS_PASSWORD": PASSWORD, "REDIS_PORT_NUMBER": "2"}
        container = self.start("/redis.conf", "--port", "6379", mounts=mounts, environment=environment)
        self.assertEqual(self.cli(container, f"{LOGIN} config get hz"), "hz\n7")

    def test_flags_and_files_that_the_command_repeats_count_once(self):
        container = self.start("sh", "-c", "redis-server /redis-stack.conf $REDIS_ARGS",
                               environment={"REDIS_ARGS": "--user one on"},
                               mounts={"/redis-stack.conf": self.file("user two on\n", 0o600)})
        self.assertEqual(self.cli(container, "acl users").split(), ["default", "one", "two"])

    def test_bitnami_s_variables_disable_commands_and_remote_clients(self):
        container = self.start(environment={"REDIS_DISABLE_COMMANDS": "FLUSHDB,FLUSHALL", "REDIS_RDB_POLICY": "9#1 8#2",
                                            "REDIS_ALLOW_REMOTE_CONNECTIONS": "no"})
        for command in ("flushdb", "flushall"):
            self.assertIn("unknown command", self.cli(container, command))
        self.assertEqual(self.cli(container, "config get bind"), "bind\n127.0.0.1 -::1")
        self.assertEqual(self.cli(container, "config get save"), "save\n9 1 8 2")

    def test_bitnami_s_variables_turn_on_tls_and_close_the_plain_port(self):
        environment = {"REDIS_TLS_ENABLED": "yes", "REDIS_TLS_CERT_FILE": "/tls/crt", "REDIS_TLS_KEY_FILE": "/tls/key",
                       "REDIS_TLS_CA_FILE": "/tls/ca"}
        container = self.start(environment=environment, mounts=self.certificates())
        self.assertEqual(self.cli(container, "--tls --cacert /tls/ca --cert /tls/crt --key /tls/key ping"), "PONG")
        for options in ("", "--tls --cacert /tls/ca"):
            self.assertNotIn("PONG", self.cli(container, f"{options} ping"))

    def test_bitnami_s_replica_follows_its_master(self):
        master = self.start(environment={"REDIS_PASSWORD": PASSWORD, "REDIS_REPLICATION_MODE": "master"})
        self.cli(master, f"{LOGIN} set key value")
        replica = self.start(pod=master, environment={
            "VALKEY_REPLICATION_MODE": "replica", "VALKEY_PRIMARY_HOST": "localhost", "VALKEY_PORT_NUMBER": "6380",
            "VALKEY_PRIMARY_PASSWORD": PASSWORD})
        wait_until("the key", lambda: self.cli(replica, "-p 6380 get key") == "value", details=replica.log)
        self.assertIn("READONLY", self.cli(replica, "-p 6380 set key other"))

    def test_a_directory_in_place_of_a_file_is_ignored_only_if_the_password_is_set_elsewhere(self):
        for path, command, environment in (
            ("/redis.conf", ["/redis.conf", "--requirepass", PASSWORD], {}),
            ("/redis-stack.conf", [], {"REDIS_ARGS": f"--requirepass {PASSWORD}"}),
            (f"{BITNAMI_CONF}/overrides.conf", [], {"REDIS_PASSWORD": PASSWORD}),
        ):
            with self.subTest(path):
                mounts = {path: self.folder()}
                container = self.start(*command, mounts=mounts, environment=environment)
                self.assertIn(f"'{path}' is a directory", container.log())
                self.assert_protected(container)
                self.assert_refused(path, *command[:1], mounts=mounts)

    def test_a_protection_that_cannot_be_given_stops_the_start(self):
        private = {"/redis-stack.conf": self.file(REQUIREPASS, 0o600)}
        self.assert_refused("/redis-stack.conf", mounts=private, user="1000:1000")
        self.assert_refused("/redis-stack.conf", mounts={"/redis-stack.conf": self.folder()})
        for cause, environment in {
            "is empty": {"VALKEY_PASSWORD_FILE": "/dev/null"},
            "cannot read REDIS_PASSWORD_FILE": {"REDIS_PASSWORD_FILE": "/missing"},
            "/missing": {"REDIS_OVERRIDES_FILE": "/missing"},
            "ALLOW_EMPTY_PASSWORD": {"ALLOW_EMPTY_PASSWORD": "no", "REDIS_PASSWORD": ""},
            "REDIS_TLS_CERT_FILE": {"REDIS_TLS_ENABLED": "true"},
            "REDIS_MASTER_HOST": {"REDIS_REPLICATION_MODE": "slave"},
            "requirepass": {"REDIS_ARGS": "--requirepass"},
        }.items():
            with self.subTest(cause):
                self.assert_refused(cause, environment=environment)
        self.assert_refused("sentinel-port", "redis-sentinel", "/sentinel.conf")


class Volumes(ImageCase):
    def volume_of_redis(self, owner, below=""):
        volume = self.folder(owner)
        data = volume / below
        data.mkdir(parents=True, exist_ok=True)
        with server_module.Server("redis-server", directory=str(data)) as redis, redis.connect() as connection:
            connection.pipeline([("SET", "old", "found"), ("SAVE",)])
        for path in volume.rglob("*"):
            os.chown(path, owner, 0)
        return volume

    def test_each_image_s_volume_is_found_and_kept(self):
        for path, below, owner, command, user in (
            ("/data", "", 0, ["valkey-server"], 999),
            ("/var/lib/redis-stack", "", 0, ["redis-stack-server"], 999),
            ("/srv/redis", "", 0, ["--dir", "/srv/redis"], 999),
            ("/bitnami/redis/data", "", 1001, [], 1001),
            ("/bitnami", "valkey/data", 1001, [], 1001),
        ):
            with self.subTest(path):
                mounts = {path: self.volume_of_redis(owner, below)}
                container = self.start(*command, mounts=mounts)
                self.assertEqual(self.identity(container), (user, 0))
                self.assertEqual(self.cli(container, "set new kept"), "OK")
                self.assertEqual(container.stop(signal.SIGTERM), 0)
                self.assertEqual(self.cli(self.start(*command, mounts=mounts), "mget old new"), "found\nkept")

    def test_an_empty_volume_of_bitnami_gets_the_data_unless_data_has_some(self):
        volume = self.folder()
        mounts = {"/bitnami/redis": volume, "/data": self.volume_of_redis(999)}
        self.assertEqual(self.cli(self.start(mounts=mounts), "get old"), "found")
        self.start(mounts={"/bitnami/redis": volume})
        self.assertTrue((volume / "data/quorate.lock").exists())

    def test_redis_stack_s_file_cannot_move_the_data_or_detach_the_server(self):
        mounts = {"/data": self.volume_of_redis(0), "/redis-stack.conf": self.file("dir /tmp\ndaemonize yes\n")}
        self.assertEqual(self.cli(self.start(mounts=mounts), "get old"), "found")


class Users(ImageCase):
    def test_root_is_given_up_with_a_read_only_or_private_configuration(self):
        for path, mode in (("/data/redis.conf", 0o644), ("/data/redis.conf", 0o600), ("/conf/redis.conf", 0o600)):
            with self.subTest(path=path, mode=mode):
                text = "# Longer than a pipe's buffer.\n" * 4000 + REQUIREPASS
                container = self.start(path, mounts={path: self.file(text, mode)}, read_only=["/", path])
                self.assertEqual(self.identity(container), (999, 0))
                self.assert_protected(container)

    def test_a_configuration_may_be_a_pipe(self):
        self.assert_protected(self.start("bash", "-c", f"redis-server <(echo {shlex.quote(REQUIREPASS)})"))

    def test_one_capability_stays_for_files_that_only_root_can_use(self):
        mounts = {"/a.conf": self.file("include /b.conf\n"), "/b.conf": self.file(REQUIREPASS, 0o600)}
        for command, how in (
            (["/a.conf"], {"mounts": mounts}),
            (["--unixsocket /run/redis.sock"], {}),
            ([], {"mounts": {"/data": self.folder()}, "capabilities": ["setuid", "setgid", "dac_override"]}),
        ):
            with self.subTest(command):
                container = self.start(*command, **how)
                self.assertEqual(self.identity(container), (999, DAC_OVERRIDE))
                self.assertIn("keeps CAP_DAC_OVERRIDE", container.log())

    def test_root_stays_only_without_the_capabilities_to_give_it_up(self):
        self.assertEqual(self.identity(self.start(capabilities=["setuid", "setgid"])), (999, 0))
        for capabilities in ([], ["setuid", "setgid"]):
            container = self.start(capabilities=capabilities, mounts={"/data": self.folder()})
            self.assertEqual(self.identity(container)[0], 0)

    def test_any_user_can_use_a_new_volume(self):
        self.assertEqual(self.identity(self.start(user="1234:1234", capabilities=[])), (1234, 0))

    def test_a_cache_needs_nothing_writable(self):
        for user in ("0:0", "1234:1234"):
            container = self.start(*CACHE, user=user, capabilities=[], read_only=["/", "/data"])
            self.assertEqual(self.cli(container, "set key value"), "OK")

    def test_no_link_in_the_volume_is_followed(self):
        volume, private = self.folder(), self.file("", 0o600)
        (volume / "link").symlink_to("/private")
        (volume / "file").touch()
        self.start(mounts={"/data": volume, "/private": private})
        self.assertEqual([path.stat().st_uid for path in (volume / "file", private)], [999, 0])

    def test_a_tool_gets_the_password_and_changes_no_owner(self):
        volume = self.folder()
        container = self.start("sh", "-c", "redis-server --dir /tmp/node; exit", mounts={"/data": volume},
                               environment={"REDIS_PASSWORD": PASSWORD})
        os.chown(volume, 1234, 0)
        status = container.run("quorate-server --status")
        self.assertEqual((status.returncode, volume.stat().st_uid), (0, 1234), status.stdout)


class Health(ImageCase):
    def test_without_a_server_it_is_not_healthy(self):
        self.assertFalse(self.is_healthy(self.launch("sleep", "60")))

    def test_a_server_is_healthy_at_any_port(self):
        for options in ("--port 7000", "--port 8379", "--http-port 0", "--port 0 --unixsocket /tmp/s --http-port 0"):
            with self.subTest(options):
                self.start("sh", "-c", f"redis-server {options}; exit").stop()

    def test_readiness_is_asked_wherever_the_status_port_is(self):
        for options in ("", "--http-port 9000", "--bind 127.0.0.2", "--bind 127.0.0.1 --unixsocket /run/s"):
            with self.subTest(options):
                self.start(*options.split()).stop()
                waiting = self.launch("--cluster-seeds", "127.0.0.1:1", *options.split())
                wait_until("the status port", lambda: "Listening for HTTP" in waiting.log(), details=waiting.log)
                self.assertFalse(self.is_healthy(waiting))
                waiting.stop()

    def test_a_pod_has_room_for_two_servers_and_an_exporter(self):
        first = self.launch("--cluster-seeds", "127.0.0.1:1")
        wait_until("the status port", lambda: "Listening for HTTP on port 8379" in first.log(), details=first.log)
        second = self.start("--port", "6380", pod=first)
        self.assertFalse(self.is_healthy(first))
        self.assertEqual(self.cli(first, "-p 6380 ping"), "PONG")
        self.assertIn("refused", self.cli(second, "-p 9121 ping"))

    def test_a_backup_is_healthy_once_it_has_a_restore_point(self):
        environment = {"REDIS_PASSWORD": PASSWORD}
        backup = self.launch("--backup", "redis://127.0.0.1:6379", "/data/backup", environment=environment)
        wait_until("an attempt", lambda: "tries again" in backup.log(), details=backup.log)
        self.assertFalse(self.is_healthy(backup))
        self.start(pod=backup, environment=environment)
        wait_until("a healthy backup", lambda: self.is_healthy(backup), details=backup.log)
        self.assertEqual(backup.stop(signal.SIGTERM), 0)


if __name__ == "__main__":
    if not image.is_permitted():
        print("skipped: containers need root, and the right to make namespaces")
        sys.exit(skips.SKIPPED)
    compat_case.main()
