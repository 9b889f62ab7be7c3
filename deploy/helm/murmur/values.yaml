# The chart assumes IPv4. Its volumes outlive the release, so this serves a run that was trained from scratch:
#   --set training.peers=0,dataClaim=<release>-peer-0,serving.model=/srv/data/run

# Required: your build of deploy/Containerfile, with its tag.
image: ""
imagePullSecrets: []

# An existing Secret with the keys `run-key` (or `invitation`, with training.join), `dashboard-token` and `api-key`.
# Each pod gets only those that it needs. Default: the release's name.
secret: ""

# An existing PersistentVolumeClaim with data or models, mounted read-only at /srv/data in all pods but the bootstrap node.
dataClaim: ""
# Of the claims that the chart makes. Default: the cluster's.
storageClass: ""
# For all containers, such as HF_ENDPOINT, or HF_TOKEN from a Secret.
env: []

bootstrap:
  # TCP for peers, and the same number in UDP for STUN.
  port: 4001
  # LoadBalancer admits peers from outside the cluster. Then put its public host:port into `announce`.
  serviceType: ClusterIP
  announce: ""
  # With a host, peers outside the cluster can use --bootstrap https://<host>, also through proxies.
  ingress:
    host: ""
    className: ""
    # The Secret with the host's certificate. Default: the controller's own certificate.
    tlsSecret: ""
    annotations: {}
  resources:
    requests: { cpu: 100m, memory: 256Mi }

training:
  # One Job and one volume each. With 0 there is no bootstrap node or dashboard either.
  peers: 2
  # The content of run.yaml. data.partitions defaults to the number of peers.
  run: {}
  # After changing `run` or `peers`: the id of the run that the volumes hold, which the dashboard and new peers cannot know.
  parent: ""
  # Join the run of the Secret's `invitation` instead of starting `run`. Name your files in args: [--data, /srv/data].
  join: false
  # Further options of `murmur start` or `murmur join`. Settings of the run belong in `run`.
  args: []
  # How long a peer waits for the others, such as pods in a queue for GPUs, before its own pod fails. It is long,
  # because the next pod has to queue again.
  waitTimeout: 12h
  # How often a Job replaces a failed pod. Evictions do not count.
  retries: 6
  storage: 10Gi
  # Time for the last checkpoint.
  terminationGracePeriodSeconds: 120
  # NVIDIA GPUs. They need the CUDA image, and on k3s the runtime class `nvidia`.
  gpus: 0
  runtimeClassName: ""
  nodeSelector: {}
  tolerations: []
  # A peer computes with as many threads as its CPU limit, or else its request.
  resources:
    requests: { cpu: "1", memory: 2Gi }

# An observer. It reads the data and the base once, to compute the run's id.
dashboard:
  enabled: true
  resources:
    requests: { cpu: 100m, memory: 512Mi }

serving:
  # A Hub name, or a path below /srv/data. Empty: nothing is served.
  model: ""
  # Further options of `murmur serve`.
  args: []
  # With autoscaling, the minimum.
  replicas: 1
  # Needs a Prometheus that honours prometheus.io/scrape, and prometheus-adapter with deploy/helm/prometheus-adapter.yaml.
  autoscaling:
    enabled: false
    maxReplicas: 8
    # Targets for the mean over all replicas; 0 turns one off.
    queueLength: 2
    firstTokenP95Seconds: 0
  nodeSelector: {}
  tolerations: []
  resources:
    requests: { cpu: "1", memory: 2Gi }
