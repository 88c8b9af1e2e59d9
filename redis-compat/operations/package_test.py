#!/usr/bin/env python3
"""The Debian package of a build: what it says of itself, and that what it installs runs. The scripts
that the package and the container image run as root follow no links."""

import os
import pathlib
import re
import shutil
import stat
import subprocess
import sys
import tempfile
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from harness import compat_case
from harness import server as server_module

SOURCE = pathlib.Path(__file__).resolve().parents[2]
USER = "daemon"  # Every Debian has this user and group. They replace quorate.


def run(*command, **arguments):
    return subprocess.run(
        [str(word) for word in command], check=True, capture_output=True, text=True, **arguments
    ).stdout


class PackageCase(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.folder = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        build = pathlib.Path(compat_case.binary()).resolve().parent
        run("cmake", "-DCMAKE_INSTALL_PREFIX=/usr", build)  # as scripts/package
        run("cpack", "-G", "DEB", "-B", cls.folder, "--config", build / "CPackConfig.cmake")
        (cls.package,) = cls.folder.glob("quorate_*.deb")
        cls.root = cls.folder / "root"
        run("dpkg-deb", "-x", cls.package, cls.root)


class Package(PackageCase):
    def test_what_is_installed_runs(self):
        config = self.root / "etc/quorate/quorate.conf"
        self.assertIn("\ndir /var/lib/quorate\n", config.read_text())
        installed = self.root / "usr/bin/quorate-server"
        self.assertIn(f"libstdc++.so.6 => {self.root}/", run("ldd", installed))
        version = re.search(r"v=(\S+)", run(installed, "--version")).group(1)
        self.assertIn(f"_{version}_", self.package.name)
        with server_module.Server(installed, config_file=config) as server:
            with server.connect() as connection:
                self.assertEqual(connection.call("SET", "key", "value"), b"OK")

    def test_what_it_says_of_itself(self):
        fields = run("dpkg-deb", "-f", self.package)
        for needed in ("libc6", "libuv1", "liblmdb0", "adduser", "ca-certificates"):
            self.assertIn(needed, fields)
        control = self.folder / "control"
        run("dpkg-deb", "-e", self.package, control)
        conffiles = ["/etc/quorate/quorate.conf", "/etc/quorate/backup.conf", "/etc/logrotate.d/quorate"]
        self.assertEqual((control / "conffiles").read_text().split(), conffiles)
        for script in ("postinst", "prerm", "postrm"):
            run("sh", "-n", control / script)
        unit = (self.root / "usr/lib/systemd/system/quorate-server.service").read_text()
        self.assertIn("ExecStart=/usr/bin/quorate-server /etc/quorate/quorate.conf", unit)
        self.assertNotIn("@CMAKE", unit)
        for directory in ("Logs", "Runtime"):  # scripts/try-package writes to them under systemd
            self.assertIn(f"\n{directory}Directory=quorate\n", unit)
        for name in ("LICENSE", "SECURITY.md", "THIRD_PARTY_NOTICES.md"):
            self.assertTrue((self.root / "usr/share/doc/quorate" / name).is_file(), name)

    def test_the_backup_is_hardened_like_the_server(self):
        def hardening(name):
            unit = (self.root / f"usr/lib/systemd/system/{name}.service").read_text()
            return set(re.findall(r"^\w+=.*", unit[unit.index("CapabilityBoundingSet=") :], re.MULTILINE))

        self.assertEqual(hardening("quorate-backup"), hardening("quorate-server") - {"ReadWritePaths=-/etc/quorate"})

    @unittest.skipUnless(shutil.which("systemd-analyze"), "systemd-analyze is missing")
    def test_systemd_accepts_the_units(self):
        for name in ("quorate-server.service", "quorate-backup.service"):
            unit = (self.root / "usr/lib/systemd/system" / name).read_text()
            (self.folder / name).write_text(unit.replace("ExecStart=", f"ExecStart={self.root}"))
            command = ["systemd-analyze", "verify", "--man=no", "--recursive-errors=no", self.folder / name]
            done = subprocess.run(command, capture_output=True, text=True)
            self.assertEqual(done.returncode, 0, done.stderr)


@unittest.skipUnless(shutil.which("lintian"), "lintian is missing")
class Lintian(PackageCase):
    def test_lintian_finds_no_error(self):
        address = "bogus-mail-host,bogus-mail-host-in-debian-changelog"  # The project has no mail address.
        command = ["lintian", "--fail-on", "error", "--suppress-tags", address, self.package]
        done = subprocess.run(command, capture_output=True, text=True)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)


@unittest.skipUnless(os.geteuid() == 0, "only root can change the owner of a file")
class RootScripts(unittest.TestCase):
    """Runs copies of the scripts whose paths lead into a temporary directory."""

    def setUp(self):
        self.root = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(dir="/tmp")))
        for folder in ("", "bin", "data", "etc", "etc/quorate", "var", "var/lib"):
            (self.root / folder).mkdir(exist_ok=True)
            (self.root / folder).chmod(0o755)
        (self.root / "bin/deb-systemd-helper").symlink_to("/bin/true")
        self.config = self.root / "etc/quorate/quorate.conf"
        self.private = self.root / "private"
        self.private.touch(0o600)

    def run_script(self, source, *arguments):
        text = (SOURCE / source).read_text()
        text = re.sub(r"(?<![/\w])quorate(?![\w-])", USER, text)
        text = re.sub(r"(?<=[ =])/(etc/|var/|run/)", rf"{self.root}/\1", text)
        script = self.root / "script"
        script.write_text(text)
        script.chmod(0o755)
        run(script, *arguments, env={"PATH": f"{self.root}/bin:/usr/sbin:/usr/bin"})

    def assert_access(self, path, owner, mode):
        self.assertEqual((path.owner(), stat.S_IMODE(path.stat().st_mode)), (owner, mode))

    def test_postinst_gives_the_files_to_the_service(self):
        backup_config = self.config.with_name("backup.conf")
        self.config.touch(0o644)
        backup_config.touch(0o644)
        self.run_script("conf/debian/postinst", "configure")
        self.assert_access(self.config, USER, 0o640)
        self.assert_access(backup_config, USER, 0o640)
        self.assert_access(self.config.parent, USER, 0o755)
        self.assert_access(self.root / "var/lib/quorate", USER, 0o750)

    def test_postinst_follows_no_link(self):
        for link in (self.config.symlink_to, self.config.hardlink_to):
            link(self.private)
            self.run_script("conf/debian/postinst", "configure", "0.2.0")
            self.assert_access(self.private, "root", 0o600)
            self.config.unlink()

    def test_postinst_leaves_a_linked_data_directory_alone(self):
        (self.root / "var/lib/quorate").symlink_to(self.root / "data")
        self.run_script("conf/debian/postinst", "configure")
        self.assert_access(self.root / "data", "root", 0o755)


if __name__ == "__main__":
    if not pathlib.Path("/usr/bin/dpkg-shlibdeps").exists():
        print("dpkg-shlibdeps is missing (Debian: dpkg-dev)")
        sys.exit(77)
    compat_case.main()
