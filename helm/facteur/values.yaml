# Default values. `cargo xtask fix --generated` builds the table in README.md from these comments.

# Public host name, such as "mail.example.org", used in greetings, `Received:` headers and the client-facing
# certificate. Defaults to the name of the client Service.
hostName: ""

image:
  # Image repository. No image is published: build one and push it to your own registry. The default matches only an
  # image that was loaded directly onto the nodes.
  repository: localhost/facteur
  # Image tag. Defaults to the chart's `appVersion`.
  tag: ""
  # Image digest ("sha256:..."). Takes precedence over the tag.
  digest: ""
  # Image pull policy: Always, IfNotPresent or Never.
  pullPolicy: IfNotPresent
  # Names of image pull Secrets.
  pullSecrets: []

podSecurity:
  # User ID of all pods. Choose it before installing: the files on existing volumes are private to their owner.
  runAsUser: 65532
  # Primary group ID of all pods.
  runAsGroup: 65532
  # ID of the group that owns the volumes and mounted Secrets.
  fsGroup: 65532
  # Omit these three IDs, so that OpenShift assigns them from the namespace's range.
  assignedByPlatform: false

storage:
  # Number of storage nodes. 1 runs a standalone server, or a one-node cluster if `tls.clusterSecret` is set; 3 or more
  # tolerate the failure of one. Run `facteur node decommission` before scaling down.
  replicas: 1
  # Number of storage nodes that bootstrapped the cluster: 1 or 3. Immutable. 0 selects 1 for one replica and 3
  # otherwise, so set it to 1 when scaling up a standalone server.
  initialNodes: 0
  # Numbers of the storage pods that were removed with `facteur node decommission` or never joined: 5 for `node-5`,
  # whatever its ID in `facteur cluster members`. An upgrade that would scale down any other pod is rejected.
  decommissioned: []
  # Numbers of the storage pods that run no server, so that `facteur recover`, `repair` and `salvage` can run in them: 2
  # for `node-2`. A change restarts no other pod, and rolling updates pause while any is listed.
  stopped: []
  # PersistentVolumeClaim for `facteur salvage`, mounted at /salvage. While it is set, rolling updates pause: delete the
  # pod that is to mount it.
  salvageClaim: ""
  # Volume size of each storage node, such as "100Gi". Immutable in the StatefulSet; docs/install/kubernetes-operations.md describes
  # volume expansion.
  size: 20Gi
  # StorageClass of the volumes; empty for the cluster default. They must complete an fsync within 10 ms. Network file
  # systems are unsuitable.
  storageClass: ""
  # Allow several storage pods on one Kubernetes node, where they fail together. For testing only.
  sharedMachines: false
  # CPU and memory of a storage pod. The memory limit equals the request. There is no CPU limit, because throttling
  # would stall elections.
  resources:
    requests:
      cpu: 250m
      memory: 1Gi
    limits:
      memory: 1Gi
  # Memory from which a storage pod sizes its caches, such as "4GiB". Defaults to the memory limit; set it if there is none.
  memoryBudget: ""
  # Table engine: fjall, whose tables survive a power cut, or sled. A change causes a rolling restart in which each node
  # rebuilds its tables. `settings.storage.engine` takes precedence.
  engine: fjall
  # Time, in seconds, that in-flight commands have to complete on shutdown.
  shutdownTimeout: 30
  # Time, in seconds, that a pod must be ready before a rolling update proceeds. Ignored with one replica.
  minReadySeconds: 30
  # StatefulSet update strategy: RollingUpdate, or OnDelete to replace pods manually.
  updateStrategy: RollingUpdate
  # Number of pods, counted from the lowest ordinal, that a rolling update leaves unchanged.
  partition: 0
  # Secrets to mount for settings that name a file, such as `settings.submission.password_file`,
  # `settings.webhook.secret_file` and `settings.tls.client_ca_file`. Key `x` of Secret NAME appears as
  # /etc/facteur/secrets/NAME/x.
  secretFiles: []
  # PersistentVolumeClaim for backups, mounted by all storage nodes; it must be `ReadWriteMany` if there are several.
  # For S3, set `settings.backup.destination` instead.
  backupClaim: ""
  # PersistentVolumeClaim for offloaded mail, mounted like `storage.backupClaim` but on other storage. For S3, set
  # `settings.offload.destination` instead. Both need backups; see docs/operate/offload.md.
  offloadClaim: ""
  serviceAccount:
    # Create a ServiceAccount for the storage nodes, to which `s3_credentials` in `settings.backup` and
    # `settings.offload` can bind an IAM role.
    create: false
    # Name of the storage nodes' ServiceAccount. When empty: that of the StatefulSet if `create` is set, else the default.
    name: ""
    # Annotations of the created ServiceAccount, such as `eks.amazonaws.com/role-arn` for IRSA.
    annotations: {}
  # Node selector of the storage pods.
  nodeSelector: {}
  # Tolerations of the storage pods.
  tolerations: []
  # PriorityClass of the storage pods.
  priorityClassName: ""
  # Additional annotations of the storage pods.
  podAnnotations: {}
  # Additional labels of the storage pods.
  podLabels: {}
  # Affinity of the storage pods. The chart adds the anti-affinity term that keeps them on separate Kubernetes nodes.
  affinity: {}
  # Additional environment variables of the storage pods, as in a container's `env`. Settings belong in `settings`.
  extraEnv: []
  # Secrets and ConfigMaps with further variables, as in a container's `envFrom`.
  extraEnvFrom: []
  # Additional volumes of the storage pods, as in a pod's `volumes`.
  extraVolumes: []
  # Mounts of `storage.extraVolumes`, as in a container's `volumeMounts`.
  extraVolumeMounts: []

