"""Measures how long two peers of hivemind average ten million values, without the search for a partner: the figure beside that of
`murmur bench exchange`. Prints the median of what the two report, in milliseconds. Needs a Python that imports hivemind.

python3 experiments/hivemind-exchange.py float32|int8 [exchanges]
"""

import multiprocessing
import statistics
import sys
import time

import torch

if not hasattr(torch.jit, "script"):  # hivemind 1.1.12 uses it as it is imported; newer versions of PyTorch have it no more
    torch.jit.script = lambda function, *_, **__: function

VALUES = 10_000_000


def average(first, codec, exchanges, addresses, times):
    import hivemind
    from hivemind.averaging.averager import DecentralizedAverager
    from hivemind.compression import NoCompression, Uniform8BitQuantization

    torch.set_num_threads(1)
    exchange = DecentralizedAverager._aggregate_with_group

    async def timed(self, *args, **options):
        begun = time.perf_counter()
        result = await exchange(self, *args, **options)
        times.put(1000 * (time.perf_counter() - begun))
        return result

    DecentralizedAverager._aggregate_with_group = timed
    known = [] if first else addresses.get()
    dht = hivemind.DHT(initial_peers=known, host_maddrs=["/ip4/127.0.0.1/tcp/0"], start=True)
    if first:
        addresses.put([str(address) for address in dht.get_visible_maddrs()])
    averager = DecentralizedAverager(
        [torch.randn(VALUES)],
        dht,
        prefix="exchange",
        target_group_size=2,
        min_matchmaking_time=1,
        request_timeout=0.5,
        compression=NoCompression() if codec == "float32" else Uniform8BitQuantization(),
        start=True,
    )
    for _ in range(exchanges):
        averager.step(timeout=60)
    time.sleep(1)  # the other one may still need an answer
    averager.shutdown()
    dht.shutdown()


if __name__ == "__main__":
    codec, exchanges = sys.argv[1], int(sys.argv[2]) if len(sys.argv) > 2 else 16
    addresses, times = multiprocessing.Queue(), multiprocessing.Queue()
    peers = [
        multiprocessing.Process(target=average, args=(first, codec, 2 * exchanges, addresses, times))
        for first in (True, False)
    ]
    for peer in peers:
        peer.start()
    try:
        measured = [times.get(timeout=30) for _ in range(4 * exchanges)]
    finally:  # a peer of hivemind sometimes hangs, and would keep this process alive
        for peer in peers:
            peer.join(5)
            peer.kill()
    print(round(statistics.median(measured[2 * exchanges :])))  # after as many others, as `murmur bench exchange` does
