"""Measures how long peers of hivemind average ten million values, without the search for a partner: the figure beside that of
`murmur bench exchange`. Prints the median of what they report, in milliseconds. Needs a Python that imports hivemind.

python3 experiments/hivemind-exchange.py float32|int8 [exchanges] [peers]
"""

import multiprocessing
import statistics
import sys
import time

import torch

if not hasattr(torch.jit, "script"):  # hivemind 1.1.12 uses it as it is imported; newer versions of PyTorch have it no more
    torch.jit.script = lambda function, *_, **__: function

VALUES = 10_000_000


def average(first, count, codec, exchanges, addresses, times):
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
        for _ in range(count - 1):
            addresses.put([str(address) for address in dht.get_visible_maddrs()])
    averager = DecentralizedAverager(
        [torch.randn(VALUES)],
        dht,
        prefix="exchange",
        target_group_size=count,
        min_group_size=count,
        min_matchmaking_time=count / 2,
        request_timeout=count / 4,
        compression=NoCompression() if codec == "float32" else Uniform8BitQuantization(),
        start=True,
    )
    for _ in range(exchanges):
        averager.step(timeout=30 * count)
    time.sleep(1)  # the others may still need an answer
    averager.shutdown()
    dht.shutdown()


if __name__ == "__main__":
    codec, exchanges = sys.argv[1], int(sys.argv[2]) if len(sys.argv) > 2 else 8
    count = int(sys.argv[3]) if len(sys.argv) > 3 else 2
    addresses, times = multiprocessing.Queue(), multiprocessing.Queue()
    peers = [
        multiprocessing.Process(target=average, args=(index == 0, count, codec, exchanges + 1, addresses, times))
        for index in range(count)
    ]
    for peer in peers:
        peer.start()
    measured = [times.get(timeout=60 * count) for _ in range(count * (exchanges + 1))]
    for peer in peers:
        peer.join(10)
        peer.kill()
    print(round(statistics.median(measured[count:])))  # the first exchange allocates
