"""Network namespaces behind slow links, with no route to this machine or beyond. Needs root and iproute2.

Not every kernel has netem, and the delay of test/support/hosts.sh takes a whole core at these rates, which would punish
the system that sends most. So packets cross this process, on fast links as jumbo frames.
"""

import asyncio
import fcntl
import os
import signal
import socket
import struct
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress

MTU, JUMBO_MTU, JUMBO_MEGABITS = 1500, 9000, 10
QUEUE_SECONDS = 0.1
TUNSETIFF, IFF_TUN, IFF_NO_PI = 0x400454CA, 0x1, 0x1000


class Host:
    """The kernel limits its uplink, and `deliver` its downlink."""

    def __init__(self, number: int, megabits: float, mtu: int, cleanup: ExitStack) -> None:
        self.name = f"wan{os.getpid()}-{number}"
        self.address = f"10.77.0.{number}"
        self.prefix = ["ip", "netns", "exec", self.name]
        self.device = os.open("/dev/net/tun", os.O_RDWR)
        self._bytes_per_second = megabits * 1e6 / 8
        self._busy_until = 0.0
        fcntl.ioctl(self.device, TUNSETIFF, struct.pack("16sH22x", self.name.encode(), IFF_TUN | IFF_NO_PI))
        subprocess.check_call(["ip", "netns", "add", self.name])
        cleanup.callback(subprocess.check_call, ["ip", "netns", "delete", self.name])
        cleanup.callback(self.kill)
        subprocess.check_call(["ip", "link", "set", self.name, "netns", self.name, "name", "eth0"])
        for command in (
            "ip link set lo up",
            f"ip link set eth0 mtu {mtu} up",
            f"ip address add {self.address}/24 dev eth0",
            f"tc qdisc add dev eth0 root tbf rate {megabits}mbit burst 32kb latency {QUEUE_SECONDS}s",
            "sysctl -qw net.ipv4.tcp_slow_start_after_idle=0",  # helps the systems that send in bursts
        ):
            subprocess.check_call(self.prefix + command.split())

    def deliver(self, packet: bytes, delay: float) -> None:
        loop = asyncio.get_running_loop()
        now = loop.time()
        if self._busy_until < now + QUEUE_SECONDS:
            self._busy_until = max(now, self._busy_until) + len(packet) / self._bytes_per_second
            loop.call_at(self._busy_until + delay, os.write, self.device, packet)

    def kill(self) -> None:
        """Ends all its processes, so that no helper process is left to say goodbye."""
        for pid in subprocess.check_output(["ip", "netns", "pids", self.name]).split():
            with suppress(ProcessLookupError):
                os.kill(int(pid), signal.SIGKILL)


@contextmanager
def slow_network(megabits: list[float], round_trip_ms: float) -> Iterator[list[Host]]:
    """One host for each rate. Forwards packets in the running event loop."""
    loop = asyncio.get_running_loop()
    with ExitStack() as cleanup:
        mtu = JUMBO_MTU if min(megabits) >= JUMBO_MEGABITS else MTU
        hosts = [Host(number, rate, mtu, cleanup) for number, rate in enumerate(megabits, 1)]
        by_address = {socket.inet_aton(host.address): host for host in hosts}

        def forward(sender: Host) -> None:
            packet = os.read(sender.device, mtu)
            if receiver := by_address.get(packet[16:20]):  # the destination in an IPv4 header
                receiver.deliver(packet, round_trip_ms / 2000)

        for host in hosts:
            loop.add_reader(host.device, forward, host)
            cleanup.callback(loop.remove_reader, host.device)
        yield hosts
