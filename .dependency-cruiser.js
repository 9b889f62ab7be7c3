/** The arrows of ARCHITECTURE.md: who may import whom. Checked by `npm run check:arrows`. */
const arrow = (name, from, to, comment) => ({ name, severity: 'error', comment, from, to })

/** What runs in a browser. */
const PAGES = '^src/(browser|dashboard/page|serve/page|web/page)/'

/**
 * The floors of `src/peer`, from the bottom. A folder imports only those of lower floors, types included. Each
 * subfolder is listed too, so that none forms a circle. The files of the root stand on top.
 */
const PEER_FLOORS = [
  ['transfer'],
  ['transfer/models', 'member'],
  ['connection', 'disclosure', 'external', 'answering'],
  ['sites'],
  ['sites/versions', 'sites/comparison'],
  ['progress'],
  ['training/resources', 'training/report'],
  ['training/recording', 'training/limits', 'training/cost'],
  ['recovery'],
  ['recovery/rollback', 'shards/hosting', 'shards/placement'],
  ['shards/copies'],
  ['shards', 'ending/keeping'],
  ['ending'],
  ['common-model'],
  ['life', 'starting/joining'],
  ['starting/setup'],
  ['rounds'],
  ['orders'],
]

/** The floors of the other ordered folders, likewise. */
const FLOORS = {
  peer: PEER_FLOORS,
  cli: [['terminal'], ['results'], ['options'], ['sessions'], ['commands']],
  tasks: [
    ['models', 'facts', 'inspect', 'bench', 'bridge', 'doctor', 'demo'],
    ['data', 'chaos', 'export', 'shrink', 'snapshot'],
    ['evaluate', 'plan'],
    ['compare'],
    ['report', 'rounds'],
  ],
}

/** The files at the top of `tasks` are what all its folders share, so they stand below them instead. */
const filesOf = (top, folders) => `^src/${top}/((${folders.join('|')})/)${top === 'tasks' ? '?' : ''}[^/]+$`

const floorRules = Object.entries(FLOORS).flatMap(([top, floors]) => [
  ...floors.flatMap((floor, level) =>
    floor.map(folder =>
      arrow(
        `${top}-floor-of-${folder}`,
        { path: `^src/${top}/${folder}/[^/]+$` },
        { path: `^src/${top}/`, pathNot: filesOf(top, [folder, ...floors.slice(0, level).flat()]) },
        'Move what both need to a lower floor, or pass a callback down.',
      ),
    ),
  ),
  arrow(
    `${top}-folder-has-a-floor`,
    { path: `^src/${top}/.+/`, pathNot: filesOf(top, floors.flat()) },
    {},
    'Add the new folder to its floors here, and to ARCHITECTURE.md.',
  ),
])

