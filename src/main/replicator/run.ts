/** Runs `holdfast replicator`: the cluster's replication rules and webhooks, or with --archive-dir its archives. */

import { randomBytes } from 'node:crypto'
import { hostname } from 'node:os'
import type { Environment } from '../../config/environment.ts'
import { readMasterKeys } from '../../config/secrets.ts'
import { HashThreads } from '../../drivers/digests/hash-threads.ts'
import { parseListenAddress } from '../../model/address.ts'
import { StoreError } from '../../model/errors.ts'
import { Supervisor } from '../../replication/jobs/supervisor.ts'
import { createClient } from '../../sdk/client.ts'
import { MemberAddresses } from '../../sdk/meta/member-addresses.ts'
import { removeOldFolders } from '../archiver/scratch-folders.ts'
import { runService } from '../service/run.ts'
import { invalidFlag, type ServiceFlags, serviceSettings } from '../service/settings.ts'
import { runnersOf } from './runners.ts'

export interface ReplicatorFlags extends ServiceFlags {
  readonly id?: string
  readonly http?: string
  readonly archiveDir?: string
  readonly masterKeyFile?: string
  readonly dataPath?: readonly string[]
  readonly serverDir?: string
}

export interface ReadyReplicator {
  readonly id: string
  /** The URL under which /livez, /readyz and /metrics are. */
  readonly admin: string | undefined
  /** The same as `admin`. */
  readonly http: string | undefined
}

function idOf({ id }: ReplicatorFlags): string {
  if (id === undefined)
    return `${hostname()
      .replaceAll(/[^\w.-]/g, '')
      .slice(0, 50)}-${randomBytes(4).toString('hex')}`
  if (/^[\w.-]{1,64}$/.test(id)) return id
  throw invalidFlag('id', id, 'use 1 to 64 letters, digits and "._-"')
}

/** Resolves when the replicator has stopped. Throws USAGE or PORT_IN_USE, or the error with which the cluster refuses it. */
export async function runReplicator(
  flags: ReplicatorFlags,
  environment: Environment,
  stopped: Promise<NodeJS.Signals>,
  onReady: (ready: ReadyReplicator) => void,
): Promise<void> {
  const id = idOf(flags)
  const { http, adminPort = http } = flags
  if (http !== undefined) parseListenAddress(http)
  if (http !== undefined && flags.adminPort !== undefined) {
    throw new StoreError('USAGE', 'give --admin-port or --http, not both')
  }
  const { archiveDir, masterKeyFile } = flags
  const masterKeys = (): Uint8Array[] => readMasterKeys(masterKeyFile, environment)
  if (archiveDir === '') throw invalidFlag('archive-dir', archiveDir, 'give a directory')
  if (archiveDir === undefined ? masterKeyFile !== undefined : masterKeys().length === 0) {
    throw new StoreError('USAGE', 'an archiver needs both --archive-dir and --master-key-file')
  }
  const settings = serviceSettings({ ...flags, adminPort }, environment, '127.0.0.1')
  const { meta } = settings.connection
  await runService('replicator', settings, stopped, async ({ env, admin, cleanups, signal, readyWhen }) => {
    const members = new MemberAddresses(meta)
    const store = createClient(env, { meta, members, process: () => ({ kind: 'replicator', id, machine: hostname() }) })
    cleanups.add(() => store.close())
    const hashing = new HashThreads(env.clock)
    cleanups.add(() => hashing.close())
    const runners =
      archiveDir === undefined
        ? runnersOf(env, meta, members, hashing)
        : (await import('../archiver/runners.ts')).archiverRunners(env, archiveDir, masterKeys, flags)
    const supervisor = new Supervisor({
      env,
      store,
      holder: id,
      runners,
      onList: ({ jobs, revision }) => {
        if (archiveDir !== undefined) removeOldFolders(archiveDir, jobs, revision).catch(() => undefined)
      },
      onReady: () => onReady({ id, http: admin, admin }),
    })
    env.metrics.onScrape(() => [{ name: 'holdfast_replicator_jobs', value: supervisor.held }])
    readyWhen(() => supervisor.notReady() === undefined)
    await supervisor.run(signal, settings.waitMs)
    env.log.info('replicator stopped')
  })
}