proxy:
  # Number of proxies, which serve IMAP and LMTP for a cluster. A standalone server has none.
  replicas: 2
  # CPU and memory of a proxy pod.
  resources:
    requests:
      cpu: 250m
      memory: 2Gi
    limits:
      memory: 2Gi
  # Memory from which a proxy sizes its buffers, such as "4GiB". Defaults to the memory limit; set it if there is none.
  memoryBudget: ""
  # Time, in seconds, that a terminating proxy keeps accepting connections while load balancers deregister it.
  shutdownDelay: 15
  # Time, in seconds, that sessions have to finish after the shutdown delay.
  shutdownTimeout: 30
  # Secrets to mount in the proxies, as for `storage.secretFiles`. Proxies need the files of
  # `settings.tls.client_ca_file`, `settings.passthrough` and `settings.telemetry`; only storage nodes need the
  # passwords of other services.
  secretFiles: []
  autoscaling:
    # Create a HorizontalPodAutoscaler for the proxies. Sessions do not migrate, so added proxies take only new ones.
    enabled: false
    # Minimum number of proxies.
    minReplicas: 2
    # Maximum number of proxies.
    maxReplicas: 10
    # Target CPU utilisation, as a percentage of the request.
    targetCPUUtilizationPercentage: 70
  # Node selector of the proxy pods.
  nodeSelector: {}
  # Tolerations of the proxy pods.
  tolerations: []
  # PriorityClass of the proxy pods.
  priorityClassName: ""
  # Additional annotations of the proxy pods.
  podAnnotations: {}
  # Additional labels of the proxy pods.
  podLabels: {}
  # Affinity of the proxy pods.
  affinity: {}
  # Additional environment variables of the proxy pods, as in a container's `env`. Settings belong in `settings`.
  extraEnv: []
  # Secrets and ConfigMaps with further variables, as in a container's `envFrom`.
  extraEnvFrom: []
  # Additional volumes of the proxy pods, as in a pod's `volumes`.
  extraVolumes: []
  # Mounts of `proxy.extraVolumes`, as in a container's `volumeMounts`.
  extraVolumeMounts: []

