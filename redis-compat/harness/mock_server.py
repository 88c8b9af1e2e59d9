"""Stand-ins for the servers with modules that Debian does not have. They listen on a free port of 127.0.0.1."""

import contextlib
import socketserver
import threading

from harness import wire
from harness import server as server_module

REDIS_8 = "redis_version:8.8.0\r\nredis_mode:standalone\r\n"
REDIS_7 = "redis_version:7.4.0\r\nredis_mode:standalone\r\n"
VALKEY = "redis_version:7.2.4\r\nserver_name:valkey\r\nvalkey_version:9.1.0\r\nserver_mode:standalone\r\n"


def encoded(reply):
    """The inverse of wire.parse() in RESP2. A str is a simple string."""
    if isinstance(reply, list):
        return b"*%d\r\n" % len(reply) + b"".join(map(encoded, reply))
    if isinstance(reply, bytes):
        return b"$%d\r\n%b\r\n" % (len(reply), reply)
    kind = {wire.ReplyError: "-", str: "+", int: ":"}[type(reply)]
    return f"{kind}{reply}\r\n".encode()


class MockServer:
    """Sends answer(name, arguments), which returns bytes, for each command until the end of the test."""

    def __init__(self, case, answer):
        class Handler(socketserver.StreamRequestHandler):
            def handle(self):
                with contextlib.suppress(OSError):
                    while header := self.rfile.readline():
                        name, *arguments = (self.read_word() for _ in range(int(header[1:])))
                        self.wfile.write(answer(name.decode().upper(), arguments))

            def read_word(self):
                return self.rfile.read(int(self.rfile.readline()[1:]) + 2)[:-2]

        class Listener(socketserver.ThreadingTCPServer):
            allow_reuse_address = daemon_threads = True

        self.port = server_module.free_port()
        listener = case.enterContext(Listener(("127.0.0.1", self.port), Handler))
        threading.Thread(target=listener.serve_forever, args=(0.02,), daemon=True).start()
        case.addCleanup(listener.shutdown)


class MockMaster(MockServer):
    """Sends the dump to each replica, followed by the commands. `identity` is its reply to INFO."""

    def __init__(self, case, dump, commands, identity=REDIS_8):
        stream = b"".join(wire.encode(*command) for command in [("SELECT", 0), *commands])

        def answer(name, arguments):
            if name == "PSYNC":
                return b"+FULLRESYNC %b 0\r\n$%d\r\n%b%b" % (b"a" * 40, len(dump), dump, stream)
            if name == "REPLCONF" and arguments[0].upper() == b"ACK":
                return b""
            return encoded(identity.encode() if name == "INFO" else "OK")

        super().__init__(case, answer)
