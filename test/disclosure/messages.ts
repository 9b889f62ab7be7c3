import type { CategoryName } from '../../src/core/mesh/disclosure-categories.ts'

// Every field has a category. For a new one, ask what its value is computed from. If a private site must withhold it, its
// sender asks `Disclosure.allows`, and test/simulation/disclosure.test.ts checks that.

/** Names, with spaces between them. */
export type Classified = Partial<Record<CategoryName, string>>

/** By the file below src/ that declares them. A field that only holds others counts as `protocol`. */
export const FIELDS: Record<string, Classified> = {
  'compute/data/tokenizers/tokenizer-json': {
    setup: `normalizer pre_tokenizer type add_prefix_space use_regex post_processor decoder model vocab merges
      dropout continuing_subword_prefix unk_token byte_fallback ignore_merges added_tokens id content
      special normalized lstrip rstrip single_word`,
  },
  'core/events/account': {
    protocol: 'heldOut.step',
    timing: 'seconds computing sites network speed isIdle isStalled without slowLink unmixed',
    model: 'work',
    validation: 'heldOut heldOut.loss heldOut.first heldOut.lowest',
    training: 'hasSpike',
  },
  'core/events/log-counts': { protocol: 'base counts retired retired.logs retired.updates retired.digest isInexact' },
  'core/model/model-version': {
    protocol: 'rollbacks position sites sites.steps sites.gap from to steps done work',
    decisions: 'reason sites.isLeftBehind',
  },
  'exchange/calls/protocol': { protocol: 'type reason' },
  'exchange/exactly-once/offer': { protocol: 'type version run id shard length codec', decisions: 'reason' },
  'exchange/fragments/link': {
    protocol: 'type run id index shard start sequence',
    timing: 'time echo',
    decisions: 'outcome weight',
  },
  'exchange/fragments/message': {
    protocol: 'shard start length sequence degree id index bytes wantsReceipt header',
    timing: 'readAt',
    model: 'codec bounds',
  },
  'exchange/lending/protocol': {
    protocol: 'type model first count reason',
    inference: 'sequences context lengths added stage stage.trained stage.context',
  },
  'exchange/pairing/protocol': {
    protocol: 'draw type id',
    decisions: 'weight reason',
    timing: 'rest',
    model: 'precision',
  },
  'exchange/pairing/site-swap': {
    protocol: 'moments',
    amount: 'weight',
    model: 'bounds bounds.second bounds.first bounds.step',
  },
  'exchange/pipeline/protocol': {
    protocol: 'type run id owner stage trains isExact packing',
    activations: 'values loss share prefix sizes spans',
    timing: 'busyMs bytes',
  },
  'exchange/power-sgd/summing-averager': {
    protocol: 'wantsMean',
    decisions: 'brings isFresh',
    amount: 'share',
    timing: 'linkMs',
    model: 'checksum state',
  },
  'exchange/rounds/disputes': { protocol: 'version accused round done', timing: 'ms ago' },
  'exchange/rounds/round-message': {
    protocol: 'version run round group part length bytes format overtaken',
    model: 'notes',
  },
  'exchange/slices/protocol': { protocol: 'type run slice trains', activations: 'loss' },
  'exchange/sparse/entries': { model: 'count low high places codes' },
  'exchange/sparse/ranges': {
    setup: 'index offset length blocks columns tensor start end chunks tensors matrices isAdapter statistics',
  },
  'exchange/sparse/protocol': {
    protocol: 'from kept step isClosed author session count type run base log published counts stream hasUpdate',
    timing: 'slow takesMerged',
    model: 'digest',
  },
  'exchange/sparse/update': {
    protocol: 'part chunks',
    amount: 'weight',
    timing: 'affordable linkMs',
    buffers: 'statistics',
    model: 'size scale change sketches directions sums',
  },
  'exchange/sums/sliced-sums': { timing: 'ownRate weakestRate wantsMeasuring' },
  'exchange/transfer/protocol': { protocol: 'step format type id', decisions: 'weight', model: 'distance' },
  'run/checkpoint/stored-rounds': { protocol: 'round', model: 'model' },
  'peer/rounds/adopted-model': { protocol: 'credential length', model: 'parameters' },
  'peer/rounds/announcement': {
    protocol:
      'sequence round round.number round.run round.addresses round.deadline round.minimum round.isOver round.isFinished adopted undone removed',
    setup: 'round.specification adopted.specification',
    model: 'adopted.parameters unsigned',
  },
  'peer/rounds/announcer': {
    protocol:
      'credential name address relayed state finished departures sequence signature wantsTicket refused bytes ticket',
  },
  'peer/rounds/site-state': {
    protocol: 'sequence run round sites',
    setup: 'objections keys',
    model: 'model parameters',
    decisions: 'kind code',
  },
  'network/access/revocations': { protocol: 'revoked signature' },
  'network/access/run-access': { protocol: 'credential revocations refused' },
  'network/libp2p/duplicates': { protocol: 'duplicate instance' },
  'network/libp2p/ice/direct-connections': { protocol: 'sdp' },
  'network/libp2p/lanes': { protocol: 'protocol' },
  'network/libp2p/member-relay': { protocol: 'target peer address' },
  'network/libp2p/peers-protocol': { protocol: 'peers peers.id peers.addresses topics' },
  'network/libp2p/tls-listener': { protocol: 'identity key' },
  'network/membership/status': {
    protocol: `version sequence startedAt state shards step addresses name region exchanges id partner shard calls
      ok failed intervalMs quorum suspect suspect.peer suspect.sequence path account isVolunteer`,
    amount: 'tokens',
    training: 'loss',
    timing: 'staleness tokensPerSecond backend ago ms bytesSent bytesReceived',
    decisions: 'outcome',
    model: 'distance',
  },
  'peer/answering/language': { setup: 'id tokenizer begins ends chat chat.jinja chat.bos_token chat.eos_token' },
  'peer/answering/offer': { setup: 'model parameters context tokens tokens.size tokens.sha256', timing: 'free' },
  'peer/answering/question': {
    inference: `length count seed ends alternatives temperature topK topP first tokens token logProbability
      tokens.margin tokens.alternatives tokens.best tokens.logProbability`,
    protocol: 'type reason retryAfter',
  },
  // `Disclosure.vitals` decides for each reading and concern. Here they have the strictest of their categories.
  'peer/member/vitals': {
    protocol: 'steps readings',
    setup: 'of measure types',
    training: 'value ceiling concerns',
    decisions: 'difference ratio isLeftOut wantsToStop',
    buffers: 'fingerprint values rounding',
  },
  'peer/shards/copies/copy-protocol': { protocol: 'after type has series number step published version wait count' },
  'peer/shards/copies/expert-subject': { protocol: 'run shard layout' },
  'peer/shards/copies/feedback-protocol': { protocol: 'type' },
  'peer/external/tensor-list': {
    setup:
      'tensors tensors.name tensors.shape tensors.part tensors.role fixed fixed.shape labels features tokens chatTemplate unsaved.shape baseSettings',
    buffers: 'constants fixed.sample fixed.data settings unsaved unsaved.sample',
  },
  'run/checkpoint/shard-claims': {
    protocol: 'version steps name orders host held isCopy candidate step trial',
    model: 'hash',
    candidates: 'best',
  },
  'peer/shards/hosting/shard-collection': { protocol: 'wanted part' },
  'peer/shards/placement/assign-experts': { protocol: 'experts expert among' },
  'peer/transfer/file-protocol': { protocol: 'bytes' },
  'peer/transfer/hand-over': { protocol: 'run shard kept' },
  'peer/starting/joining/partition-claims': { protocol: 'run claim partition settled revision addresses referrals' },
  'peer/transfer/state-protocol': {
    protocol: `type run shards shards.name shards.layout snapshot reason step shards.length
      version shard begin`,
    amount: 'tokens counts',
    model: 'shards.sha256 checksum holds blocks',
  },
  'peer/transfer/witnesses': { protocol: 'run shards shards.name shards.layout rows step', model: 'values' },
  'peer/ending/keeping/kept-layout': { setup: 'tensors name offset length shape part shard padding scale shards' },
  'peer/transfer/result-protocol': { protocol: 'report heard isBusy' },
  'peer/transfer/models/model-protocol': { protocol: 'type sha256 begin bytes reason' },
  'peer/member/site-report': {
    protocol: `version plan progress progress.step progress.onlyHere progress.isStepping progress.done model vitals isOrdered wait
      delivery dropped unreachable departures peer signature parts finalShards result result.missing
      result.missing.peer result.missing.name result.quorum result.scores run follow report same
      doneWithin isFull validatesItself hasOffered result.account result.missed result.missed.peer result.missed.share`,
    setup: 'classes',
    size: 'plan.examples',
    amount: 'plan.steps plan.weight',
    timing: 'progress.stepMs progress.waitsForNetwork',
    model: 'progress.steppingFrom start result.model',
    decisions:
      'reloadedAt diverged diverged.step diverged.recovers stoppedAt result.missing.reason result.missed.reason',
    training: 'gradientNorm',
    validation: 'validation validation.step validation.loss criterion',
  },
  'run/records/report-schema': {
    protocol: 'reason sites peer name more steps measuredLate id share delivery stoppedBy shards version host account',
    setup: 'withheld privacy epsilon',
    size: 'examples delta',
    amount: 'weight',
    timing: 'waitedMs limitMs density period limit limitedBy takesMerged',
    model: 'delivered lateSteps isLow model hash',
    decisions: 'stoppedAt otherModel missing bestModel isOffered isStart',
    candidates: 'best finalLoss accuracy finalAccuracy noise',
    validation:
      'before after loss exactMatch count metrics generated foreignLabels curve withoutExpert withoutExpert.loss withoutExpert.exactMatch criterion isHigherBetter isStrict sharedMetrics',
    training: 'incidents kind step overfits logged',
    statistics: 'skipped',
  },
  'peer/member/claim': {
    protocol: 'version lineage step tolerance wasLevel hasRestarted restored isStepping',
    decisions: 'refuses',
    model: 'checksum steppedFrom',
  },
  'peer/training/resources/resources-protocol': {
    timing: 'memory tokensPerSecond link roundTrip bandwidth bytes',
    protocol: 'type',
  },
  'peer/recovery/rollback/candidate-protocol': {
    protocol: 'run rollbacks isLast kept kept.step logs generation scores scores.peer',
    model: 'model holds',
    timing: 'pauseMs',
    amount: 'weight',
    candidates: 'score loss before kept.isStart',
  },
}
