// Gradient tracking (Nedić et al. 2017, arXiv:1607.03218; Pu and Nedić 2021, arXiv:1805.11454). Each site steps along y,
// its estimate of the mean gradient of all sites:  y <- W y + g - previous g,  x <- W (x - rate y).
// Run it with `averaging.every: 1` and plain SGD, `optimizer: {kind: sgd, momentum: 0}`.
import { synchronousAverager } from 'murmur-mesh'

export function averager(components, { every, timeout, options }) {
  const { topology = 'ring', codec = 'float32' } = options
  return synchronousAverager(components, { every, timeout }, allocate => {
    // The correction is W y - previous g. The sites' corrections add up to 0, as long as the same sites take part.
    const siteState = { before: allocate(), correction: allocate() }
    const scratch = [allocate(), allocate()]
    return {
      siteState,
      begin: values => siteState.before.set(values),
      async mix(group, values) {
        const { before, correction } = siteState
        const [gradient, tracker] = scratch
        // Where a loop reports no rate, the gradient is in units of steps, which is the same at a constant rate.
        const rate = Number.isNaN(group.learningRate) ? 1 : group.learningRate
        for (let i = 0; i < values.length; i++) {
          gradient[i] = rate > 0 ? (before[i] - values[i]) / rate : 0
          tracker[i] = gradient[i] + correction[i]
          values[i] -= rate * correction[i]
        }
        await group.gossip(topology, values, codec)
        await group.gossip(topology, tracker, codec)
        for (let i = 0; i < values.length; i++) correction[i] = tracker[i] - gradient[i]
        before.set(values)
      },
    }
  })
}
