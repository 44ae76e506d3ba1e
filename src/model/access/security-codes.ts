/** The rows of the health code table about TLS, keys and certificates. */

export const securityCodes = {
  INSECURE: {
    meaning:
      'A node with security mode `off` can be reached from other machines. Anyone who reaches its port can read and delete all data. This is a notice: it does not change the verdict.',
    check: '`holdfast security status` lists the mode of each node.',
    act: 'Move the cluster to mode `required`, which needs no downtime. Until then, keep all ports on a trusted network.',
    verify: 'The notice clears.',
    undo: '`holdfast security set permissive`, then restart each node without its certificate.',
    page: 'securing.md',
  },
  GATEWAY_PLAIN_HTTP: {
    meaning:
      'An S3 gateway of a secure cluster serves plain HTTP beyond loopback. Anyone on the path can read the objects and replay requests. This is a notice: it does not change the verdict.',
    check: '`holdfast gateway ls` shows the URL of each gateway.',
    act: 'Restart the gateway with `--tls-cert` and `--tls-key`. Behind a proxy that terminates TLS, give `--trusted-proxy`. If plain HTTP is intended, give `--allow-plain-text`.',
    verify: 'The notice clears.',
    undo: 'Restart the gateway with its earlier options.',
    page: 'securing.md',
  },
  PROXY_UNTRUSTED: {
    meaning:
      'In the last hour, a signed S3 request with `X-Forwarded-For` came from an address that is not a trusted proxy. Conditions on `aws:SourceIp` and `aws:SecureTransport` then judge that proxy, not the client. This is a notice: it does not change the verdict.',
    check: '`holdfast address show` lists the trusted proxies.',
    act: 'If the address is that of your own balancer, and it replaces the forwarding headers, run `holdfast address set --trusted-proxy ADDRESS` with all your balancers. Trust no other address, because any client can send that header.',
    verify: 'The notice clears.',
    undo: '`holdfast address set --trusted-proxy none`.',
    page: 'endpoint.md#trusted-proxies',
  },
  SECURITY_PERMISSIVE: {
    meaning:
      'Nodes accept TLS and credentials, but a caller without credentials may still do everything. This is a notice: it does not change the verdict.',
    check: '`holdfast security status` lists the hosts that call without credentials.',
    act: 'Give those clients the CA and an access key, then run `holdfast security set required`.',
    verify: 'The notice clears.',
    undo: '`holdfast security set permissive`.',
    page: 'processes.md#require-credentials',
  },
  MASTER_KEY_NOT_EXPORTED: {
    meaning:
      'The master key was created or rotated, and has not been exported since. It may exist only on the machines of the cluster. Without it, no new backup can be restored. This is a notice: it does not change the verdict.',
    check: '`holdfast machine ls` shows the machines that run a meta node.',
    act: 'On one of them, run `holdfast master-key export --dir DIR FILE`. Keep the file outside the cluster, and apart from its backups.',
    verify: 'The notice clears.',
    undo: 'Nothing to undo.',
    page: 'master-key.md',
  },
  MASTER_KEY_ROTATING: {
    meaning:
      'A rotation of the master key has not finished. All data stays readable meanwhile. This is a notice: it does not change the verdict.',
    check: '`holdfast master-key status` shows the progress, and each meta node that lacks the new key.',
    act: 'Start or remove a meta node that is down. Give the key to one that lacks it. The rotation then continues by itself.',
    verify: 'The notice clears.',
    undo: '`holdfast master-key cancel`, while the new key is being distributed.',
    page: 'master-key.md#a-rotation-that-waits',
  },
  CERT_EXPIRING: {
    meaning:
      'A certificate or CA of a node, a gateway or a replicator has expired, or has less than 30 days and less than a quarter of its lifetime left. Connections that depend on it are refused from its expiry. This code does not change the verdict.',
    check:
      'The line names the certificate that expires first. `holdfast security status` lists the expiry for each node.',
    act: '`holdfast server` renews its certificates, and its output says why that fails. For an installed certificate, check the ACME client on that machine. Otherwise issue a new certificate and replace the files, which the process reloads without a restart. If the CA expires, rotate it first.',
    verify: 'The code clears.',
    undo: 'Put the previous files back.',
    page: 'securing.md#expiring-certificates',
  },
  CERT_MISSING: {
    meaning:
      "Some servers have a certificate from `holdfast cert install`, and others have none. Those show the certificate of the cluster's CA, so clients may refuse them when the floating address moves. This code does not change the verdict.",
    check: 'The line names the machines. `holdfast tasks` shows whether their file is damaged.',
    act: 'Set up the ACME client on each of them, or run `holdfast cert install --all CHAIN KEY` on one server.',
    verify: 'The code clears.',
    undo: 'Run `holdfast cert uninstall` on every machine.',
    page: 'acme.md',
  },
} as const
