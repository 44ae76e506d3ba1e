/**
 * The offline backup commands: `holdfast backup --verify` and `holdfast restore`. A restored cluster takes over the
 * storage nodes, so a restore first checks that the backup's meta nodes are no longer running.
 */

import { createReadStream } from 'node:fs'
import { readdir } from 'node:fs/promises'
import { resolve } from 'node:path'
import { utf8 } from '../../base/bytes.ts'
import { loadConfig } from '../../config/load.ts'
import { nodeAddresses } from '../../config/node-config.ts'
import { metaOptions } from '../../config/options.ts'
import { type BackupHead, BackupReader } from '../../core/meta/schema/backup-format.ts'
import { quoted } from '../../drills/schedule.ts'
import { createXxHasher } from '../../drivers/system/hasher.ts'
import { environmentOf, type Surroundings, warn } from '../../cli/context.ts'
import { fileError } from '../../cli/data/local/files.ts'
import { StoreError } from '../../model/errors.ts'
import { incarnationMax } from '../../model/fence.ts'
import { isNodeId } from '../../model/ids.ts'
import { quote } from '../../model/names.ts'
import type { BackupSummary } from '../../sdk/api/admin-types.ts'
import type { Presence } from '../../meta/recovery/recover.ts'
import { type RestoreReport, restoreMeta } from '../../meta/recovery/restore.ts'
import { RecoveredSecurity } from './recovered-security.ts'
import { showBackup } from './backup-summary.ts'
import { createNodeEnv } from '../compose.ts'
import { metaStores } from '../node/meta-stores.ts'
import { presenceAt, checkNoLiveLeader } from './presence.ts'

const readBytes: number = 512 * 1024

export interface RestoreFlags {
  readonly data?: string
  readonly id?: string
  readonly listen?: string
  readonly advertise?: string
  readonly seen?: string
  readonly copy?: boolean
  readonly masterKeyFile?: string
  readonly json?: boolean
}

async function* readBackup(file: string, stdin: Surroundings['stdin']): AsyncGenerator<Uint8Array> {
  if (file === '-') {
    for await (const piece of stdin) yield typeof piece === 'string' ? utf8(piece) : piece
    return
  }
  try {
    yield* createReadStream(file, { highWaterMark: readBytes }) as AsyncIterable<Uint8Array>
  } catch (error) {
    throw fileError(error, `read ${quote(file)}`)
  }
}

/** Returns the summary of a backup. Throws CORRUPT unless it is complete and intact. */
export async function verifyBackup(file: string, stdin: Surroundings['stdin']): Promise<BackupSummary> {
  const hasher = await createXxHasher()
  const reader = new BackupReader((from, into, at) => hasher.sumInto(from, into, at))
  let head: BackupHead | undefined
  let fileBytes = 0
  for await (const bytes of readBackup(file, stdin)) {
    fileBytes += bytes.length
    for (const part of reader.push(bytes)) if (part.kind === 'head') head = part.head
  }
  reader.finish()
  if (head === undefined) throw new StoreError('INTERNAL', 'a whole backup has a head')
  return { ...head, fileBytes }
}

const refusals: Readonly<Record<Presence, string>> = {
  runs: 'is still running the cluster of this backup: add nodes with "holdfast meta add", permanently stop every node that you are replacing',
  'does not answer': 'accepts connections but does not answer: stop that process',
  'answers and requires a certificate':
    'answers and requires a certificate, so it may still run the cluster of this backup: stop that process',
}

/** Throws if a meta node of the backup's cluster is still present. */
async function checkGone({ clusterId, members }: BackupHead): Promise<void> {
  const env = await createNodeEnv({ level: 'error' })
  try {
    const asked = members.flatMap(({ id, addresses }) => addresses.map((address) => ({ id, address })))
    const reasons = await Promise.all(
      asked.map(async ({ id, address }) => {
        const presence = await presenceAt(env.net, address, clusterId)
        return presence === undefined ? undefined : `meta node ${id} at ${address} ${refusals[presence]}`
      }),
    )
    const found = reasons.find((one) => one !== undefined)
    if (found === undefined) return
    throw new StoreError(
      'CONDITION_FAILED',
      `restore the metadata: ${found}, or give --copy to restore a separate copy for inspection`,
    )
  } finally {
    await env.net.close()
  }
}

