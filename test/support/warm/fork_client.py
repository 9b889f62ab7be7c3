"""Takes the place of `python`, and lets fork_server.py run the program. Its first argument is the server's socket."""

import json
import os
import signal
import socket
import sys

_, path, *args = sys.argv
# The server reads and writes UTF-8 anyway. Other options need an interpreter of their own.
args = args[2:] if args[:2] == ["-X", "utf8"] else args
if not args or (args[0].startswith("-") and args[0] != "-c"):
    os.execv(sys.executable, [sys.executable, *sys.argv[2:]])

server = socket.socket(socket.AF_UNIX)
server.connect(path)
socket.send_fds(server, [b"\0"], [0, 1, 2])
# Importing pathlib would double this program's time.
request = {"args": args, "cwd": os.getcwd(), "env": dict(os.environ)}  # noqa: PTH109
server.sendall(json.dumps(request).encode() + b"\n")
# The program's reader must see the end of its output when the program closes it.
os.close(0)
os.close(1)
for each in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
    signal.signal(each, lambda number, _: server.sendall(bytes([number])))

code = int(server.recv(16))
if code < 0:
    if -code != signal.SIGKILL:
        signal.signal(-code, signal.SIG_DFL)
    signal.raise_signal(-code)
os._exit(code)
