import { availableParallelism } from 'node:os'
import { type Command, Option } from 'commander'
import type { BenchmarkPreset } from '../../compute/engine/benchmark.ts'
import { tracedBackends } from '../../compute/engine/engine.ts'
import { usage } from '../../core/errors.ts'
import type { ExchangeTimes } from '../../tasks/bench/benchmark-exchange.ts'
import type { FinetuneBenchmarkInit } from '../../tasks/bench/benchmark-finetune.ts'
import type { GenerateBenchmarkInit } from '../../tasks/bench/benchmark-generate.ts'
import type { PartsBenchmarkInit } from '../../tasks/bench/benchmark-parts.ts'
import { generatePresets } from '../../tasks/bench/generate-presets.ts'
import { formatBytes, formatCount, formatPercent } from '../../tasks/format.ts'
import { bytes, integer, number } from '../options/arguments.ts'
import { MOST_THREADS, weightsOption } from '../options/compute-options.ts'
import type { CommandContext } from '../terminal/context.ts'
import { table } from '../terminal/table.ts'
import { addCommand, type Runner } from './command.ts'

/** Adds `murmur bench`, with a subcommand for each benchmark. */
export function addBench(program: Command, run: Runner): void {
  const bench = program
    .command('bench')
    .helpCommand(false)
    .summary('Measure the speed of this machine')
    .description('Each benchmark also measures its own reference in the same run and prints the ratio.')
  addBenchStep(bench, run)
  addBenchFinetune(bench, run)
  addBenchGenerate(bench, run)
  addBenchExchange(bench, run)
  addBenchParts(bench, run)
  addBenchVector(bench, run)
}

interface StepOptions {
  preset: BenchmarkPreset
  threads: number
  optimizer: 'adamw' | 'muon' | 'sgd'
  batch?: number
}

function addBenchStep(bench: Command, run: Runner): void {
  addCommand(bench, {
    name: 'step',
    summary: 'Compare a training step with a bare matrix product',
    description:
      'Counts 6 x parameters x tokens operations per step. The reference multiplies two matrices of 1152 x 1152.',
    examples: [
      ['murmur bench step', 'Measure a GPT of 0.8 M parameters on one thread'],
      ['murmur bench step --preset medium --threads 2', 'Measure 10.9 M parameters on two threads'],
      ['murmur bench step --optimizer muon --batch 32', 'Measure the share of Muon in a step'],
    ],
  })
    .addOption(new Option('--preset <name>', 'Model size').choices(['small', 'medium']).default('small'))
    .option('--threads <n>', 'Compute threads', integer(1, MOST_THREADS), 1)
    .addOption(new Option('--optimizer <kind>', 'Optimizer to time').choices(['adamw', 'muon', 'sgd']).default('adamw'))
    .option('--batch <n>', "Examples in a batch (default: the model size's)", integer(1, 65_536))
    .action(run(benchStep))
}

async function benchStep({ output, signal }: CommandContext, options: StepOptions): Promise<void> {
  const { benchmarkStep } = await import('../../compute/engine/benchmark.ts')
  const { preset, threads } = options
  output.line(`Timing the ${preset} model on ${threads === 1 ? 'one thread' : `${threads} threads`}`)
  const result = await benchmarkStep(options)
  signal.throwIfAborted()
  output.result(result, () => {
    const { backend, forwardBackwardMs, optimizerMs, gflops, matmulGflops, fraction } = result
    const { optimizer, optimizerFraction, compileMs, parameterBytes, activationBytes, peakMemoryBytes } = result
    return [
      `${backend}: ${forwardBackwardMs.toFixed(1)} ms forward and backward, ${optimizerMs.toFixed(2)} ms ${optimizer} (${formatPercent(optimizerFraction)} of the step)`,
      `${gflops.toFixed(1)} GFLOP/s, ${formatPercent(fraction)} of a matrix product's ${matmulGflops.toFixed(1)}`,
      `compiled in ${compileMs.toFixed(0)} ms; ${formatBytes(peakMemoryBytes)} peak memory, including ${formatBytes(parameterBytes)} of parameters and ${formatBytes(activationBytes)} of activations`,
    ].join('\n')
  })
}