export default {
  forbidden: [
    arrow('no-cycles', {}, { circular: true }, 'A cycle means two files are one.'),
    arrow(
      'core-imports-nothing-above',
      { path: '^src/core/' },
      { path: '^src/(?!core/)' },
      'core imports nothing above it.',
    ),
    arrow(
      'compute-stands-on-core',
      { path: '^src/compute/' },
      { path: '^src/(?!core/|compute/|run/migrations/model-file\\.ts$)' },
      'compute imports core alone, and the migration of the model files that it loads.',
    ),
    arrow(
      'model-file-migration-is-a-leaf',
      { path: '^src/run/migrations/model-file\\.ts$' },
      {},
      'compute imports it, and must not reach run through it.',
    ),
    arrow(
      'pretrained-stands-on-compute',
      { path: '^src/pretrained/' },
      { path: '^src/(?!core/|compute/|pretrained/)' },
      'Model files know nothing of runs or peers.',
    ),
    arrow(
      'exchange-stands-on-core-and-the-port',
      { path: '^src/exchange/' },
      { path: '^src/(?!core/|exchange/|network/(host|messages|probes|request|transport)\\.ts$)' },
      'exchange imports core, the transport port and its messages.',
    ),
    arrow('network-stands-on-core', { path: '^src/network/' }, { path: '^src/(?!core/|network/)' }, ''),
    arrow('http-stands-on-core', { path: '^src/http/' }, { path: '^src/(?!core/|http/)' }, ''),
    arrow(
      'stored-run-knows-no-live-peer',
      { path: '^src/run/' },
      {
        path: '^src/(?!core/|compute/|pretrained/|run/|exchange/(averager|algorithms/registry)\\.ts$|network/(access/|(messages|transport|membership/membership)\\.ts$))',
      },
      'A run on disk takes only settings, keys and types from exchange and network, and nothing from peer.',
    ),
    arrow(
      'peer-composes',
      { path: '^src/peer/' },
      { path: '^src/(?!core/|compute/|pretrained/|exchange/|network/|run/|peer/)' },
      'peer composes compute, exchange and network, and imports no user interface.',
    ),
    ...floorRules,
    arrow('tasks-top-is-the-ground', { path: '^src/tasks/[^/]+$' }, { path: '^src/tasks/.+/' }, ''),
    arrow('tasks-by-the-cli', { path: '^src/(?!cli/|tasks/)' }, { path: '^src/tasks/' }, ''),
    arrow('commander-in-the-cli', { path: '^src/(?!cli/)' }, { path: 'node_modules/commander/' }, ''),
    arrow(
      'algorithms-stand-on-their-machinery',
      { path: '^src/exchange/(?!algorithms/)' },
      { path: '^src/exchange/algorithms/' },
      'An algorithm is built from the other folders of exchange, which know none.',
    ),
    arrow(
      'local-site-stays-in-the-life',
      { path: '^src/', pathNot: '^src/peer/(peer|life/(beginning|steps|end-run))\\.ts$' },
      { path: '^src/peer/life/local-site\\.ts$' },
      "Only the steps of a site's life take the whole site. All other code names its collaborators.",
    ),
    arrow(
      'experiment-runs-peers',
      { path: '^src/experiment/' },
      { path: '^src/(?!core/|compute/|pretrained/|exchange/|network/|run/|peer/|experiment/)' },
      'experiment stands on peer and knows no user interface.',
    ),
    arrow(
      'experiment-by-the-cli',
      { path: '^src/(?!cli/|tasks/|experiment/|index\\.ts$)' },
      { path: '^src/experiment/' },
      '',
    ),
    arrow(
      'dashboard-observes',
      { path: '^src/dashboard/' },
      {
        path: '^src/(?!core/|network/(membership/status|transport)\\.ts$|run/(records/|checkpoint/run-directory)|http/|browser/|dashboard/)',
      },
      'The dashboard reads records and statuses; its caller joins the mesh or starts peers.',
    ),
    arrow(
      'serve-stands-on-peer',
      { path: '^src/serve/', pathNot: PAGES },
      { path: '^src/(?!core/|compute/|pretrained/|run/|peer/|http/|serve/)' },
      'serve answers with a model; its caller opens one, or trains it.',
    ),
    arrow('browser-stands-alone', { path: '^src/browser/' }, { path: '^src/(?!browser/)' }, ''),
    arrow('chat-page-knows-the-protocol', { path: '^src/serve/page/' }, { path: '^src/(?!browser/|serve/page/)' }, ''),
    arrow(
      'api-is-types',
      { path: '^src/dashboard/api/' },
      { path: '^src/(?!core/events/(telemetry|exchange-counts|data-unit)\\.ts$|dashboard/api/)' },
      '',
    ),
    arrow(
      'web-peer-composes',
      { path: '^src/web/(peer|ports|network)/' },
      { path: '^src/(?!core/|compute/|pretrained/|exchange/|network/|run/|peer/|web/(peer|ports|network|api)/)' },
      "A page's peer is composed like any other.",
    ),
    arrow(
      'web-answer-serves-the-device',
      { path: '^src/web/answer/' },
      { path: '^src/(?!core/|compute/|pretrained/|run/|peer/|serve/|web/(answer|api)/)' },
      'A model in a page answers as `murmur serve` does.',
    ),
    arrow(
      'web-page-knows-the-api',
      { path: '^src/web/page/' },
      { path: '^src/(?!browser/|web/(page|api)/)' },
      'The page talks to the worker that runs its peer.',
    ),
    arrow('web-api-is-types', { path: '^src/web/api/' }, { path: '^src/(?!core/errors\\.ts$|web/api/)' }, ''),
    arrow(
      'web-server-stands-on-http',
      { path: '^src/web/(server/|bundle\\.ts$)' },
      { path: '^src/(?!core/|http/|web/(server|api)/|web/bundle\\.ts$)' },
      'What serves the page joins no swarm.',
    ),
    arrow('cli-by-itself', { path: '^src/(?!cli/)' }, { path: '^src/cli/' }, ''),
    arrow('no-barrel', { path: '^src/' }, { path: '^src/index\\.ts$' }, 'No module imports its barrel.'),
    arrow(
      'libp2p-in-one-room',
      { path: '^src/(?!network/libp2p/|web/(ports|network)/)' },
      { path: 'node_modules/(libp2p|@libp2p|@multiformats|it-length-prefixed|it-pipe)/' },
      'Only network/libp2p imports libp2p, what stands in for its files in browsers, and connections between these.',
    ),
    arrow(
      'libp2p-transport-by-the-launcher',
      {
        path: '^src/(?!network/libp2p/|web/(peer|ports|network)/|peer/(connection/open-transport|connection/member-transport|observe)\\.ts$|experiment/real/site-starts\\.ts$|cli/|tasks/|index\\.ts$)',
      },
      { path: '^src/network/libp2p/' },
      'Generating, exporting, evaluating and simulating must not load libp2p, half of all modules.',
    ),
    arrow(
      'launcher-by-the-cli',
      {
        path: '^src/(?!cli/|tasks/|peer/(launch|answering-peer|connection/open-transport|rounds/(organize|lead-round|await-round)|orders/(give-order|order-rollback|order-reset))\\.ts$|web/peer/|index\\.ts$)',
      },
      {
        path: '^src/peer/(launch|answering-peer|observe|connection/open-transport|connection/member-transport|rounds/(organize|lead-round|await-round)|orders/(give-order|order-rollback|order-reset))\\.ts$',
      },
      'For the same reason.',
    ),
    arrow(
      'tfjs-in-two-rooms',
      { path: '^src/(?!compute/(engine|models)/|compute/blockwise/(trace-part|softmax-chunk)|web/ports/)' },
      { path: 'node_modules/@tensorflow/' },
      'Only engine, models and the two files that trace blocks import tfjs.',
    ),
    arrow(
      'onnxruntime-in-one-room',
      { path: '^src/(?!compute/engine/|web/ports/)' },
      { path: 'node_modules/onnxruntime' },
      'Only the engine imports onnxruntime.',
    ),
    arrow(
      'dashboard-page-knows-the-api',
      { path: '^src/dashboard/page/' },
      {
        path: '^src/(?!browser/|dashboard/(page/|api/|view/health\\.ts$))|node_modules/(?!(d3-force|@types/d3-force|morphdom|uplot)/)',
        dependencyTypesNot: ['core'],
      },
      'The page knows the shapes of the API and its three libraries.',
    ),
    arrow('no-node-in-a-page', { path: PAGES }, { dependencyTypes: ['core'] }, 'A browser has no node: modules.'),
    arrow(
      'pages-by-themselves',
      { path: '^src/', pathNot: PAGES },
      { path: PAGES, pathNot: '^src/(browser/format|dashboard/page/figures)\\.ts$' },
      'Terminals share only figures and their formats with the pages.',
    ),
    arrow('no-test-in-src', { path: '^(src|bootstrap)/' }, { path: '^(test|experiments)/' }, ''),
    // That package's exports name a declaration file which is not installed; Node and tsc resolve it.
    // The example rules import this package by its name, which murmur resolves when it loads them.
    arrow('resolvable', {}, { couldNotResolve: true, pathNot: '^(@borgar/zip|murmur-mesh)$' }, ''),
  ],
  options: {
    doNotFollow: { path: 'node_modules' },
    exclude: { path: '^test/fixtures/stored/' },
    tsPreCompilationDeps: true,
    tsConfig: { fileName: 'tsconfig.json' },
    enhancedResolveOptions: { exportsFields: ['exports'], conditionNames: ['import', 'node', 'default', 'types'] },
  },
}
