/** The options of `holdfast server`. */

import { oidcOptions } from './oidc.ts'
import { type ConfigOption, dayMs, duration, file, flag, list, secondMs, text } from './option.ts'

function port(name: string, doc: string): ConfigOption {
  return { name, type: 'count', fallback: undefined, min: 1, max: 64_400, value: 'PORT', doc }
}

const archiveOptions: readonly ConfigOption[] = [
  text('from', 'URL/BUCKET|DIR', 'with --restore: restore a whole cluster from this archive onto an empty machine'),
  text('point', 'ID|TIME', 'with --from: this point, or the last one up to this time; default: the newest'),
  text(
    'refill',
    'now|later',
    'with --from: later loads only the metadata, so that more machines can join first',
    'now',
  ),
  text(
    'aws-profile',
    'NAME',
    "with --from: AWS profile with the store's key; default: AWS_ACCESS_KEY_ID, then AWS_PROFILE",
  ),
  file('remote-ca', "with --from: CA of the store's certificate; default: the system's"),
].map((option) => ({ ...option, flagOnly: true }))

/** What one start does. These are not saved. */
const startOptions: readonly ConfigOption[] = [
  flag('init', 'create a cluster, unless this machine already belongs to one'),
  text('join', 'HOST', 'join the cluster of this machine, unless this one already belongs to a cluster'),
  {
    ...flag('systemd', 'as root: prepare the directories, run the server under systemd, and exit when it is ready'),
    flagOnly: true,
  },
  {
    ...flag('yes', 'with --systemd: restart for other options even if the cluster needs this machine now'),
    flagOnly: true,
  },
  file('token-file', 'file with the token for --join (or set HOLDFAST_TOKEN to the token); --systemd asks for it'),
  {
    ...flag(
      'restore',
      'after the loss of the metadata: restore it from the backups and journals on the disks, and exit',
    ),
    flagOnly: true,
  },
  {
    ...file(
      'backup',
      'with --restore: the backup, journal or meta directory whose history the whole cluster continues',
    ),
    flagOnly: true,
  },
  {
    name: 'replay',
    type: 'switch',
    fallback: 'on',
    value: 'on|off',
    doc: 'with --restore: off leaves out all changes after the backup',
    flagOnly: true,
  },
  ...archiveOptions,
  file('master-key-file', 'the master key for --restore, if the data directory has lost it; for --init, a key to use'),
  text(
    'data',
    'DIR',
    'directory for the metadata, keys and logs; with --systemd, or --restore where the package is installed, /var/lib/holdfast',
    './.holdfast',
  ),
  text('empty-disk', 'refuse|accept', 'accept takes an empty directory as the replacement of a lost disk', 'refuse'),
  duration(
    'certificate-lifetime',
    '365d',
    10 * secondMs,
    3650 * dayMs,
    'with --init: how long the certificates of the cluster last; they are renewed after half of it',
  ),
  flag('json', 'when ready, print one JSON document on stdout: the content of cluster.json, plus ready: true'),
  { ...flag('verbose', 'show the causes of an error'), flagOnly: true },
]

/** A start without --init, --join or --restore takes these from the last start that had one. */
export const savedServerOptions: readonly ConfigOption[] = [
  {
    ...list('disk', 'DIR', 'one directory on each disk; default: those of the last start, or "disk" in --data'),
    form: 'words',
  },
  flag(
    'single',
    'run in one process, which adds gateway workers under load; with --init, only S3 and the console are open to other hosts',
  ),
  text(
    'gateway-workers',
    'N|auto',
    'processes that serve S3; auto follows the load, up to one for every 2 cores and 2 GiB; with --single, N is the most, and 1 keeps one process',
    'auto',
  ),
  text(
    'storage-processes',
    'N|auto',
    'storage nodes of a new machine, at most 8 and one for each disk; auto is one for every 4 cores and 4 GiB',
    'auto',
  ),
  text('listen', 'HOST', 'address to listen on; default: all, unless --advertise is a loopback address'),
  text(
    'advertise',
    'HOST',
    'address or name at which others reach this machine; default: --listen, or its only address',
  ),
  port('port', 'first port: meta is on it, storage from + 10, S3 on + 80 and the console on + 90; default: 7400'),
  text('machine', 'NAME', 'name of this machine in the cluster; default: the host name'),
  text('zone', 'Z', 'machines that fail together, such as a rack; default: "default"'),
  port('s3-port', 'port of the S3 gateway; default: the first port + 80'),
  { name: 's3-tls', type: 'switch', fallback: 'on', value: 'on|off', doc: 'off serves S3 over plain HTTP' },
  {
    ...list('s3-name', 'HOST', 'further names at which clients reach S3 and the console, for their certificate'),
    form: 'words',
  },
  text(
    'public-url',
    'URL',
    'URL at which clients reach S3, if a proxy or a port mapping is in front; "none" clears it',
  ),
  text('console-url', 'URL', 'the same for the console; default: the host of --public-url, at the port of the console'),
  file('tls-cert', "certificate for S3 and the console, in place of one from the cluster's CA"),
  file('tls-key', 'private key of --tls-cert'),
  ...oidcOptions,
  file('s3-config', 'configuration file with further options of "holdfast s3", such as domain and region'),
  file('metrics-token-file', 'file with a bearer token that /metrics then requires; with it, metrics include usage'),
  file('apply', 'file of "holdfast apply": applied at the start if it is new to this machine or has changed'),
  duration('backup-interval', '1h', secondMs, dayMs, 'time between two metadata backups'),
]

export const serverOptions: readonly ConfigOption[] = [...startOptions, ...savedServerOptions]

export const rootAccessKeyVariable = 'HOLDFAST_ROOT_ACCESS_KEY'
export const rootSecretKeyVariable = 'HOLDFAST_ROOT_SECRET_KEY'
export const minioUserVariable = 'MINIO_ROOT_USER'
export const minioPasswordVariable = 'MINIO_ROOT_PASSWORD'
export const minioEncryptionVariable = 'MINIO_KMS_AUTO_ENCRYPTION'
/** It is not among `serverVariables`, because `--systemd` stores those. */
export const minioKmsVariable = 'MINIO_KMS_SECRET_KEY'
export const minioRootAccessVariable = 'MINIO_API_ROOT_ACCESS'
/** Its group is the target's id with a leading underscore, if there is one. */
export const minioWebhookVariable: RegExp = /^MINIO_NOTIFY_WEBHOOK_(?:ENABLE|ENDPOINT|AUTH_TOKEN)(_.+)?$/
export const tokenVariable = 'HOLDFAST_TOKEN'
export const bucketsVariable = 'HOLDFAST_BUCKETS'
/** Variables of `holdfast server` that are not options. */
export const serverVariables: readonly string[] = [
  ...[rootAccessKeyVariable, rootSecretKeyVariable, minioUserVariable, minioPasswordVariable].flatMap((name) => [
    name,
    `${name}_FILE`,
  ]),
  minioEncryptionVariable,
  minioRootAccessVariable,
  bucketsVariable,
  tokenVariable,
]