function addBenchFinetune(bench: Command, run: Runner): void {
  addCommand(bench, {
    name: 'finetune',
    summary: 'Measure the speed and memory of a LoRA step',
    description:
      'Trains an adapter on all linear layers with one row of random tokens, and compares the peak memory with the prediction.',
    examples: [
      ['murmur bench finetune --base HuggingFaceTB/SmolLM2-135M-Instruct', 'Measure steps of 512 tokens'],
      ['murmur bench finetune --base model.gguf --context 2048 --memory 2GB', 'Measure long steps in little memory'],
    ],
  })
    .requiredOption('--base <model>', 'Hub name, model folder or GGUF file')
    .option('--context <n>', 'Tokens in a step', integer(1, 65_536), 512)
    .option('--rank <n>', 'Rank of the adapter', integer(1, 1024), 8)
    .option('--steps <n>', 'Steps; the first of several is not timed', integer(1, 1000), 4)
    .option('--memory <size>', 'Memory limit of the process, such as 8GB (default: from the free memory)', bytes)
    .option('--threads <n>', "Compute threads (default: this machine's cores)", integer(1, MOST_THREADS))
    .addOption(new Option('--backend <name>', 'Compute backend').choices(tracedBackends).default('cpu'))
    .action(run(benchFinetune))
}

type FinetuneOptions = Omit<FinetuneBenchmarkInit, 'threads'> & { base: string; threads?: number }

async function benchFinetune(context: CommandContext, options: FinetuneOptions): Promise<void> {
  const { baseFile, benchmarkFinetune } = await import('../../tasks/bench/benchmark-finetune.ts')
  const { showFetching } = await import('../../tasks/show-progress.ts')
  const { output, signal } = context
  const { base, threads = availableParallelism() } = options
  const path = await showFetching(context, init => baseFile(base, init))
  const result = await benchmarkFinetune(path, { ...options, threads }, { signal, report: line => output.line(line) })
  output.result(result, () => {
    const { tokensPerSecond, peakBytes, predictedBytes } = result
    return `${tokensPerSecond.toFixed(1)} tokens/s; ${formatBytes(peakBytes)} peak memory, ${formatBytes(predictedBytes)} predicted`
  })
}

function addBenchGenerate(bench: Command, run: Runner): void {
  addCommand(bench, {
    name: 'generate',
    summary: 'Compare generation speed with memory bandwidth',
    description:
      'Continues a prompt of 128 tokens with random weights. Each token needs all weights once, so their size and the bandwidth limit the speed.',
    examples: [
      ['murmur bench generate', 'Measure a model the size of GPT-2 small, in int8 on one thread'],
      ['murmur bench generate --weights int4 --threads 2', 'Measure int4 weights on two threads'],
    ],
  })
    .addOption(new Option('--preset <name>', 'Model size').choices(Object.keys(generatePresets)).default('gpt2-small'))
    .addOption(weightsOption().default('int8'))
    .option('--threads <n>', 'Compute threads', integer(1, MOST_THREADS), 1)
    .action(run(benchGenerate))
}

async function benchGenerate({ output, signal }: CommandContext, options: GenerateBenchmarkInit): Promise<void> {
  const { benchmarkGenerate } = await import('../../tasks/bench/benchmark-generate.ts')
  const { preset, weights, threads } = options
  output.line(`Generating with ${preset} in ${weights} on ${threads === 1 ? 'one thread' : `${threads} threads`}`)
  const result = await benchmarkGenerate({ preset, weights, threads }, signal)
  output.result(result, () => {
    const { tokensPerSecond, limitTokensPerSecond, fraction, prefillTokensPerSecond } = result
    return [
      `${tokensPerSecond.toFixed(1)} tokens/s, ${formatPercent(fraction)} of the ${limitTokensPerSecond.toFixed(1)} that the memory's bandwidth allows`,
      `first token ${result.firstTokenMs.toFixed(0)} ms after a prompt of 128 (${prefillTokensPerSecond.toFixed(0)} tokens/s); ${formatBytes(result.memoryBytes)} of memory`,
    ].join('\n')
  })
}

