export { type PeerEnd, Swarm, type SwarmInit, trainingArguments } from '../../experiment/processes/swarm.ts'