async function checkEmpty(dir: string): Promise<void> {
  let names: string[]
  try {
    names = await readdir(dir)
  } catch (error) {
    if ((error as { code?: string }).code === 'ENOENT') return
    throw fileError(error, `read ${quote(dir)}`)
  }
  // A fresh filesystem has lost+found. `restoreMeta` checks a directory with an identity file itself.
  if (names.includes('raft-identity') || names.every((name) => name === 'lost+found')) return
  throw new StoreError('CONDITION_FAILED', `restore the metadata: ${quote(dir)} is not empty: give an empty directory`)
}

/** The command that starts the restored node. `addresses` are its advertised addresses. */
export function startCommand(node: string, flags: RestoreFlags, addresses: readonly string[]): string {
  const { data = '', listen = '', advertise } = flags
  const place = ['--listen', listen, ...(advertise === undefined ? [] : ['--advertise', advertise])]
  return quoted(['holdfast', 'meta', '--id', node, ...place, '--data', data, '--peers', `${node}=${addresses[0]}`])
}

function showRestored(
  report: RestoreReport,
  flags: RestoreFlags,
  addresses: readonly string[],
  security: RecoveredSecurity,
): string {
  const { node, clusterId, clusterIncarnation, backup } = report
  const start = startCommand(node, flags, addresses) + security.startFlags()
  const about = `restored as cluster ${clusterId}, incarnation ${clusterIncarnation}\n\n${showBackup(backup)}${security.show('the backup')}`
  if (flags.copy === true) return `${about}\n\nNext:\n  ${start}`
  return `${about}

Storage nodes join automatically if they know ${addresses[0]} as a meta node, and report what they hold.
Nothing is deleted until "holdfast deletes resume".

Next:
  ${start}
  holdfast status
  holdfast meta add ID=HOST:PORT     # for each further node, started with an empty directory
  holdfast deletes status            # chunks that are newer than the backup, disk by disk
  holdfast deletes resume --yes      # permanently deletes those chunks`
}

/** Throws USAGE, CONDITION_FAILED, CORRUPT, INCOMPATIBLE_VERSION, LOCKED or UNAUTHENTICATED (wrong master key). */
export async function runRestore(file: string, flags: RestoreFlags, surroundings: Surroundings): Promise<void> {
  const { data, id, listen, advertise, seen, copy } = flags
  if (data === undefined || id === undefined || listen === undefined) {
    throw new StoreError('USAGE', 'restore needs a new meta node: --data DIR --id M --listen HOST:PORT')
  }
  if (!isNodeId(id)) throw new StoreError('USAGE', `--id ${quote(id)} is not a node name`)
  if (seen !== undefined && !(/^[1-9]\d{0,6}$/.test(seen) && Number(seen) < incarnationMax)) {
    throw new StoreError(
      'USAGE',
      `--seen ${quote(seen)} is not an incarnation: use the number that the storage node reports`,
    )
  }
  const options = metaOptions.filter(({ name }) => name === 'listen' || name === 'advertise')
  const values = loadConfig(options, { flags: { listen, advertise }, environment: {} })
  const addresses = nodeAddresses(values).advertise
  const dir = resolve(data)
  const security = new RecoveredSecurity(flags.masterKeyFile, environmentOf(surroundings))
  await checkEmpty(dir)
  const report = await restoreMeta(metaStores(dir), await createXxHasher(), readBackup(file, surroundings.stdin), {
    node: id,
    addresses,
    seen: seen === undefined ? undefined : Number(seen),
    copy,
    checkAccess: (access) => security.check(access),
    ...(copy === true
      ? {}
      : {
          check: checkGone,
          checkStorage: (found: readonly string[], clusterId: string) =>
            checkNoLiveLeader('restore the metadata', found, clusterId, (line) =>
              surroundings.stderr.write(`${line}\n`),
            ),
        }),
  })
  await security.keepMode(dir)
  for (const warning of security.warnings()) warn(surroundings, warning)
  const text =
    flags.json === true
      ? JSON.stringify({ ...report, ...security.fields() })
      : showRestored(report, flags, addresses, security)
  surroundings.stdout.write(`${text}\n`)
}
