// Quasi-global momentum (Lin et al. 2021, arXiv:2102.04761, algorithm 1). A site's momentum follows the movement of its
// model after gossip, which its neighbours have shaped, and not its own gradients, which skewed data biases.
// Run it with `averaging.every: 1` and plain SGD, `optimizer: {kind: sgd, momentum: 0}`.
import { synchronousAverager } from 'murmur-mesh'

export function averager(components, { every, timeout, options }) {
  return synchronousAverager(components, { every, timeout }, allocate => {
    const siteState = { before: allocate(), momentum: allocate() }
    return {
      siteState,
      begin: values => siteState.before.set(values),
      async mix(group, values) {
        // Loops run twice as fast on local variables as on those of an enclosing function.
        const { beta = 0.9, mu = beta, topology = 'ring', codec = 'float32' } = options
        const { before, momentum } = siteState
        // Where a loop reports no rate, the momentum is in units of steps, which is the same at a constant rate.
        const rate = Number.isNaN(group.learningRate) ? 1 : group.learningRate
        // The optimizer has already subtracted rate * gradient.
        for (let i = 0; i < values.length; i++) values[i] -= rate * beta * momentum[i]
        await group.gossip(topology, values, codec)
        if (rate > 0)
          for (let i = 0; i < values.length; i++)
            momentum[i] = mu * momentum[i] + ((1 - mu) * (before[i] - values[i])) / rate
        before.set(values)
      },
    }
  })
}