site:
  # Name of this release's data centre, for a cluster with a second site: lower-case letters, digits and hyphens. Install one
  # release for each site; see docs/install/kubernetes-operations.md. Setting it causes a rolling restart of the storage nodes.
  name: ""
  # Number of the first storage pod, and ID of its node. Immutable. 0 selects 1, and is rejected with `site.seeds`: give a
  # second site an ID that the first will not reach, such as 11.
  firstNodeId: 0
  # Storage nodes of the other site, as host:port. A release with seeds joins their cluster, and never bootstraps one.
  seeds: []
  # Address at which both sites reach a storage pod, with `{id}` for its number, such as "mail-{id}.example.org:7700".
  # Defaults to the pod's DNS name, which resolves only in its own Kubernetes cluster.
  advertise: ""

tls:
  # Secret holding the cluster's mTLS certificates and shared key, as printed by `facteur pki secret`. Required for more
  # than one storage node.
  clusterSecret: ""
  # Number of storage node certificates mounted in the pods; at least `storage.replicas`. Raising it causes one rolling
  # restart.
  storageNodes: 9
  # cert-manager issuer of the cluster's mTLS certificates, backed by a private CA. `tls.clusterSecret` then needs only
  # the key `cluster.secret`.
  clusterIssuer:
    # Name of the cert-manager issuer for mTLS certificates. If empty, they come from `tls.clusterSecret`; otherwise
    # that Secret needs only the key `cluster.secret`.
    name: ""
    # Kind of the issuer: Issuer or ClusterIssuer.
    kind: Issuer
    # API group of the issuer.
    group: cert-manager.io
  # The CAs that pods trust with `tls.clusterIssuer`.
  trustBundle:
    # ConfigMap with the CAs that pods trust, which lets the issuer's CA change its key. If empty, a pod trusts only the
    # CA of one issued certificate.
    configMap: ""
    # Key of the CAs in that ConfigMap.
    key: ca.crt
  # Secret of type kubernetes.io/tls with the client-facing certificate. Defaults to the certificate in
  # `tls.clusterSecret`, or on a standalone server to one from the CA in its data directory.
  mailSecret: ""
  # cert-manager issuer of the client-facing certificate.
  mailIssuer:
    # Name of the cert-manager issuer for the client-facing certificate; empty for none. Requires `hostName`.
    name: ""
    # Kind of the issuer: Issuer or ClusterIssuer.
    kind: ClusterIssuer
    # API group of the issuer.
    group: cert-manager.io

# Facteur settings, such as `settings.limits.append_bytes_max=50MiB`; see docs/reference/configuration.md. A change causes a
# rolling restart.
settings: {}

# Global and per-domain Sieve scripts, keyed by path, such as `before/10-spam.sieve`; docs/operate/sieve.md lists the
# directories. Adding a script causes a rolling restart of the storage nodes; editing one does not.
sieveScripts: {}

service:
  # Type of the client Service: LoadBalancer, NodePort or ClusterIP.
  type: LoadBalancer
  # Enable POP3 on ports 110 (STLS) and 995 (implicit TLS).
  pop3: false
  # Enable ManageSieve, with which clients edit Sieve scripts, on port 4190 (STARTTLS).
  managesieve: false
  # Enable client autoconfiguration over HTTPS on port 443. `settings.autoconfig.submission` names the submission
  # server.
  autoconfig: false
  # Add the MTA integration ports to the LMTP Service: 7724 for recipient and quota lookups, and 7725 for SASL
  # authentication of submission users.
  mta: false
  # Annotations of the client Service, for example to configure a cloud load balancer.
  annotations: {}
  # External traffic policy. Local preserves client addresses, which login throttling depends on; Cluster hides them.
  externalTrafficPolicy: Local
  # Load balancer class, if the cluster has several.
  loadBalancerClass: ""
  # Client networks that the load balancer accepts, such as "192.0.2.0/24"; empty for all.
  loadBalancerSourceRanges: []

api:
  # Serve the REST API from the storage pods, over HTTPS on port 8443 of its own Service. They then also mount the
  # client-facing certificate.
  enabled: false
  # DNS name of the API, such as "mail-api.example.org", which cert-manager adds to the client-facing certificate.
  hostName: ""
  service:
    # Type of the API Service: ClusterIP, LoadBalancer or NodePort. The last two need an `ipBlock` in
    # `networkPolicy.apiFrom`.
    type: ClusterIP
    # Annotations of the API Service, for example to request an internal load balancer.
    annotations: {}
    # Load balancer class of the API Service.
    loadBalancerClass: ""
    # Client networks that the API's load balancer accepts; empty for all.
    loadBalancerSourceRanges: []