const BENCHMARKED_CODECS = ['float32', 'int8'] as const

interface ExchangeOptions {
  parameters: number
  peers: string
  codec?: (typeof BENCHMARKED_CODECS)[number]
}

function addBenchExchange(bench: Command, run: Runner): void {
  addCommand(bench, {
    name: 'exchange',
    summary: 'Compare exchanges of parameters with bare TLS connections',
    description:
      'Runs peers on 127.0.0.1, a process each. Pairs exchange at the same time; after one exchange in each dimension of a hypercube, every peer has the mean of all. The reference carries the same bytes between the same processes. All peers also average in one group, as `local-sgd` does.',
    examples: [
      ['murmur bench exchange', 'Exchange ten million parameters'],
      ['murmur bench exchange --parameters 1000000', 'Exchange one million parameters'],
      ['murmur bench exchange --peers 16 --codec int8', 'Exchange between 16 peers, which needs 10 GB of memory'],
    ],
  })
    .option('--parameters <n>', 'Parameters to exchange', integer(1000, 500_000_000), 10_000_000)
    .addOption(new Option('--peers <n>', 'Processes').choices(['2', '4', '8', '16', '32']).default('2'))
    .addOption(new Option('--codec <name>', 'Measure this codec only').choices(BENCHMARKED_CODECS))
    .action(run(benchExchange))
}

async function benchExchange(
  { output, signal }: CommandContext,
  { parameters, ...options }: ExchangeOptions,
): Promise<void> {
  const { benchmarkExchange } = await import('../../tasks/bench/benchmark-exchange.ts')
  const peers = Number(options.peers)
  output.line(`Exchanging ${parameters} parameters between ${peers} processes`)
  const results = new Map<string, ExchangeTimes>()
  for (const codec of options.codec ? [options.codec] : BENCHMARKED_CODECS) {
    results.set(codec, await benchmarkExchange({ parameters, peers, codec }, signal))
  }
  output.result({ parameters, peers, ...Object.fromEntries(results) }, () => {
    const ms = (time: number) => `${time.toFixed(0)} ms`
    const rows = [...results].map(([codec, { pairMs, bareMs, fraction, allMs, groupMs }]) => {
      return [codec, ms(pairMs), ms(bareMs), formatPercent(fraction), ms(allMs), ms(groupMs)]
    })
    return table(['', 'each pair', 'bare TLS', 'of its speed', 'all, by pairs', 'all, in one group'], rows).join('\n')
  })
}

interface PartsOptions {
  stages?: number
  slices?: number
  peers?: number
  preset: PartsBenchmarkInit['preset']
  bandwidth?: number
  latency?: number
}

function addBenchParts(bench: Command, run: Runner): void {
  addCommand(bench, {
    name: 'parts',
    summary: 'Compare pipeline or tensor parallelism with full replicas',
    description:
      'Trains a model split into pipeline stages or tensor-parallel slices, and compares its throughput with a full replica on every peer. The peers are threads of this process. Links are real connections on 127.0.0.1, or simulated.',
    examples: [
      ['murmur bench parts --stages 2', 'Measure two peers with half of a model each'],
      [
        'murmur bench parts --stages 2 --bandwidth 100 --latency 25',
        'Measure the same over simulated home internet links',
      ],
      ['murmur bench parts --slices 2', 'Measure two peers with half of each layer'],
    ],
  })
    .option('--stages <n>', 'Number of pipeline stages (default: 2)', integer(2, 7))
    .addOption(
      new Option('--slices <n>', 'Number of tensor-parallel slices, instead of stages')
        .argParser(integer(2, 6))
        .conflicts('stages'),
    )
    .option('--peers <n>', 'Peers, at least one for each stage or slice (default: one for each)', integer(2, 32))
    .addOption(new Option('--preset <name>', 'Model size').choices(['tiny', 'small', 'medium']).default('medium'))
    .option('--bandwidth <Mb/s>', 'Simulate links with this bandwidth in each direction', number(0.1, 1e6))
    .option('--latency <ms>', 'Simulate links with this one-way latency', number(0, 10_000))
    .action(run(benchParts))
}

