import { random } from '../../src/core/math/random.ts'
import { VirtualTime } from '../../src/core/time/virtual-time.ts'
import { DisturbedLinks } from '../../src/network/simulation/disturbed-links.ts'
import { createLinks, type LinksInit } from '../../src/network/simulation/links.ts'
import { simulatedNetwork } from '../../src/network/simulation/simulated-network.ts'

/** A network in virtual time whose links a test can make slow. */
export function disturbedNetwork(init: LinksInit) {
  const time = new VirtualTime()
  const links = new DisturbedLinks(time, createLinks(init, [], random('links')))
  return { time, links, network: simulatedNetwork({ time, random: random('seed'), links }) }
}
