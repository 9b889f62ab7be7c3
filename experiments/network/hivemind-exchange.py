"""Measures how long peers of hivemind average ten million values in one group, without the search for partners: the figure beside that of
`murmur bench exchange`. Prints the median of what they report, in milliseconds. Needs a Python that imports hivemind, and NumPy below 2.4.

python3 experiments/network/hivemind-exchange.py float32|int8 [exchanges [an even number of peers]]
"""

import multiprocessing
import statistics
import sys
import time

import torch

if not hasattr(torch.jit, "script"):  # hivemind 1.1.12 uses it as it is imported; newer versions of PyTorch have it no more
    torch.jit.script = lambda function, *_, **__: function

VALUES = 10_000_000


def average(index, count, codec, exchanges, addresses, results):
    import hivemind
    from hivemind.averaging.averager import DecentralizedAverager
    from hivemind.compression import NoCompression, Uniform8BitQuantization

    torch.set_num_threads(1)
    torch.manual_seed(index)
    exchange = DecentralizedAverager._aggregate_with_group
    times = multiprocessing.Queue()  # the averager is a process of its own

    async def timed(self, *args, **options):
        begun = time.perf_counter()
        result = await exchange(self, *args, **options)
        times.put(1000 * (time.perf_counter() - begun))
        return result

    DecentralizedAverager._aggregate_with_group = timed
    known = addresses.get() if index > 0 else []
    dht = hivemind.DHT(initial_peers=known, host_maddrs=["/ip4/127.0.0.1/tcp/0"], start=True)
    if index == 0:
        for _ in range(count - 1):
            addresses.put([str(address) for address in dht.get_visible_maddrs()])
    averager = DecentralizedAverager(
        [torch.zeros(VALUES)],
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
        with averager.get_tensors() as (values,):
            values.normal_(1 if index % 2 else -1)
        averager.step(timeout=30 * count)
        with averager.get_tensors() as (values,):
            # Where an exchange fails, hivemind only logs a warning, and is done much sooner.
            results.put((times.get(), abs(values[::1000].mean().item()) < 0.05))
    time.sleep(1)  # another one may still need an answer
    averager.shutdown()
    dht.shutdown()


if __name__ == "__main__":
    codec, exchanges = sys.argv[1], int(sys.argv[2]) if len(sys.argv) > 2 else 16
    count = int(sys.argv[3]) if len(sys.argv) > 3 else 2
    addresses, results = multiprocessing.Queue(), multiprocessing.Queue()
    peers = [
        multiprocessing.Process(target=average, args=(index, count, codec, 2 * exchanges, addresses, results))
        for index in range(count)
    ]
    for peer in peers:
        peer.start()
    try:
        measured, averaged = zip(*(results.get(timeout=15 * count) for _ in range(2 * count * exchanges)))
    finally:  # a peer of hivemind sometimes hangs, and would keep this process alive
        for peer in peers:
            peer.join(5)
            peer.kill()
    if not all(averaged):
        sys.exit(f"Expected peers to have their mean after each exchange; {averaged.count(False)} times one had not")
    print(round(statistics.median(measured[count * exchanges :])))  # after as many others, as `murmur bench exchange` does
