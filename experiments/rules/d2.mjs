// D² (Tang et al. 2018, arXiv:1803.07068), in the form of exact diffusion. Each site adds back what the last gossip took
// from it, so that the difference between the sites' data no longer pulls their models apart.
// Run it with `averaging.every: 1` and plain SGD at a constant rate.
import { synchronousAverager } from 'murmur-mesh'

export function averager(components, { every, timeout, options }) {
  const { topology = 'ring' } = options
  return synchronousAverager(components, { every, timeout }, allocate => {
    // The correction is the last round's result minus the parameters that the site brought to it.
    const vectors = { correction: allocate(), mixed: allocate() }
    return {
      siteState: { correction: vectors.correction },
      async mix(group, values) {
        // Loops run twice as fast on local variables as on those of an enclosing function.
        const { correction, mixed } = vectors
        for (let i = 0; i < values.length; i++) mixed[i] = values[i] + correction[i]
        await group.gossip(topology, mixed)
        // D² needs a matrix without very negative eigenvalues, which (I + W) / 2 is on every graph.
        for (let i = 0; i < values.length; i++) {
          correction[i] = (correction[i] + mixed[i] - values[i]) / 2
          values[i] += correction[i]
        }
      },
    }
  })
}
