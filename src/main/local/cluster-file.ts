/**
 * `cluster.json`, in which `holdfast up` and `holdfast server` record the node addresses for clients. `up` also reads
 * it at its next start.
 *
 * Invariant: the file is replaced atomically by a rename.
 */

import { renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { isMissingFile, readSmallFile, UnsuitableFile } from '../../config/small-file.ts'
import { StoreError } from '../../model/errors.ts'
import type { PublicUrls } from '../../model/endpoint/setting.ts'

interface ClusterNode {
  readonly id: string
  readonly address: string
  readonly pid: number
}

export interface ClusterMeta extends ClusterNode {
  readonly witness?: boolean | undefined
  /** Added by the operator. `holdfast up` does not start it. */
  readonly external?: boolean | undefined
}

export interface ClusterStorage extends ClusterNode {
  readonly zone: string
  readonly disks: readonly string[]
}

/** Makes `holdfast up` restart dead nodes. */
export const reviveSignal = 'SIGUSR2'

/** A contract with scripts. `pid` is 0 for a node that does not run. */
export interface ClusterFile {
  readonly clusterId: string
  /** Present if `holdfast server` runs in the directory: the name of this machine. */
  readonly machine?: string | undefined
  /** Pid of `holdfast up` or `holdfast server` itself; 0 after it has stopped. */
  readonly pid?: number | undefined
  /** Present with `up --single`: every node that runs has the pid of `holdfast up`, so a signal reaches them all. */
  readonly single?: true | undefined
  readonly meta: readonly ClusterMeta[]
  readonly storage: readonly ClusterStorage[]
  /** URL of the console, while it runs. */
  readonly console?: string | undefined
  /** Present if the last start had a gateway. */
  readonly s3?: ClusterS3 | undefined
  /** Present on a server that has a gateway. `console` and `s3` name the machine itself. */
  readonly public?: ClusterPublic | undefined
  /** Present while the replicator runs, which it does while there is a replication rule or a webhook. */
  readonly replicator?: { readonly pid: number } | undefined
  /** Present on a witness machine. `meta` then lists the servers' meta nodes. */
  readonly witness?: ClusterWitness | undefined
  /** Present if the cluster is secure. */
  readonly security?: ClusterSecurity | undefined
}

/** The meta node of a witness machine, at the address for local calls. */
export interface ClusterWitness extends ClusterNode {
  /** `id` is empty for a spare. `lost`: its directory is missing or damaged. */
  readonly state: 'spare' | 'joining' | 'member' | 'lost'
  readonly notes: readonly string[]
}

/** Where clients reach the cluster. */
export interface ClusterPublic extends PublicUrls {
  /** For share links: `url`, or else the best guess. */
  readonly linkUrl: string
  /** `url` was given whole, so a proxy with another certificate may answer there. */
  readonly mayBeProxy: boolean
  readonly trustedProxies: readonly string[]
  /** The DNS names under which the server takes BUCKET.NAME. Absent in the file of release 0.5.0. */
  readonly domains?: readonly string[]
}

/** The S3 gateway, and a key that may use all buckets. */
export interface ClusterS3 {
  readonly endpoint: string
  /** `host:port` of the Objects service. It speaks TLS if `endpoint` does. */
  readonly grpc?: string | undefined
  readonly accessKeyId: string
  readonly secretAccessKey: string
  readonly pid: number
}

/** Absolute paths. */
export interface ClusterSecurity {
  readonly ca: string
  readonly adminKey?: string | undefined
}

export const clusterDirDefault = './.holdfast'

export const useSudo =
  'run the command with sudo, or save a key of your own with "holdfast profile add NAME --meta HOST:PORT"'

const rewrite = 'remove it, and the next start of "holdfast up" or "holdfast server" writes it again'

export function clusterFilePath(dir: string): string {
  return join(dir, 'cluster.json')
}

function isNode(value: unknown): value is ClusterNode {
  if (typeof value !== 'object' || value === null) return false
  const node = value as Record<string, unknown>
  return typeof node['id'] === 'string' && typeof node['address'] === 'string' && typeof node['pid'] === 'number'
}

function isStorage(value: unknown): value is ClusterStorage {
  if (!isNode(value)) return false
  const { zone, disks } = value as unknown as Record<string, unknown>
  return typeof zone === 'string' && Array.isArray(disks) && disks.every((disk) => typeof disk === 'string')
}

function isWitness(value: unknown): value is ClusterWitness {
  if (!isNode(value)) return false
  const { state, notes } = value as unknown as Record<string, unknown>
  return typeof state === 'string' && Array.isArray(notes) && notes.every((note) => typeof note === 'string')
}

function isSecurity(value: unknown): value is ClusterSecurity {
  return typeof value === 'object' && value !== null && typeof (value as Record<string, unknown>)['ca'] === 'string'
}

function isS3(value: unknown): value is ClusterS3 {
  const { endpoint, accessKeyId, secretAccessKey, pid } = { ...(value as Record<string, unknown> | undefined) }
  return [endpoint, accessKeyId, secretAccessKey].every((text) => typeof text === 'string') && typeof pid === 'number'
}

function isPublic(value: unknown): value is ClusterPublic {
  const {
    url,
    consoleUrl,
    linkUrl,
    trustedProxies,
    domains = [],
  } = { ...(value as Record<string, unknown> | undefined) }
  return (
    Array.isArray(trustedProxies) &&
    Array.isArray(domains) &&
    [url, consoleUrl, linkUrl, ...trustedProxies, ...domains].every((text) => typeof text === 'string')
  )
}

/** The file's content; undefined when there is none. Throws IO or USAGE when it cannot be used. */
export function readClusterFile(dir: string): ClusterFile | undefined {
  const path = clusterFilePath(dir)
  let parsed: unknown
  try {
    parsed = JSON.parse(readSmallFile(path))
  } catch (error) {
    if (isMissingFile(error)) return undefined
    const ofAccess = (error as NodeJS.ErrnoException).code === 'EACCES' ? `: ${useSudo}` : ''
    const advice = error instanceof SyntaxError || error instanceof UnsuitableFile ? `: ${rewrite}` : ofAccess
    // The message of a syntax error quotes the file, which holds a key.
    const why = error instanceof SyntaxError ? 'it is not valid JSON' : (error as Error).message
    throw new StoreError('IO', `read ${path}: ${why}${advice}`, {
      cause: error,
      outcome: 'definite',
    })
  }
  const fields = (typeof parsed === 'object' && parsed !== null ? parsed : {}) as Record<string, unknown>
  const { clusterId, machine, pid, single, meta, storage, security, s3 } = fields
  if (
    typeof clusterId === 'string' &&
    Array.isArray(meta) &&
    meta.every(isNode) &&
    Array.isArray(storage) &&
    storage.every(isStorage) &&
    (security === undefined || isSecurity(security))
  ) {
    const optional = {
      ...(typeof machine === 'string' && { machine }),
      ...(single === true && { single: true as const }),
      ...(isS3(s3) && { s3 }),
      ...(isPublic(fields['public']) && { public: fields['public'] }),
      ...(isWitness(fields['witness']) && { witness: fields['witness'] }),
      ...(security && { security }),
    }
    return { clusterId, ...(typeof pid === 'number' ? { pid } : {}), meta, storage, ...optional }
  }
  throw new StoreError('USAGE', `${path} is not a cluster file: ${rewrite}`)
}

export function writeClusterFile(dir: string, content: ClusterFile): void {
  const path = clusterFilePath(dir)
  const temporary = `${path}.part-${process.pid}`
  writeFileSync(temporary, `${JSON.stringify(content, null, 2)}\n`, {
    mode: content.security || content.s3 ? 0o600 : 0o666,
  })
  renameSync(temporary, path)
}