async function benchParts({ output, signal }: CommandContext, options: PartsOptions): Promise<void> {
  const { benchmarkParts } = await import('../../tasks/bench/benchmark-parts.ts')
  const { slices, stages = 2, preset, bandwidth, latency } = options
  const division = slices ? ({ kind: 'slice', count: slices } as const) : ({ kind: 'stage', count: stages } as const)
  const { kind, count } = division
  const { peers = count } = options
  if (peers < count) {
    throw usage(`Expected --peers to be at least ${count}, one for each ${kind}, got ${peers}`)
  }
  const links =
    bandwidth === undefined && latency === undefined
      ? undefined
      : { bandwidth: bandwidth ?? 1000, latency: latency ?? 0 }
  output.line(`Training the ${preset} model in ${count} ${kind}s on ${peers} peers, and as full replicas`)
  const result = await benchmarkParts({ division, peers, preset, links }, signal)
  output.result(result, () => {
    const { fractionOfIdeal, tokensPerSecond, bytesPerToken, callMs } = result
    return [
      `${formatCount(tokensPerSecond)} tokens/s, ${formatPercent(fractionOfIdeal)} of whole models on the same peers`,
      `${formatCount(bytesPerToken)} bytes per token; a call takes ${callMs.p50} ms at the median, ${callMs.p95} ms at p95`,
    ].join('\n')
  })
}

interface VectorOptions {
  values: number
}

function addBenchVector(bench: Command, run: Runner): void {
  addCommand(bench, {
    name: 'vector',
    summary: 'Compare vector loops with memory bandwidth',
    description:
      'Times each loop in plain TypeScript and in WebAssembly SIMD. Bandwidth is the better of a copy and a triad (a = b + s c) over vectors of the same size, counting bytes read and written.',
    examples: [
      ['murmur bench vector', 'Measure vectors of ten million values, larger than CPU caches'],
      ['murmur bench vector --values 100000', 'Measure vectors that fit into the caches'],
    ],
  })
    .option('--values <n>', 'Values per vector', integer(1000, 100_000_000), 10_000_000)
    .action(run(benchVector))
}

async function benchVector({ output, signal }: CommandContext, { values }: VectorOptions): Promise<void> {
  const { benchmarkVector } = await import('../../tasks/bench/benchmark-vector.ts')
  output.line(`Timing loops over vectors of ${values} values`)
  const result = await benchmarkVector(values, signal)
  output.result(result, () => {
    const { bandwidthGBps, copyGBps, triadGBps, loops } = result
    const rows = Object.entries(loops).map(([name, { plainNs, simdNs, bytes, GBps, fraction }]) => [
      ...[name, `${plainNs.toFixed(2)} ns`, `${simdNs.toFixed(2)} ns`, bytes.toFixed(1)],
      ...[`${GBps.toFixed(1)} GB/s`, formatPercent(fraction)],
    ])
    return [
      `bandwidth ${bandwidthGBps.toFixed(1)} GB/s (copy ${copyGBps.toFixed(1)}, triad ${triadGBps.toFixed(1)})`,
      ...table(['per value', 'plain', 'SIMD', 'bytes', 'SIMD speed', 'of bandwidth'], rows),
    ].join('\n')
  })
}
