import config, { SELF_CONTAINED } from '../../ava.config.js'

/** `npm run test:stress`: seeded attacks, faults and fuzzing, long simulations, and training on a software GPU. Each file computes for minutes. */
export default {
  ...config,
  environmentVariables: { ...config.environmentVariables, ...SELF_CONTAINED },
  // The four weeks through NAT compute for a quarter of an hour without a result.
  timeout: '40m',
  files: [
    'test/fuzz/*.test.ts',
    'test/simulation/{attacks,hostile-member,lost-host,silent-peers,split-swarm,virtual-faults}.test.ts',
    'test/simulation/{captured-site,pace,topology-mixing,virtual-mixture}.test.ts',
    'test/simulation/{correction-rules,mixing,troubles,unequal-links,unequal-sites}.test.ts',
    'test/simulation/{gossip,virtual-gossip}.test.ts',
    'test/simulation/{honest-mistakes,lives,secure-all-reduce,sparse-sites,staged-sites}.test.ts',
    'test/simulation/{large-lives,large-swarm,measuring-time,shards,fragments,last-round}.test.ts',
    'test/simulation/{best-model,staged-best-model,rollback-state,steering}.test.ts',
    'test/e2e/{split-best-model,delivered-model,staged-fine-tuning,start-over,compare}.test.ts',
    'test/e2e/{site-experts,experiment,experiment-real,masked-run,paged-model,quantization}.test.ts',
    'test/unit/{peer/site-experts,run/checkpoint/inherit-local-state}.test.ts',
    'test/unit/experiment/simulation/{mixture,parts,simulate}.test.ts',
    'test/unit/{exchange/rounds/mean-of-changes,tasks/shrink/make-family}.test.ts',
    'test/simulation/{every-site,overfitting}.test.ts',
    'test/e2e/{answering,answers,fine-tuning-memory,private-fine-tuning,page-network}.test.ts',
    'test/compliance/models.test.ts',
    'test/e2e/{chaos,four-weeks,slow-relay,whole-request}.test.ts',
    'test/e2e/{bad-days,between-homes,swarm-endings,experts,stages,split-demo}.test.ts',
    'test/e2e/{clusters,hub,report,steering,health,firewall,snapshot,prompt-tuning}.test.ts',
    'test/e2e/{next-round,enrolled-sites,staged-answers}.test.ts',
    'test/e2e/dashboard-{state,remote}.test.ts',
    'test/e2e/volunteer.test.ts',
    'test/docs/{commands,readme-table}.test.ts',
    'test/unit/peer/stages.test.ts',
    'test/e2e/web/gradients.test.ts',
    'test/e2e/{blockwise-webgpu,stages-webgpu,pytorch-stages}.test.ts',
    'test/compliance/replica-webgpu.test.ts',
  ],
}