jmap:
  # Serve JMAP from the proxies, or the standalone server: over HTTPS on the client Service, or through `jmap.ingress`.
  # Sending needs `settings.submission.smarthost`.
  enabled: false
  # URL under which clients reach JMAP, such as "https://mail.example.org". Defaults to the host of the Ingress, or else
  # to the host that each client has asked for.
  url: ""
  # HTTPS port on the client Service; unused with an Ingress. `service.autoconfig` also needs 443.
  port: 443
  # Networks of the reverse proxies whose X-Forwarded-For names the client, such as "10.244.0.0/16". An Ingress needs
  # those of its controller.
  trustedProxies: []
  ingress:
    # Create an Ingress, which terminates TLS and reaches the pods over plain HTTP. Requires `jmap.trustedProxies` and
    # `networkPolicy.jmapFrom`.
    enabled: false
    # IngressClass; empty for the cluster default.
    className: ""
    # Annotations of the Ingress, for example to raise the controller's limits on body size and response time.
    annotations: {}
    # DNS name of the Ingress, such as "jmap.example.org".
    host: ""
    # Secret of type kubernetes.io/tls with the certificate for that name; empty for the controller's default.
    tlsSecret: ""

networkPolicy:
  # Create NetworkPolicies that allow only the required traffic. The network plugin must enforce them.
  enabled: true
  # NetworkPolicy peers that may connect to LMTP, which is unauthenticated. Defaults to all pods in the namespace.
  lmtpFrom:
    - podSelector: {}
  # NetworkPolicy peers that may connect to the REST API. Defaults to all pods in the namespace.
  apiFrom:
    - podSelector: {}
  # NetworkPolicy peers that may connect to JMAP over plain HTTP: the controller of `jmap.ingress`, and nothing else.
  jmapFrom: []
  # NetworkPolicy peers that may scrape metrics, and load balancers that check `/readyz`. Defaults to all pods in the cluster.
  metricsFrom:
    - namespaceSelector: {}
  # NetworkPolicy peers that cover the other site's pods, and any load balancers in front of the storage pods. Cluster
  # traffic is allowed to and from them.
  peers: []
  # Additional egress rules. DNS, the storage nodes and the ports of the endpoints in `settings` are always allowed;
  # see "Network policies" in the README.
  extraEgress: []

monitoring:
  serviceMonitor:
    # Create a ServiceMonitor for the Prometheus Operator.
    enabled: false
    # Labels by which Prometheus selects the ServiceMonitor, such as `release: prometheus`.
    labels: {}
    # Scrape interval.
    interval: 30s
  rules:
    # Create a PrometheusRule with the alerts for this release.
    enabled: false
    # Labels by which Prometheus selects the PrometheusRule.
    labels: {}
    # Names of alerts to leave out, such as `[AuthGuessing]`.
    exclude: []
    # Values of the labels `namespace` and `job` on this release's metrics, if you scrape them without the ServiceMonitor.
    # They default to the namespace and name of the release; "" stands for an absent label.
    targetLabels: {}
    # Base URL of the runbook links in alerts and dashboards, such as
    # "https://git.example.org/facteur/blob/main/docs/runbooks". If empty, the links are paths relative to the source tree.
    runbookBaseUrl: ""
  dashboards:
    # Create a ConfigMap for each dashboard, for the Grafana sidecar.
    enabled: false
    # Labels by which the sidecar selects the ConfigMaps.
    labels:
      grafana_dashboard: "1"

tests:
  # Image with curl for `helm test`. The Facteur image has no shell.
  image: docker.io/curlimages/curl:8.11.1

# Replaces the chart name in object names.
nameOverride: ""
# Replaces the whole prefix of object names (release and chart name).
fullnameOverride: ""
