#!/usr/bin/env python3
"""Nchan, the pub/sub module of nginx, passes messages between two nginx servers through different nodes."""

import concurrent.futures
import http.client
import pathlib
import subprocess
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from harness import compat_case
from harness import server as server_module
from harness.waiting import wait_until

CONFIGURATION = """
load_module /usr/lib/nginx/modules/ngx_nchan_module.so;
daemon off;
pid nginx.pid;
events {}
http {
  access_log off;
  client_body_temp_path .; proxy_temp_path .; fastcgi_temp_path .; uwsgi_temp_path .; scgi_temp_path .;
  upstream store { nchan_redis_server redis://127.0.0.1:%d; }
  server {
    listen 127.0.0.1:%d;
    location / { nchan_pubsub; nchan_channel_id $arg_channel; nchan_redis_pass store; }
  }
}
"""
ACCEPTED = (201, 202)


def request(port, channel, message=None, timeout_s=30):
    """Publishes the message, or else waits for one. Returns the status and the body."""
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=timeout_s)
    try:
        connection.request("POST" if message else "GET", f"/?channel={channel}", message)
        response = connection.getresponse()
        return response.status, response.read()
    except ConnectionRefusedError:
        return None, b""
    finally:
        connection.close()


def is_connected(port):
    """While Nchan is connecting, it never answers a request whose body arrives after its headers."""
    try:
        return request(port, "probe", b"x", timeout_s=2)[0] in ACCEPTED
    except TimeoutError:
        return False


class Nchan(compat_case.ServerCase):
    def start_nginx(self, node):
        folder, port = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory())), server_module.free_port()
        (folder / "nginx.conf").write_text(CONFIGURATION % (node.port, port))
        nginx = self.enterContext(subprocess.Popen(["/usr/sbin/nginx", "-p", folder, "-c", "nginx.conf"]))
        self.addCleanup(nginx.terminate)
        wait_until("Nchan has connected", lambda: is_connected(port), pause_s=0.1)
        return port

    def subscribed_channels(self, nodes, channel):
        for node in nodes:
            with node.connect() as connection:
                for kind in ("CHANNELS", "SHARDCHANNELS"):
                    yield from connection.call("PUBSUB", kind, f"*{channel}*")

    def test_a_waiting_subscriber_gets_the_message_of_another_server(self):
        nodes = getattr(self.server, "nodes", [self.server])
        first, second = self.start_nginx(nodes[0]), self.start_nginx(nodes[-1])
        with concurrent.futures.ThreadPoolExecutor() as pool:
            for channel in (f"news{number}" for number in range(10)):
                waiting = pool.submit(request, second, channel)
                wait_until("the subscription", lambda: any(self.subscribed_channels(nodes, channel)))
                self.assertIn(request(first, channel, b"hello")[0], ACCEPTED)
                self.assertEqual(waiting.result(), (200, b"hello"))


if __name__ == "__main__":
    compat_case.main()
