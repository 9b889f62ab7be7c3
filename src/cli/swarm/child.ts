export { spawnMurmur } from '../../experiment/processes/child.ts'
