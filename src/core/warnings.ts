type Explanation = readonly [cause: string, remedy: string]

/** Every reason for which a peer warns, by topic. `npm run docs:api` writes docs/reference/warnings.md from it. */
export const WARNINGS = {
  Learning: {
    'loss-spike': [
      "A site's loss has risen much of the way back to where it began.",
      'Check learning rates and data. While the run lasts, `murmur rollback` returns to a kept model.',
    ],
    'model-worse': [
      'The model that the run delivers has a higher validation loss at this site than the starting model. It suits the other sites, or the sites could not agree on a better one.',
      "Check the learning rate, and every site's labels, data and weight. The summary says if `best/` holds a better model.",
    ],
    overfitting: [
      'The validation loss has risen well above its lowest value, while the training loss went on falling. The run cannot go back by itself: its model is split or too large to send, or this site withholds its metrics.',
      'Train for fewer steps, use `--early-stopping`, or add data. `murmur stop` ends the run now.',
    ],
    'served-badly': [
      'A site reports that the common model answers with labels that it never uses.',
      'Compare how the sites spell their labels.',
    ],
    'foreign-labels': [
      "The model answers with labels that this site's data never uses.",
      'Read the answers with `murmur evaluate --show`, and agree on one list of labels. Sites that must keep their own need `adapter.expert`.',
    ],
    'site-differs': [
      "A site's learning rate, gradients or input statistics are far from the others'.",
      'Compare what the message names. If the difference is intended, raise `sites.tolerance`.',
    ],
    'site-diverged': [
      'A site met NaN. A loop takes the common model again; the built-in trainer exits.',
      'Check its data and learning rate. The same command resumes from the last checkpoint.',
    ],
    'updates-skipped': [
      'A loop has skipped 20 updates in a row, as `GradScaler` does after an overflow, so its site learns nothing.',
      'Use bfloat16 or a lower learning rate at that site, and check its data for NaN.',
    ],
    'reload-refused': [
      'A loop loaded other weights, which the other sites cannot follow.',
      'Use `murmur rollback` to go back, and `swarm.swapped()` to evaluate other weights.',
    ],
    'updates-clipped': [
      "This site's updates are several times as large as the others', so they hardly count.",
      "Compare the sites' learning rates and inputs.",
    ],
    'updates-too-small': [
      "This site's changes are below the least that `sparse` sends.",
      'Raise the learning rate, or use `pairwise`.',
    ],
    'evaluation-failed': [
      'Validation or the generation of answers failed. Training goes on.',
      'Mend what the message names.',
    ],
    'early-stopping-blind': [
      'This site shares no validation loss, so it has no say in early stopping.',
      'Give it validation data, and let it share its metrics.',
    ],
  },
  'Setup and data': {
    'backend-fallback': [
      'The chosen backend or one of its features is unavailable, so another is used.',
      'Run `murmur doctor`.',
    ],
    'memory-limit': [
      "The model hardly fits into this machine's memory.",
      'Compare smaller batches and number formats with `murmur plan`.',
    ],
    'data-changed': [
      'The data is not what this run directory was last trained on.',
      'Nothing, if you changed it on purpose.',
    ],
    'data-skipped': ['Some files or examples are not trained on, or only in part.', 'Look at them with `murmur data`.'],
    'personal-details': [
      'Redaction misses some details: they stand in `data.system`, earlier steps trained on them, or the list of names is empty.',
      'Correct the setting or list, and start a new run with `--redact`.',
    ],
    'system-messages-differ': [
      'The examples have different system messages, so the model has no default one.',
      'Send a system message with each request.',
    ],
    'prompt-differs': [
      'A served or exported chat template gives a test request another prompt than training did. The message shows where.',
      "Send the examples' system message and `chat_template_kwargs` with each request. If only the Modelfile differs, use llama.cpp or `murmur serve`.",
    ],
    'partition-shared': ['Two peers train on one partition while another is unused.', 'Restart one of them.'],
    'weights-ignored': [
      '`--weights` has no effect, because the run resumes from its checkpoint.',
      'Nothing, if the run began with those weights. Otherwise use a new directory.',
    ],
    'weights-differ': [
      "The model of `--weights` differs from the run's in a way that does not prevent loading.",
      'Check that the difference is intended.',
    ],
    'base-differs': [
      "This site's base has another name than the run's, and one of them is a local folder or file.",
      'Make sure that both are the same model.',
    ],
    'tensors-differ': [
      'Frozen weights or constants differ between sites, so they do not hold one model.',
      'Load the same base everywhere, or name the tensors in `local=`.',
    ],
    'meanings-unchecked': [
      'Only one side has named its labels, features or tokens, so they were not compared.',
      'Pass `labels=`, `features=` and `tokenizer=` at every site, from the start of a run.',
    ],
    'template-differs': [
      "This site's chat template is not the one with which the run began.",
      'Use the same template at every site.',
    ],
  },
  'Sites and pace': {
    'site-away': [
      'The run waits for a site that has gone silent.',
      'Restart that site, or end the wait with `murmur remove`.',
    ],
    'site-dropped': ['The run goes on without a site.', 'Restart that site. To wait longer, raise `--linger`.'],
    'joined-late': [
      'This site joined too late for its data to count.',
      'Include it in the next round, with `--wait-for`.',
    ],
    'earlier-site-late': ['A site of the last round has not joined this one.', 'Send it the new invitation.'],
    'earlier-site-absent': [
      'A site of the last round took no part in this one.',
      "Compare the model with the earlier one on that site's data.",
    ],
    'plan-unknown': ['This loop cannot keep pace with the other sites.', 'Pass `total_steps=`.'],
    'plan-exceeded': [
      'The loop trains on alone after the run, so the model forgets the other sites.',
      'Loop over `swarm.batches(loader)`.',
    ],
    'weight-unknown': [
      'The run weighs sites by their examples, and this loop has not counted its own.',
      'Pass `examples=`.',
    ],
    'weight-unused': [
      'The algorithm cannot weigh sites, so faster ones count more.',
      'Use `pairwise`, or a number of steps instead of a deadline.',
    ],
    'weight-dominant': [
      'One site has far more examples than any other.',
      'Check its count, or weigh the sites equally.',
    ],
  },
  Network: {
    'no-peers': ['This peer has found nobody else.', 'Check the invitation, the bootstrap address and firewalls.'],
    unreachable: [
      'A member can be reached neither directly nor through another.',
      'Open a TCP port at either site, or run `murmur bootstrap`.',
    ],
    'bootstrap-unreachable': ['A bootstrap node does not answer.', 'Check its address, and that it runs.'],
    'inviter-unreachable': [
      'The peer that made the invitation does not answer.',
      'Start it, or get an invitation from another member.',
    ],
    relayed: ['Traffic to a peer passes through a relay.', 'Open a TCP port at either site.'],
    'no-ice': [
      'Direct connections through NAT are unavailable on this machine.',
      'Follow the message, or open a TCP port.',
    ],
    'duplicate-identity': [
      "Another running peer has this one's identity, from a copied run directory.",
      'Stop one of them, and let it join with a new directory.',
    ],
    'duplicate-peer': [
      'Two other peers have one identity.',
      'Ask their owner to start one of them with a new directory.',
    ],
    'protocol-mismatch': ['A peer runs a version that cannot work with this one.', 'Upgrade the older one.'],
    excluded: ['The run no longer admits this peer.', 'Ask the organizer for a new invitation.'],
    'heartbeat-failed': ['A heartbeat could not be sent.', 'Nothing, unless it recurs. Then check the connection.'],
    'many-changes': [
      'So many peers join and leave that only their numbers are recorded.',
      'Look for a peer that keeps restarting, or an unstable link.',
    ],
    'link-limited': [
      'This site mostly waits for the network. The message names the link on which transfers take longest.',
      'Use larger batches, or train fewer parameters. Without secure aggregation, `averaging.algorithm=sparse` sends less.',
    ],
    'change-undelivered': [
      "A link is too slow for much of a site's training to reach the model.",
      'Train fewer parameters, take larger batches, or use a faster link.',
    ],
  },
  Averaging: {
    'partner-refused': [
      "A partner's parameters failed the checks against Byzantine peers.",
      "Compare that site's setup, or remove it with `murmur remove`.",
    ],
    'updates-refused': [
      "A setting refused more than half of a site's updates, so the model holds less of that site's data.",
      "Relax or remove `averaging.staleness` if the message names it. Otherwise compare that site's setup.",
    ],
    'exchange-cut-short': ['An exchange failed while averaging was being stopped.', 'Nothing.'],
    'update-failed': ['A sparse update could not be made.', 'Mend what the message names, if it recurs.'],
    'slowest-peer': ['A peer held up the others, who go on without it for a while.', 'Check its load and its link.'],
    'rounds-discarded': [
      'Several synchronous rounds gave values that could not be used, or were skipped.',
      'Check the averaging rule and its settings, and that all sites have the same optimizers and precision.',
    ],
    'no-topology': [
      'The topology gives no partner with the present peers.',
      'Start the missing peers, or choose another topology.',
    ],
    'topology-impossible': [
      'A synchronous round cannot be arranged with the present peers.',
      'Start the missing peers, or choose another topology.',
    ],
  },
  Privacy: {
    'privacy-noise': [
      'The noise is so strong that the adapter will learn little.',
      'Use more examples, larger batches or a smaller adapter.',
    ],
    'privacy-spent': [
      'This site has spent its privacy budget, and has stopped training.',
      'Further training would weaken the guarantee. `--privacy epsilon=8,rounds=4` spreads a budget over rounds.',
    ],
    'site-not-ready': [
      'An enrolled site has failed or does not answer.',
      'Ask its operator to read its log. The error code is listed with the exit codes.',
    ],
    'round-unsigned': [
      'Fewer sites than `--min-sites` finished the last round, so this one starts from the model before.',
      'Look at the sites in `murmur status`.',
    ],
    'site-refused': [
      "An enrolled site stays out, because the run's settings differ from those that its operator agreed to.",
      'Restore the settings, or ask its operator to run `murmur accept`.',
    ],
    'secure-group-small': [
      'Too few sites are present for secure aggregation.',
      'Invite more, or end the run with `murmur stop`.',
    ],
    'secure-group-ended': [
      'Too few sites still train, so the run ends with its last secure mean.',
      'Let all sites train to the end.',
    ],
    'secure-sums-fail': [
      'The last secure sums failed, so this site learns nothing from the others.',
      'Check the other sites and their links.',
    ],
  },
  'Split models': {
    form: [
      'The way in which the model is split does not suit the links or the memory.',
      'Compare the alternatives with `murmur plan`.',
    ],
    'other-shards': [
      'Peers that train different shards cannot average synchronously.',
      'Give them the same `--host`, or use gossip.',
    ],
    'part-missing': [
      'A stage or slice has no host, so training waits.',
      'Start a peer with the `--host` that the message names.',
    ],
    'part-failed': [
      'The host of a stage or slice failed during a step.',
      'Restart it, if no other peer hosts that stage or slice.',
    ],
    'part-unhosted': [
      'A trained stage, slice or expert has lost its last host.',
      'Start that host again, or another peer with `--host`. Without a copy, the organizer can order `murmur reset`.',
    ],
    'part-not-copied': [
      'No other member takes a copy of a stage, slice or expert that this peer alone hosts.',
      "Check the others' disks, or start a second host.",
    ],
    'part-lost': [
      'A stage, slice or expert begins anew, as the organizer has ordered.',
      'Train for longer to make up for it.',
    ],
    'parts-missing': [
      'This peer did not receive all stages, slices or experts of the final model.',
      'Start the peers again, with a longer `--linger`.',
    ],
    'collect-failed': ['A stage, slice or expert of the final model could not be fetched.', 'Start its host again.'],
    'shard-lost': ['This peer leaves, and nobody has taken over its shard.', 'Restart it.'],
    'expert-missing': ['An expert has no host.', 'Start a peer for it.'],
    'expert-not-served': ['A peer claims to host an expert, but did not send it.', 'Restart or remove that peer.'],
    'expert-refused': ['The values received for an expert are implausibly large.', 'Check its host.'],
    'experts-not-shared': ['This peer failed to take over or give up an expert.', 'Mend what the message names.'],
    'copy-old': ["An expert's host sends no new copies.", 'Check that host and its link.'],
  },
  'Recovery and ending': {
    'catch-up-failed': [
      "The swarm's model could not be fetched, so this peer goes on with its own.",
      'Check the connection to the other sites.',
    ],
    'catch-up-refused': [
      "The swarm's model failed this peer's checks, so it keeps its own.",
      "Compare the sites' data and settings.",
    ],
    'optimizer-missed': [
      "This site got the model without the optimizer's state.",
      'Restart it while the others train.',
    ],
    'work-given-up': [
      'This site took a newer model, and saved its own in `own-model/`.',
      'Nothing. If it happens often, raise `--linger`.',
    ],
    'final-mean-failed': ['The final mean could not be completed.', 'Run the same command again at every site.'],
    'final-mean-missed': [
      'Sites have ended with different models.',
      "Follow the result's remedy, which names a missing path if that is the cause.",
    ],
    'final-mean-worse': [
      "The final mean was much worse on this site's data, so the site kept its own model.",
      'Compare it with `refused-mean/` on data of all sites.',
    ],
    'final-model-missed': [
      "This site did not get the others' final model.",
      'Run the same command again while a holder of the model runs.',
    ],
    'model-not-kept': [
      'A member that keeps the model for absent sites has not fetched it.',
      'Run the same command again to offer it.',
    ],
    interrupted: [
      'Something failed while the peer was being stopped.',
      'Check the last checkpoint with `murmur inspect`.',
    ],
    'leave-failed': [
      'After a failure, the peer could not leave in order.',
      'Mend the first failure, and run the same command again.',
    ],
  },
  Storage: {
    'local-state-missing': [
      "A rollback or restart did not find this site's expert, local tensors or declared state from that model's time, or the run ended before the expert made a step.",
      'They adapt as training goes on. Otherwise go back to a model that every site has kept, or train an expert at home with the printed command.',
    ],
    'round-unreadable': [
      'An earlier round cannot be read, so it is not deleted although it is old. It may hold the model in service.',
      "Check the folder's permissions, or delete it yourself.",
    ],
    'checkpoint-failed': [
      'A checkpoint could not be written. Training goes on.',
      "Free some disk space, and check the directory's permissions.",
    ],
    'checkpoint-damaged': ['A checkpoint cannot be read, and was passed over.', 'Check the disk.'],
    'lock-unrenewed': [
      "The run directory's lock cannot be written, so other hosts take this peer for dead.",
      'Check the mount and its permissions, and start no second peer in that directory.',
    ],
    'checkpoint-kept': [
      'An old checkpoint could not be deleted.',
      'Close the program that has it open, or delete it yourself.',
    ],
    'disk-short': [
      'Checkpoints and temporary copies may not fit on the disk.',
      'Choose another directory, or lower `checkpoint.keep`.',
    ],
    'waiting-for-space': ['The last checkpoint does not fit, so the peer waits.', 'Free some disk space.'],
    'events-lost': ['Events could not be written, so charts have a gap.', 'Free some disk space.'],
    'audit-delayed': ['Records could not be appended to the audit log yet.', 'Free some disk space.'],
    'partition-not-stored': [
      'The peer could not note its partition, and may take another after a restart.',
      "Check the directory's permissions.",
    ],
    'tensorboard-failed': ["TensorBoard's files could not be written.", 'Check the folder of `--tensorboard`.'],
  },
} satisfies Record<string, Record<string, Explanation>>

type Topics = typeof WARNINGS

export type WarningReason = { [Topic in keyof Topics]: keyof Topics[Topic] }[keyof Topics]
