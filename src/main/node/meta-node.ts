/**
 * Runs a meta node as a process. The ports are bound first, because peers must reach the node to form a cluster or
 * elect a leader. On SIGTERM or SIGINT the node rejects new calls, transfers leadership and closes its stores, within
 * ten seconds. After a failed disk write it exits with the reason; acknowledged entries are safe on the other nodes.
 */

import { stat } from 'node:fs/promises'
import { dirname, resolve } from 'node:path'
import { smallLimitsVariable } from '../../config/environment.ts'
import type { MetaConfig } from '../../config/types.ts'
import { filesystemId, hostName, machineId } from '../../drivers/system/machine-id.ts'
import { logInBackground } from '../../drivers/telemetry/log-json.ts'
import { asStoreError, type StoreError } from '../../model/errors.ts'
import { readLastAlive, removeLastAlive } from '../../meta/common/last-alive.ts'
import { createMetaNode, type MetaNode } from '../../meta/meta.ts'
import { metaStores, writeFailureNote } from './meta-stores.ts'
import type { NodeEnv } from '../compose.ts'
import { listenNode, stopNode } from './listen.ts'
import { createSecuredEnv, type SecurityOptions } from './node-env.ts'

type End =
  { readonly why: 'signal'; readonly signal: string } | { readonly why: 'failure'; readonly reason: StoreError }

const smallRaftLimits = { compactEntries: 500, compactBytes: 2 ** 20, trailingEntries: 100, retainBytes: 2 ** 20 }

/** The device of a directory that may not exist yet. */
async function deviceOf(path: string): Promise<bigint> {
  const found = await stat(path, { bigint: true }).catch(() => undefined)
  return found?.dev ?? (dirname(path) === path ? 0n : deviceOf(dirname(path)))
}

/**
 * Runs one meta node; resolves when it was `stopped` by a signal. Rejects with PORT_IN_USE, LOCKED, WRONG_CLUSTER,
 * INCOMPATIBLE_VERSION, CORRUPT, IO, USAGE or UNAUTHENTICATED when it cannot start or go on.
 */
export async function runMetaNode(
  config: MetaConfig,
  security: SecurityOptions,
  stopped: Promise<NodeJS.Signals>,
): Promise<void> {
  const kind = config.witness ? 'witness' : 'meta'
  const asPeer = config.peers.filter(({ id }) => id === config.id).map(({ address }) => address)
  const addresses = [...config.advertise, ...asPeer]
  const env = await createSecuredEnv({ kind, id: config.id, directories: [config.dataDir], addresses, ...security })
  const stores = metaStores(config.dataDir)
  const host = { name: hostName(), id: machineId() }
  const filesystem = filesystemId(host.id, await deviceOf(resolve(config.dataDir)))
  const isSmall = process.env[smallLimitsVariable] === 'on'
  const own = { ...config, host, filesystem, ...(isSmall && { recentUndoMs: 20_000 }) }
  const node = createMetaNode(env, stores, own, isSmall ? smallRaftLimits : {})
  const diedMs = await readLastAlive(stores.files)
  env.metrics.onScrape(() => node.samples())
  const ports = await listenNode(
    config.listen,
    env,
    (server) => node.bind(server),
    () => node.notReady(),
    { beforeScrape: () => node.readUsage() },
  )
  env.log.info('meta node listens', { address: ports.address, http: ports.admin.port, directory: config.dataDir })
  // The log file is often on the drive of the metadata, and the node must be able to report that it hangs.
  const endBackgroundLog = security.sharesProcess ? undefined : logInBackground()
  const stopNoting = noteCrashes(node, config.dataDir)
  const end = await untilEnd(env, node, stopped, diedMs).finally(stopNoting)
  await endBackgroundLog?.()
  env.log.info('meta node stops', { why: end.why === 'signal' ? end.signal : end.reason.message })
  await stopNode(env, ports, () => node.stop())
  if (end.why === 'signal') await removeLastAlive(stores.files)
  if (end.why === 'failure') throw end.reason
  env.log.info('meta node stopped')
}

/** An uncaught error ends the process at once, so the note is written synchronously and before the other handlers. */
function noteCrashes(node: MetaNode, directory: string): () => void {
  const note = (error: unknown): void => {
    try {
      const content = node.failureNoteOf(error)
      if (content !== undefined) writeFailureNote(directory, content)
    } catch {
      // The error that ends the process is the one to report.
    }
  }
  process.on('uncaughtExceptionMonitor', note).prependListener('unhandledRejection', note)
  return () => void process.off('uncaughtExceptionMonitor', note).off('unhandledRejection', note)
}

/** Starts the node and waits for a signal or a fatal error. */
function untilEnd(env: NodeEnv, node: MetaNode, stopped: Promise<NodeJS.Signals>, diedMs: number): Promise<End> {
  return new Promise((resolve) => {
    const fail = (error: unknown, doing: string): void =>
      resolve({ why: 'failure', reason: asStoreError(error, doing) })
    stopped.then(
      (signal) => resolve({ why: 'signal', signal }),
      (error: unknown) => fail(error, 'wait for a signal'),
    )
    node.onFatal((reason) => fail(reason, 'run the meta node'))
    node.start(diedMs).then(
      () => env.log.info('meta node started'),
      (error: unknown) => fail(error, 'start the meta node'),
    )
  })
}
