/**
 * The options of the S3 gateway, the NBD gateway, the replicator and the console.
 *
 * Invariant: these services read only the variables of a client, and HOLDFAST_MACHINE. A variable such as HOLDFAST_LISTEN
 * or HOLDFAST_TLS_CERT is meant for the nodes, which often share an environment with them.
 */

import { oidcOptions } from './oidc.ts'
import { type ConfigOption, file, flag, list, text } from './option.ts'

/** The options that have a variable: HOLDFAST_META, and so on. */
export const optionsWithVariable: readonly string[] = ['meta', 'profile', 'ca', 's3-endpoint', 'machine']

const tlsKey = file('tls-key', 'private key of --tls-cert')
const sniCertificate = file(
  'sni-cert',
  'chain and key in one file, served for its own DNS names while it exists; --tls-cert must use ECDSA',
)
const httpsCertificate = file('tls-cert', 'serve HTTPS with this certificate, which is reloaded when the file changes')
const waitForCluster = text('timeout', 'TIME', 'how long the start waits for the cluster (default: no limit)')
const localDisk = list('local-disk', 'DIR,...', 'disks of storage nodes on this machine, whose files are read directly')

function adminPort(fallback: string): ConfigOption {
  return text('admin-port', '[HOST:]PORT|off', `port of /livez, /readyz and /metrics (default: ${fallback})`)
}

/** What all four services take. */
export const sharedOptions: readonly ConfigOption[] = [
  {
    ...list('meta', 'HOST:PORT,...', 'meta nodes (default: HOLDFAST_META, then cluster.json under --dir)'),
    form: 'last',
  },
  text('profile', 'NAME', 'cluster saved with "holdfast profile add" (default: HOLDFAST_PROFILE)'),
  text('dir', 'DIR', 'directory of a cluster that "holdfast up" runs (default: ./.holdfast)'),
  file('ca', "CA of the cluster's certificates (default: HOLDFAST_CA, then the profile or --dir)"),
  file('cert', "a node's certificate, in place of an access key"),
  file('cert-key', 'private key of --cert'),
  file('metrics-token-file', '/metrics then needs this bearer token, over HTTPS with --tls-cert'),
  flag('json', 'when ready, print one JSON document on stdout'),
  { ...flag('verbose', 'show the causes of an error'), flagOnly: true },
]

function table(...own: ConfigOption[]): readonly ConfigOption[] {
  return [...own, ...sharedOptions].map((option) => ({ ...option, verbatim: true }))
}

const serverDir = text('server-dir', 'DIR', 'data directory of the "holdfast server" whose public URL to follow')

export const s3Options = table(
  text('listen', 'HOST:PORT', 'listen address; port 0 is any free port', '127.0.0.1:7480'),
  text('id', 'NAME', 'name of this gateway in the status (default: HOSTNAME-PORT)'),
  text('machine', 'NAME', 'the physical machine (default: HOLDFAST_MACHINE, that of the nodes here, or the host name)'),
  text('grpc-listen', 'HOST:PORT', 'also serve the gRPC Objects service, with the same certificate'),
  httpsCertificate,
  tlsKey,
  sniCertificate,
  flag('allow-plain-text', 'plain HTTP beyond loopback is intended: the status of a secure cluster does not report it'),
  list('domain', 'HOST,...', 'also accept virtual-host style, BUCKET.HOST'),
  list(
    'trusted-proxy',
    'CIDR,...',
    'believe the X-Forwarded-For, -Host, -Proto and -Tls-Version headers of these peers',
  ),
  serverDir,
  text('region', 'NAME', 'region to report; requests may be signed for any', 'us-east-1'),
  text('zone', 'NAME', 'read from replicas in this zone first'),
  localDisk,
  text('write', 'all|quorum|one', 'replicas that are synced before a write is answered', 'quorum'),
  text('workers', 'N', 'processes that share the port', '1'),
  text('initial-workers', 'N', 'keep only this many workers, and run the others while the load needs them'),
  { ...text('access-log', 'on|off', 'write a JSON line on stderr for each request', 'on'), type: 'switch' },
  text(
    'drain-delay',
    'TIME',
    'how long to keep serving after SIGTERM while /readyz fails, so that a load balancer notices first',
    '0',
  ),
  text('drain', 'TIME', 'how long requests in progress may take after the port has closed', '25s'),
  adminPort('the S3 port + 1000'),
  waitForCluster,
)

export const nbdOptions = table(
  text('listen', 'HOST:PORT', 'listen address; port 0 is any free port (default: 127.0.0.1:10809)'),
  text('socket', 'PATH', 'listen on this Unix socket instead; only its owner can connect'),
  {
    ...list(
      'take-over',
      'VOLUMES',
      'attach these volumes (comma-separated; default: all) once, even if another client has them or crashed with them',
    ),
    form: 'optional',
    // In a file, it would take the volumes from their next user at every restart.
    flagOnly: true,
  },
  text('sessions', 'DIR', 'serve the sessions of `volume attach` instead, with their sockets and spools in DIR'),
  flag('write-through', 'answer a write only when it is durable'),
  flag(
    'write-back',
    'do not write through for remote clients or without a spool; faster, but stop clients before a --take-over',
  ),
  flag('read-only', 'refuse all writes'),
  localDisk,
  file('tls-cert', 'require TLS with this certificate, which is reloaded when the file changes'),
  tlsKey,
  file('tls-client-ca', 'serve only clients with a certificate from this CA; required with --tls-cert'),
  flag('allow-plain-text', 'listen beyond loopback without TLS; anyone who can connect can use every volume'),
  adminPort('off'),
  waitForCluster,
)

export const replicatorOptions = table(
  text('id', 'NAME', 'unique name in leases; a restart with the same name resumes at once (default: HOST-RANDOM)'),
  text('archive-dir', 'DIR', 'run only the jobs of the archive, with disposable files here; needs an administrator'),
  file('master-key-file', "the cluster's master key, for --archive-dir (default: HOLDFAST_MASTER_KEY)"),
  {
    ...list('data-path', 'DIR', "with --archive-dir: this machine's data directories, which no archive may share"),
    form: 'words',
  },
  { ...serverDir, doc: 'with --archive-dir: data directory of the "holdfast server" whose options a point records' },
  adminPort('off'),
  text('http', 'HOST:PORT', 'another name for --admin-port'),
  file('tls-cert', 'also serve that port over HTTPS with this certificate, which is reloaded when the file changes'),
  tlsKey,
  waitForCluster,
)

export const consoleOptions = table(
  text('port', 'N', 'listen port, 0 for any free port (default: the first free port from 7490)'),
  text(
    'listen',
    'HOST',
    'listen address; on a cluster without TLS, anyone who can reach it can read object names',
    '127.0.0.1',
  ),
  { ...list('name', 'HOST,...', 'allowed host names, besides IP addresses and localhost'), form: 'last' },
  httpsCertificate,
  tlsKey,
  sniCertificate,
  flag('tls-proxy', 'a reverse proxy in front of the console terminates TLS'),
  file('gateway-cert', "a gateway's certificate, with which policies judge only the browser's address"),
  file('gateway-cert-key', 'private key of --gateway-cert'),
  text(
    's3-endpoint',
    'URL',
    'S3 gateway for share links; the host 0.0.0.0 stands for that of the console (default: HOLDFAST_S3_ENDPOINT, then cluster.json under --dir)',
  ),
  serverDir,
  ...oidcOptions,
  adminPort('off'),
  text('timeout', 'TIME', 'stop after this time'),
)
